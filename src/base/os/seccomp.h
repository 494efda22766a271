// Optional system calls under a seccomp filter. By default, systemd's SystemCallFilter= kills the process for a call that it
// forbids, and no signal handler can prevent that.
#pragma once

#include <sys/syscall.h>

namespace base {

// False if this system call, such as SYS_setpriority, may end the process. A call that is safe can still fail. Under a filter,
// the first use for each number blocks while a child process tries the call. Any thread.
// REQUIRES: the call has no effect if all its arguments are -1.
bool is_safe_system_call(long number);

}  // namespace base
