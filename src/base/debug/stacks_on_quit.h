// SIGQUIT prints the stacks of all threads to stderr and exits with code 2, as in a Go program. Operators use it on a hung
// process, so nothing here takes a lock or allocates.
#pragma once

namespace base {

// Installs the handler, even if the signal was ignored. Call from main() before any thread starts.
void print_stacks_on_quit();

}  // namespace base
