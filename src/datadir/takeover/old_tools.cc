#include "datadir/takeover/old_tools.h"

#include <algorithm>
#include <optional>

#include "discovery/bootstrap.h"
#include "etcdserver.pb.h"
#include "raft/membership.h"

namespace datadir {
namespace {

// A backup cuts out only entries after the newest snapshot, and etcd 3.4 takes one after so many by default.
constexpr uint64_t kCutEntriesMax = 100'000;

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

void pad_backup_log(base::Index applied, storage::WalContents* log) {
  const base::Index last = log->start.index + log->entries.size();
  if (applied > last + kCutEntriesMax) return;
  for (base::Index index = last + 1; index <= applied; index = index + 1) {
    log->entries.push_back({log->state.term, index, storage::kEntryNormal, nullptr});
  }
}

}  // namespace datadir
