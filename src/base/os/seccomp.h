// Optional system calls under a seccomp filter. A filter may kill the process for a call that it does not list, as systemd's
// SystemCallFilter= does by default, and a process cannot read its filter. So optional calls are left out under any filter.
#pragma once

namespace base {

// Also true if /proc is not mounted. Reads it at the first use. Any thread.
bool may_have_seccomp_filter();

// For a call that cannot be left out, such as SYS_fchown: whether a child process survives it. Blocks. The parent makes no call
// that a member does not make anyway. REQUIRES: the call has no effect if all its arguments are -1.
bool survives_system_call(long number);

}  // namespace base
