// Where statvfs does not tell what this process can write. First, the blocks that it counts as free, but not as available.
//
// On ext2, ext3 and ext4 those are reserved for one user, who is root unless `resuid` names another (ext4(5)). The root of a
// user namespace is an ordinary user to the file system. Elsewhere they are nobody's: btrfs counts the unused part of its
// metadata chunks there. In doubt the answer is no, which only refuses writes earlier.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <string>

namespace io {

// For the file system of the open file `fd`. Any thread.
bool may_use_reserved_blocks(int fd);

// Whether user 0 of this process owns the reserve of the mounted `device`. Reads /proc below `root`.
bool is_reserved_for_root(dev_t device, const std::string& root = "");

// btrfs reports data as free space until its next transaction, by default for 30 s. Returns those bytes for the file system of
// the directory `fd`, and 0 for other file systems. Any thread.
uint64_t uncounted_bytes(int fd);

}  // namespace io
