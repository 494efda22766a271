// Replaces the running program by a new start of itself, with the same process id, arguments and environment. A supervisor
// sees no exit.
#pragma once

namespace cli {

// Any thread. If the program cannot be executed, the process exits with 1, so that a supervisor starts it.
[[noreturn]] void restart_process();

}  // namespace cli
