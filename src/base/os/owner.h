// Creates files and directories. If root does so in another user's directory, that user gets them, so that a member which was
// once started by hand as root still starts as a service. Root then follows no link at the last component.
// Both work like the system calls: -1 and errno on failure.
#pragma once

#include <sys/types.h>

#include <string>

namespace base {

int open_for_owner(int directory, const std::string& path, int flags, mode_t mode);
int mkdir_for_owner(int directory, const std::string& path, mode_t mode);

}  // namespace base
