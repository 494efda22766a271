// The owner of member/snap/db, the file in which Go etcd keeps its data. Scripts copy that file, and nothing in a copy shows
// that the member has moved on. So a running member has none, unless --db-file-interval keeps renewing it.
//
// member/DB-COPY lists the files that are the member's own, by an identity that each commit of Go etcd changes, but that
// survives a move of the directory. A file is listed before it is in place. Blocking.
#pragma once

#include <string>

#include "datadir/database_file.h"
#include "datadir/store_head.h"
#include "io/disk.h"

namespace datadir {

class MemberDatabase {
 public:
  enum class Origin {
    kNone,     // missing or unreadable
    kOutside,  // from Go etcd or the operator
    kKept,     // from etcdutl or outside, and as far as the store when it was listed; it stays until a copy replaces it
    kCopy,     // the member has written it from its store
  };

  MemberDatabase(io::Disk& disk, const std::string& member_dir)
      : disk_(disk), member_dir_(member_dir), path_(member_dir + "/snap/db") {}

  const std::string& path() const { return path_; }
  // These take no lock.
  base::Result<StoreHead> head() const;
  Origin origin() const;

  // Where to write a new file that will have this origin. The old one stays until the new one is complete.
  DatabaseFile replacement(Origin origin) const;

  // Lists the file as kKept, because the store has its data. Failures are logged.
  void keep() const;
  // For a member that starts with --db-file-interval, after entry `applied`: sets aside a file with other data, which the next
  // copy would overwrite.
  void keep_if_own(base::NodeId self, base::Index applied) const;
  // Renames the file to db.outdated, replacing an earlier one, and returns whether there was one. An empty database, which a
  // failed start of Go etcd leaves, is removed instead. Failures are logged.
  bool set_aside() const;
  // Whether Go etcd could still have resumed from db.outdated, because the log has no later snapshot.
  bool log_reaches_outdated(const std::string& wal_dir) const;

 private:
  base::Status record(const std::string& file, Origin new_origin) const;
  std::string list_path() const { return member_dir_ + "/DB-COPY"; }
  std::string outdated_path() const { return path_ + ".outdated"; }

  io::Disk& disk_;
  std::string member_dir_, path_;
};

}  // namespace datadir
