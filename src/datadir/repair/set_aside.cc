#include "datadir/repair/set_aside.h"

#include <algorithm>
#include <charconv>
#include <vector>

#include "base/log.h"
#include "cluster/paths.h"
#include "datadir/verdict.h"
#include "io/tree.h"

namespace datadir {
namespace {

std::string set_aside_path(const std::string& path, uint64_t number) { return path + kSetAsideInfix + std::to_string(number); }

// Ascending.
base::Result<std::vector<uint64_t>> set_aside_numbers(io::Disk& disk, const std::string& path) {
  const base::Result<std::vector<std::string>> names = disk.list(io::parent(path));
  if (!names.ok()) return names.status();
  const std::string prefix = io::base_name(path) + kSetAsideInfix;
  std::vector<uint64_t> numbers;
  for (const std::string& name : *names) {
    if (!name.starts_with(prefix)) continue;
    uint64_t number = 0;
    const char* const end = name.data() + name.size();
    const auto parsed = std::from_chars(name.data() + prefix.size(), end, number);
    if (parsed.ec == std::errc() && parsed.ptr == end) numbers.push_back(number);
  }
  std::ranges::sort(numbers);
  return numbers;
}

}  // namespace

base::Result<std::string> set_aside(io::Disk& disk, const std::string& path, const std::string& stem) {
  const std::string& name = stem.empty() ? path : stem;
  const base::Result<std::vector<uint64_t>> numbers = set_aside_numbers(disk, name);
  if (!numbers.ok()) return numbers.status();
  std::string aside = set_aside_path(name, numbers->empty() ? 1 : numbers->back() + 1);
  base::Status moved = disk.rename(path, aside);
  if (moved.ok()) moved = disk.sync_dir(io::parent(path));
  if (!moved.ok()) return moved;
  return aside;
}

std::string newest_set_aside(io::Disk& disk, const std::string& path) {
  const base::Result<std::vector<uint64_t>> numbers = set_aside_numbers(disk, path);
  return numbers.ok() && !numbers->empty() ? set_aside_path(path, numbers->back()) : std::string();
}

bool has_diverged(io::Disk& disk, const std::string& store_dir) {
  const auto verdict = read_verdict(disk, io::join(store_dir, cluster::Paths::kDiffersName));
  return !verdict.ok() || verdict->has_value();
}

void prune_set_aside(io::Disk& disk, const std::string& path) {
  base::Result<std::vector<uint64_t>> numbers = set_aside_numbers(disk, path);
  if (!numbers.ok()) return base::log::warn("cannot list the set-aside copies", {{"error", numbers.status()}});
  // Only the first, or a member that diverges again and again would fill its disk.
  const auto diverged =
      std::ranges::find_if(*numbers, [&](uint64_t number) { return has_diverged(disk, set_aside_path(path, number)); });
  if (diverged != numbers->end()) numbers->erase(diverged);
  for (size_t i = 0; i + kSetAsideCopiesMax < numbers->size(); ++i) {
    const std::string old = set_aside_path(path, (*numbers)[i]);
    const base::Status removed = io::remove_tree(disk, old);
    if (removed.ok()) {
      base::log::info("removed an old set-aside copy", {{"path", old}, base::log::shown()});
    } else {
      base::log::warn("cannot remove an old set-aside copy", {{"path", old}, {"error", removed}});
    }
  }
}

}  // namespace datadir
