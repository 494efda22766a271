#include "datadir/takeover/old_tools.h"

#include <algorithm>
#include <optional>

#include "cluster/membership.h"
#include "datadir/data_dir.h"
#include "datadir/force_new_cluster.h"
#include "discovery/bootstrap.h"
#include "etcdserver.pb.h"
#include "raft/membership.h"

namespace datadir {
namespace {

// A backup cuts out only entries after the newest snapshot, and etcd 3.4 takes one after so many by default.
constexpr uint64_t kCutEntriesMax = 100'000;

// Whether Go etcd has made a backup its only member, which it adds at a placeholder, and has stored no version from 3.5 on.
bool is_forced_backup(const StoreHead& database, const storage::WalContents& log) {
  etcdserverpb::Metadata metadata;
  if (!is_before_version(database, 5) || !metadata.ParseFromString(log.metadata)) return false;
  const base::NodeId self(metadata.nodeid());
  if (database.members.size() > database.members.count(self)) return false;
  return std::ranges::any_of(log.entries, [self](const storage::WalEntry& entry) {
    if (entry.type != storage::kEntryConfChange || entry.data == nullptr) return false;
    const auto change = raft::decode_conf_change(*entry.data);
    if (!change.ok() || change->type != raft::ConfChangeType::kAddNode || change->node_id != self) return false;
    const base::Result<cluster::Member> added = cluster::parse_attributes(change->context);
    return added.ok() && added->name.empty() && added->peer_urls == std::vector<std::string>{kUnknownPeerUrl};
  });
}

void pad_backup_log(base::Index applied, storage::WalContents* log) {
  const base::Index last = log->start.index + log->entries.size();
  if (applied > last + kCutEntriesMax) return;
  for (base::Index index = last + 1; index <= applied; index = index + 1) {
    log->entries.push_back({log->state.term, index, storage::kEntryNormal, nullptr});
  }
}

}  // namespace

bool is_before_version(const StoreHead& head, int minor) {
  const std::optional<discovery::MinorVersion> version = discovery::parse_minor_version(head.cluster_version);
  return !version || *version < discovery::MinorVersion{3, minor};
}

bool may_have_foreign_term(const StoreHead& database, const storage::WalSnapshot& start) {
  return is_before_version(database, 5) || (lacks_members(start) && database.index == start.index);
}

base::Result<storage::SnapFile> read_snap_file(io::Disk& disk, const std::string& snap_dir,
                                               const storage::WalSnapshot& record) {
  const std::string path = io::join(snap_dir, storage::snap_file_name(record.term, record.index));
  const base::Result<std::string> bytes = io::read_file(disk, path, storage::kSnapFileBytesMax);
  return bytes.ok() ? storage::decode_snap(*bytes) : bytes.status();
}

raft::ConfState members_at(io::Disk& disk, const std::string& snap_dir, const storage::WalSnapshot& record) {
  if (!lacks_members(record)) return record.conf_state;
  const base::Result<storage::SnapFile> file = read_snap_file(disk, snap_dir, record);
  return file.ok() ? file->conf_state : raft::ConfState();
}

// A member that is joining is not in its log either, but it has the conf changes of others, or a cluster version.
bool is_unstarted_backup(io::Disk& disk, const std::string& snap_dir, const StoreHead& database,
                         const storage::WalContents& log) {
  const auto is_conf_change = [](const storage::WalEntry& entry) { return entry.type == storage::kEntryConfChange; };
  if (!database.cluster_version.empty() || std::ranges::any_of(log.entries, is_conf_change)) return false;
  if (log.start.index == base::Index(0)) return !log.entries.empty();
  const raft::ConfState members = members_at(disk, snap_dir, log.start);
  etcdserverpb::Metadata metadata;
  return metadata.ParseFromString(log.metadata) && !members.voters.empty() &&
         !raft::is_member(members, base::NodeId(metadata.nodeid()));
}

base::Result<storage::Wal::Read> complete_old_log(io::Disk& disk, const cluster::Config& config, const StoreHead& database,
                                                  storage::Wal::Read newest) {
  const storage::WalSnapshot start = newest.contents.start;
  const base::Index last = newest.last_index;
  base::Result<storage::Wal::Read> log = std::move(newest);
  // Only the record shows that a database is freshly restored, and has the term and members of another cluster.
  if (lacks_members(start) && database.index > start.index &&
      read_snap_file(disk, config.snap_dir(), start).status().code() == base::Code::kNotFound) {
    const auto read_again = [&](const storage::WalSnapshot& after) {
      log = storage::Wal::Read();  // releases its locks
      log = storage::Wal::read_after(disk, config.effective_wal_dir(), after, wal_options(config));
    };
    read_again({});
    if (!log.ok() || log->last_index != last) read_again(start);
    if (!log.ok()) return log;
  }
  if (is_unstarted_backup(disk, config.snap_dir(), database, log->contents) || is_forced_backup(database, log->contents)) {
    pad_backup_log(database.index, &log->contents);
  }
  return log;
}

}  // namespace datadir
