// The CPUs and memory that this process may use: the machine's, reduced by its CPU affinity and its control groups (v1, v2 or
// both). Any thread may call these. They read /proc and /sys on each call, so call them at startup and keep the result.
// Source of the formats: cgroups(7), proc_pid_mountinfo(5) and the kernel's admin-guide/cgroup-v2.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

namespace base {

// The tightest limits of the process's groups and of their visible ancestors. A file that is missing or malformed sets no
// limit.
struct CgroupLimits {
  std::optional<double> cpus;  // quota divided by period
  std::optional<uint64_t> memory_bytes;
};
// `root` is prepended to every path that is read.
CgroupLimits read_cgroup_limits(const std::string& root = "");

// The CPUs on which the calling thread may be scheduled; at least 1.
unsigned affinity_cpus();
// affinity_cpus(), or the CPU quota rounded up if that is lower; at least 1.
unsigned usable_cpus(const CgroupLimits& limits = read_cgroup_limits());
// The machine's physical memory, or the memory limit if that is lower.
uint64_t usable_memory_bytes(const CgroupLimits& limits = read_cgroup_limits());
// usable_memory_bytes(), or `configured_bytes` if that is lower and not 0.
uint64_t effective_memory_limit_bytes(uint64_t configured_bytes, const CgroupLimits& limits = read_cgroup_limits());

}  // namespace base
