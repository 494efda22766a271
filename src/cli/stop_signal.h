// How the programs that serve are stopped, as etcd's are: by SIGINT or SIGTERM, of which they then die, so that the parent sees
// it.
#pragma once

#include <asio.hpp>

namespace cli {

// Waits for the signal, and tells the log and the service manager. The next one ends the process at once.
asio::awaitable<int> wait_for_stop_signal();
// Returns if `signal` is 0, or if this is process 1 of a container, which cannot.
void die_of(int signal);
// Flushes the log and ends the process: by `signal` if die_of() can, otherwise with `exit_code`. Runs no destructors, because a
// stopped event loop may still own suspended calls that point into the objects around it.
[[noreturn]] void end_process(int signal, int exit_code);

}  // namespace cli
