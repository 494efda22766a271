// Servers stop as etcd does: on SIGINT or SIGTERM they shut down and then re-raise the signal, so that the parent sees it.
#pragma once

#include <asio.hpp>

namespace cli {

// Waits for the signal, logs it and notifies the service manager. A second signal terminates the process at once.
asio::awaitable<int> wait_for_stop_signal();
// Terminates the process with `signal`. Returns if it is 0, or in process 1 of a container, which cannot kill itself.
void terminate_by_signal(int signal);
// Flushes the log and ends the process: by `signal` if terminate_by_signal() can, otherwise with `exit_code`. Runs no
// destructors, because a stopped event loop may still own suspended calls that point into the objects around it.
[[noreturn]] void end_process(int signal, int exit_code);

}  // namespace cli
