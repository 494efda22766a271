// Finds the descendants of this process.
#pragma once

#include <sys/types.h>

#include <vector>

namespace cli {

// Parents come before their children. Orphans are included only if this process is a subreaper. Empty if /proc is missing or
// belongs to another PID namespace.
std::vector<pid_t> descendant_processes();

}  // namespace cli
