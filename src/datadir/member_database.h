// The owner of member/snap/db, the file in which Go etcd keeps its data. Scripts copy that file, and nothing in a copy shows
// that the member has moved on. So a running member has none, unless --db-file-interval keeps renewing it.
// Whether a start uses the file is decided by found_store.h. Blocking.
#pragma once

#include <string>

#include "cluster/paths.h"
#include "datadir/database_file.h"
#include "datadir/store_head.h"
#include "io/disk.h"

namespace datadir {

class MemberDatabase {
 public:
  MemberDatabase(io::Disk& disk, const std::string& member_dir) : disk_(disk), path_(cluster::Paths{member_dir}.database()) {}

  const std::string& path() const { return path_; }
  // These take no lock.
  base::Result<StoreHead> head() const;
  bool is_snapshot_file() const;

  // Where to write a new file. The old one stays until the new one is complete.
  DatabaseFile replacement() const;

  // For a member that starts with --db-file-interval and whose log ends at `last`: sets aside a file that cannot be a copy of
  // its data, because the next copy would overwrite it.
  void set_aside_unless_own(base::NodeId self, base::Index last) const;
  // Renames the file to db.outdated, replacing an earlier one, and returns whether there was one. An empty database, which a
  // failed start of Go etcd leaves, is removed instead. Failures are logged.
  bool set_aside() const;
  base::Result<StoreHead> outdated_head() const;
  bool has_outdated() const { return disk_.stat(outdated_path()).ok(); }
  // Whether Go etcd could still have resumed from db.outdated, because the log has no later snapshot.
  bool log_reaches_outdated(const std::string& wal_dir) const;
  std::string outdated_path() const { return path_ + ".outdated"; }

 private:
  io::Disk& disk_;
  std::string path_;
};

}  // namespace datadir
