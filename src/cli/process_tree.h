// Signals a child process together with its descendants.
#pragma once

#include <sys/types.h>

namespace cli {

// For a child that shares our process group, and so our terminal. Descendants are found through /proc; one that has detached
// itself from its parent is not. REQUIRES: `child` is our child and has not been waited for.
void signal_process_tree(pid_t child, int signal_number);

}  // namespace cli
