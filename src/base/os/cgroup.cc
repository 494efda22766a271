#include "base/os/cgroup.h"

#include <sched.h>
#include <unistd.h>

#include <algorithm>
#include <charconv>
#include <cmath>
#include <fstream>
#include <string_view>
#include <thread>
#include <vector>

#include "base/text/split.h"

namespace base {
namespace {

// cgroup v1 has no keyword for "unlimited" and shows the largest signed number, rounded down to a page.
constexpr uint64_t kUnlimitedMemoryBytes = uint64_t{1} << 62;

std::vector<std::string> file_lines(const std::string& path) {
  std::vector<std::string> lines;
  std::ifstream file(path);
  for (std::string line; std::getline(file, line);) lines.push_back(line);
  return lines;
}

// Field number `index` of a one-line file, if it is a positive number. "max" and "-1" mean that there is no limit.
std::optional<uint64_t> limit_in_file(const std::string& path, size_t index = 0) {
  const std::vector<std::string> lines = file_lines(path);
  const std::vector<std::string> fields = split(lines.empty() ? "" : lines.front(), ' ');
  if (index >= fields.size()) return std::nullopt;
  const char* const end = fields[index].data() + fields[index].size();
  uint64_t value = 0;
  const auto parsed = std::from_chars(fields[index].data(), end, value);
  if (parsed.ec != std::errc() || parsed.ptr != end || value == 0) return std::nullopt;
  return value;
}

bool lists_controller(std::string_view list, std::string_view controller) {
  const std::vector<std::string> names = split(list, ',');
  return std::ranges::find(names, controller) != names.end();
}

// mountinfo writes blanks and backslashes in paths as three octal digits after a backslash.
std::string unescape_mount_path(std::string_view text) {
  std::string path;
  for (size_t i = 0; i < text.size(); ++i) {
    const bool escape = text[i] == '\\' && i + 3 < text.size();
    path += escape ? static_cast<char>((text[i + 1] - '0') * 64 + (text[i + 2] - '0') * 8 + (text[i + 3] - '0')) : text[i];
    if (escape) i += 3;
  }
  return path;
}

// The process's group in the v1 hierarchy of `controller`, or in the v2 hierarchy if `controller` is empty.
// A line is "ID:CONTROLLERS:PATH", and the path may contain colons.
std::optional<std::string> own_group(const std::string& root, std::string_view controller) {
  for (const std::string& line : file_lines(root + "/proc/self/cgroup")) {
    const std::vector<std::string> fields = split(line, ':');
    if (fields.size() >= 3 && lists_controller(fields[1], controller))
      return line.substr(fields[0].size() + fields[1].size() + 2);
  }
  return std::nullopt;
}

// The directories of own_group() and of its ancestors. A container often has only a subtree mounted, whose root is in
// mountinfo:
//   ID PARENT DEVICE SUBTREE MOUNT_POINT OPTIONS [TAG]... - TYPE SOURCE CONTROLLERS
std::vector<std::string> group_directories(const std::string& root, std::string_view controller) {
  std::vector<std::string> directories;
  const std::optional<std::string> group = own_group(root, controller);
  if (!group) return directories;
  for (const std::string& line : file_lines(root + "/proc/self/mountinfo")) {
    const std::vector<std::string> fields = split(line, ' ');
    if (fields.size() < 10) continue;
    const std::string& type = fields[fields.size() - 3];
    if (controller.empty() ? type != "cgroup2" : type != "cgroup" || !lists_controller(fields.back(), controller)) continue;
    const std::string subtree = fields[3] == "/" ? "" : unescape_mount_path(fields[3]);
    if (!(*group + "/").starts_with(subtree + "/")) continue;
    const std::vector<std::string> names = split(group->substr(subtree.size()), '/');
    if (std::ranges::find(names, "..") != names.end()) continue;  // The group is outside our cgroup namespace.
    directories.push_back(root + unescape_mount_path(fields[4]));
    for (const std::string& name : names) {
      if (!name.empty()) directories.push_back(directories.back() + "/" + name);
    }
  }
  return directories;
}

void limit_cpus(CgroupLimits& limits, std::optional<uint64_t> quota, std::optional<uint64_t> period) {
  if (!quota || !period) return;
  const double cpus = static_cast<double>(*quota) / static_cast<double>(*period);
  limits.cpus = std::min(cpus, limits.cpus.value_or(cpus));
}

void limit_memory(CgroupLimits& limits, std::optional<uint64_t> bytes) {
  if (bytes && *bytes < limits.memory_bytes.value_or(kUnlimitedMemoryBytes)) limits.memory_bytes = bytes;
}

}  // namespace

CgroupLimits read_cgroup_limits(const std::string& root) {
  CgroupLimits limits;
  for (const std::string& group : group_directories(root, "")) {
    limit_cpus(limits, limit_in_file(group + "/cpu.max", 0), limit_in_file(group + "/cpu.max", 1));
    limit_memory(limits, limit_in_file(group + "/memory.max"));
    limit_memory(limits, limit_in_file(group + "/memory.high"));  // Above it, the kernel throttles the process.
  }
  for (const std::string& group : group_directories(root, "cpu")) {
    limit_cpus(limits, limit_in_file(group + "/cpu.cfs_quota_us"), limit_in_file(group + "/cpu.cfs_period_us"));
  }
  for (const std::string& group : group_directories(root, "memory")) {
    limit_memory(limits, limit_in_file(group + "/memory.limit_in_bytes"));
  }
  return limits;
}

unsigned affinity_cpus() {
  cpu_set_t allowed;
  // The call fails on a machine with more CPUs than a cpu_set_t holds.
  if (::sched_getaffinity(0, sizeof allowed, &allowed) != 0) return std::max(std::thread::hardware_concurrency(), 1U);
  return static_cast<unsigned>(CPU_COUNT(&allowed));
}

unsigned usable_cpus(const CgroupLimits& limits) {
  const double allowed = affinity_cpus();
  return static_cast<unsigned>(std::clamp(std::ceil(limits.cpus.value_or(allowed)), 1.0, allowed));
}

uint64_t usable_memory_bytes(const CgroupLimits& limits) {
  const uint64_t physical = static_cast<uint64_t>(::sysconf(_SC_PHYS_PAGES)) * static_cast<uint64_t>(::sysconf(_SC_PAGESIZE));
  return std::min(physical, limits.memory_bytes.value_or(physical));
}

uint64_t effective_memory_limit_bytes(uint64_t configured_bytes, const CgroupLimits& limits) {
  const uint64_t usable_bytes = usable_memory_bytes(limits);
  return configured_bytes == 0 ? usable_bytes : std::min(configured_bytes, usable_bytes);
}

}  // namespace base
