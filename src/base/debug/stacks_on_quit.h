// What SIGQUIT does to this process: the stacks of all threads on stderr, then the end with exit code 2, as it is with Go
// programs. It is how people look at a process that hangs, so nothing here takes a lock or asks for memory.
#pragma once

namespace base {

// From now on, also where the signal was ignored. For main(), before there are threads.
void tell_stacks_on_quit();

}  // namespace base
