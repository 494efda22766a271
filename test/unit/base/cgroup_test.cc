#include "base/os/cgroup.h"

#include <doctest/doctest.h>

#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <map>

namespace {

constexpr const char* kCgroup2Mount = "30 24 0:26 / /sys/fs/cgroup rw,nosuid shared:4 - cgroup2 cgroup2 rw,nsdelegate";

// The limits in a file system that has only these files.
base::CgroupLimits limits_in(const std::map<std::string, std::string>& files) {
  std::string root = std::filesystem::temp_directory_path() / "cgroup-test-XXXXXX";
  REQUIRE(::mkdtemp(root.data()) != nullptr);
  for (const auto& [path, text] : files) {
    std::filesystem::create_directories(std::filesystem::path(root + path).parent_path());
    std::ofstream(root + path) << text << "\n";
  }
  const base::CgroupLimits limits = base::read_cgroup_limits(root);
  std::filesystem::remove_all(root);
  return limits;
}

TEST_CASE("cgroup: v2 takes the tightest limit of the group and its ancestors") {
  const base::CgroupLimits limits = limits_in({{"/proc/self/cgroup", "0::/pods/a:b/etcd"},
                                               {"/proc/self/mountinfo", kCgroup2Mount},
                                               {"/sys/fs/cgroup/pods/cpu.max", "250000 100000"},
                                               {"/sys/fs/cgroup/pods/memory.max", "3000"},
                                               {"/sys/fs/cgroup/pods/a:b/cpu.max", "max 100000"},
                                               {"/sys/fs/cgroup/pods/a:b/memory.max", "max"},
                                               {"/sys/fs/cgroup/pods/a:b/etcd/cpu.max", "200000 50000"},
                                               {"/sys/fs/cgroup/pods/a:b/etcd/memory.high", "2000"},
                                               {"/sys/fs/cgroup/pods/other/memory.max", "1000"}});
  CHECK(limits.cpus == 2.5);
  CHECK(limits.memory_bytes == 2000U);
}

TEST_CASE("cgroup: v2 in a namespace has its limits at the mount point") {
  for (const std::string group : {"/", "/../outside"}) {
    const base::CgroupLimits limits = limits_in(
        {{"/proc/self/cgroup", "0::" + group}, {"/proc/self/mountinfo", kCgroup2Mount}, {"/sys/fs/cgroup/memory.max", "4096"}});
    CHECK(limits.memory_bytes.value_or(0) == (group == "/" ? 4096U : 0U));
  }
}

TEST_CASE("cgroup: v1 with a mounted subtree, joined controllers and an escaped path") {
  const base::CgroupLimits limits =
      limits_in({{"/proc/self/cgroup", "5:cpuset:/\n4:cpu,cpuacct:/docker/1/etcd\n3:memory:/docker/1\n0::/"},
                 {"/proc/self/mountinfo",
                  "1 0 0:1 /docker/1 /cg/cpu\\040time rw - cgroup cgroup rw,cpu,cpuacct\n"
                  "2 0 0:2 /docker/1 /cg/memory rw - cgroup cgroup rw,memory\n"
                  "3 0 0:2 /docker/12 /cg/other rw - cgroup cgroup rw,memory"},
                 {"/cg/cpu time/cpu.cfs_quota_us", "-1"},
                 {"/cg/cpu time/cpu.cfs_period_us", "100000"},
                 {"/cg/cpu time/etcd/cpu.cfs_quota_us", "50000"},
                 {"/cg/cpu time/etcd/cpu.cfs_period_us", "100000"},
                 {"/cg/memory/memory.limit_in_bytes", "8192"},
                 {"/cg/other/memory.limit_in_bytes", "4096"}});
  CHECK(limits.cpus == 0.5);
  CHECK(limits.memory_bytes == 8192U);
}

TEST_CASE("cgroup: missing, malformed and unlimited values set no limit") {
  CHECK(!limits_in({}).cpus.has_value());
  for (const char* text : {"", "max", "0 0", "12x 100", "-1 100", "9223372036854771712"}) {
    CAPTURE(text);
    const base::CgroupLimits limits = limits_in({{"/proc/self/cgroup", "junk\n0::/"},
                                                 {"/proc/self/mountinfo", std::string("junk\n") + kCgroup2Mount},
                                                 {"/sys/fs/cgroup/cpu.max", text},
                                                 {"/sys/fs/cgroup/memory.max", text}});
    CHECK(!limits.cpus.has_value());
    CHECK(!limits.memory_bytes.has_value());
  }
}

TEST_CASE("cgroup: a limit counts only where it is below what the machine has") {
  CHECK(base::usable_cpus({}) == base::affinity_cpus());
  CHECK(base::usable_cpus({0.1, {}}) == 1);
  CHECK(base::usable_cpus({1.5, {}}) == std::min(2U, base::affinity_cpus()));
  CHECK(base::usable_cpus({1e12, {}}) == base::affinity_cpus());
  CHECK(base::usable_memory_bytes({{}, 4096}) == 4096);
  CHECK(base::usable_memory_bytes({{}, uint64_t{1} << 60}) == base::usable_memory_bytes({}));
}

TEST_CASE("cgroup: a configured memory limit counts only where it is below the group's") {
  CHECK(base::effective_memory_limit_bytes(0, {{}, 4096}) == 4096);
  CHECK(base::effective_memory_limit_bytes(4095, {{}, 4096}) == 4095);
  CHECK(base::effective_memory_limit_bytes(4097, {{}, 4096}) == 4096);
}

}  // namespace
