// What the tools and servers of etcd 3.5 and older leave in a directory. Those releases read Raft's state from the log and the
// .snap file, never from the database, so they do not keep the database's copy of it right:
//
//   restore up to 3.4   sets the consistent index; keeps the term, confState and all member rows of the old cluster. Its
//                       snapshot record, like any of 3.4, names no members.
//   backup of 3.5       blanks the conf changes, deletes the cluster version, and lists one member that does not exist
//   backup up to 3.4    cuts the conf changes out of the log, which may then end before the consistent index; deletes the
//                       cluster version and all member rows, and draws new ids
//
// Source: etcd clientv3/snapshot/v3_snapshot.go (3.4), etcdctl/ctlv2/command/backup_command.go (3.4) and
// etcdutl/etcdutl/backup_command.go (3.5). Blocking.
#pragma once

#include <string>

#include "base/status.h"
#include "cluster/config.h"
#include "datadir/store_head.h"
#include "io/disk.h"
#include "raft/types.h"
#include "storage/snap/snap.h"
#include "storage/wal/wal.h"

namespace datadir {

// Whether etcd 3.4 or older, or its restore, has written this record.
inline bool lacks_members(const storage::WalSnapshot& record) {
  return record.index > base::Index(0) && record.conf_state.voters.empty();
}

// Whether the cluster version is unknown or below 3.`minor`.
bool is_before_version(const StoreHead& head, int minor);

// Whether the `term` row of a database may be left from another log.
bool may_have_foreign_term(const StoreHead& database, const storage::WalSnapshot& start);

base::Result<storage::SnapFile> read_snap_file(io::Disk& disk, const std::string& snap_dir, const storage::WalSnapshot& record);

// Raft's configuration at a snapshot: that of its record, or else that of its .snap file. Empty if neither tells.
raft::ConfState members_at(io::Disk& disk, const std::string& snap_dir, const storage::WalSnapshot& record);

// Whether the two are a backup that has not been started yet. Its log does not make it a member of any cluster.
bool is_unstarted_backup(io::Disk& disk, const std::string& snap_dir, const StoreHead& database,
                         const storage::WalContents& log);

// Makes of `newest`, in memory, the log that belongs to a Go etcd's database:
// - If only a missing .snap file would name its members, it is read from its first entry, as Go etcd does.
// - It gets empty entries for those that a backup has cut out. Otherwise the next entries would be skipped as applied, which is
//   what etcd 3.5 does.
base::Result<storage::Wal::Read> complete_old_log(io::Disk& disk, const cluster::Config& config, const StoreHead& database,
                                                  storage::Wal::Read newest);

}  // namespace datadir
