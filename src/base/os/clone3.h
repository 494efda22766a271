// Threads under a seccomp profile that is older than clone3, such as that of Docker before 20.10.10.
#pragma once

#include "base/status.h"

namespace base {

// The C library starts threads and processes with clone3, and falls back to clone only if the error is ENOSYS. Where a profile
// answers EPERM, this adds a filter that answers ENOSYS instead, which permits nothing that the profile forbids. The process
// and its children then cannot gain privileges. Does nothing elsewhere. Call from main() before any thread starts.
Status fall_back_from_forbidden_clone3();

}  // namespace base
