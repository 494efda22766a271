// The data of a stopped member, ours or Go etcd's, for the tools that only read it: its store, with the rest of its log applied
// in memory. No file changes. Blocking.
//
// The whole log counts, as for --force-new-cluster. Its commit index is not synced, so it may be below acknowledged writes.
#pragma once

#include <memory>
#include <string>

#include "datadir/locked_file.h"
#include "offline/stopped_member.h"

namespace backup {

struct MemberFiles {
  std::string data_dir;
  std::string wal_dir;  // empty: member/wal
  bool without_log = false;
};

// Errors: those of StoppedMember::open() and entries_not_applied(). kFailedPrecondition: no member could apply an entry.
base::Result<std::unique_ptr<offline::StoppedMember>> read_member(io::Disk& disk, const MemberFiles& files,
                                                                  const datadir::WaitForLock& wait);

}  // namespace backup
