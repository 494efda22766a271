// Creates files and directories. What root creates is its own, unless the process works on another user's existing member: in
// that user's directories the user then gets it, so that a member which was once started by hand as root still starts as a
// service. In any other user's directory, root follows no link at the last component.
#pragma once

#include <sys/types.h>

#include <string>

namespace base {

// Whether the process can call fchown without the risk that a seccomp filter kills it. Under a filter, the first use may start
// child processes, so ask only if a file needs another owner.
bool may_change_owners();

// Declares that this process runs or changes the member whose files are in `member_dir`, and writes no data but that member's.
// No effect if the directory is missing or empty.
void adopt_owner_of(const std::string& member_dir);

// Whether root would give data away by writing it into this existing file of another user.
bool is_foreign_file(int directory, const std::string& path);

// Both work like the system calls: -1 and errno on failure. O_TRUNC replaces a foreign file.
int open_for_owner(int directory, const std::string& path, int flags, mode_t mode);
int mkdir_for_owner(int directory, const std::string& path, mode_t mode);

}  // namespace base
