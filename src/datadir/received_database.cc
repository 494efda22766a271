#include "datadir/received_database.h"

#include <algorithm>
#include <map>
#include <optional>
#include <vector>

#include "base/bytes.h"
#include "base/log.h"
#include "base/text/size_text.h"
#include "cluster/config.h"
#include "cluster/v2_store_json.h"
#include "datadir/snapshot_installer.h"
#include "datadir/store_head.h"
#include "datadir/takeover/member_rows.h"
#include "datadir/takeover/old_tools.h"
#include "datadir/takeover/stale_members.h"
#include "io/big_files.h"
#include "raft/membership.h"
#include "storage/backend.h"
#include "storage/bolt/database_engine.h"
#include "storage/bolt/reader.h"

namespace datadir {
namespace {

using base::Result;
using base::Status;

constexpr std::string_view kDatabaseSuffix = ".snap.db";
// LevelDB holds the tables that it merges twice: four full write buffers.
constexpr uint64_t kTableMergeBytes = 32u << 20;

// Raft's configuration at the database's index, given that of an earlier entry. The rows alone would not do: etcd 3.5 may lack
// that of a member, or list a promoted one as a learner.
raft::ConfState members_of_database(const cluster::Membership& rows, const raft::ConfState& earlier, base::NodeId receiver) {
  std::map<base::NodeId, bool> is_voter;
  for (const raft::ConfState& state : {earlier, rows.conf_state()}) {
    for (const base::NodeId id : state.learners) is_voter.try_emplace(id, false);
    for (const base::NodeId id : state.voters) is_voter[id] = true;
  }
  for (const base::NodeId id : rows.removed()) is_voter.erase(id);
  // The leader may need the acknowledgement of a removed receiver to commit that removal again.
  if (raft::is_member(earlier, receiver)) is_voter.try_emplace(receiver, false);
  raft::ConfState state;
  for (const auto& [id, votes] : is_voter) (votes ? state.voters : state.learners).push_back(id);
  return state;
}

}  // namespace

std::string received_database_path(const std::string& snap_dir, base::Index index) {
  return io::join(snap_dir, base::padded_hex(index.value()) + std::string(kDatabaseSuffix));
}

Status check_room_for_database(io::Disk& disk, const std::string& dir, io::File& file, std::string_view head,
                               uint64_t store_bytes, const std::function<bool()>& make_room) {
  const std::optional<uint64_t> size = storage::bolt::database_bytes(head);
  const Result<uint64_t> available = disk.free_bytes(dir);
  if (!size || !available.ok()) return {};
  uint64_t needed = *size + std::min(*size, *size / 8 + kTableMergeBytes);
  if (*size >= InstallOptions().consumed_bytes_min && !io::release_in_slices(file, 0, 1).ok()) {
    needed = std::max(needed, 2 * *size - std::min(*size, store_bytes) + kTableMergeBytes);
  }
  if (needed <= *available) return {};
  if (make_room && make_room()) return check_room_for_database(disk, dir, file, head, store_bytes, nullptr);
  return Status(base::Code::kResourceExhausted, "no space left for the snapshot: it needs " + base::size_text(needed) +
                                                    ", and " + dir + " has " + base::size_text(*available) + " free");
}

Status check_received_database(io::Disk& disk, const std::string& path) {
  const Result<std::unique_ptr<storage::bolt::DatabaseEngine>> database =
      storage::bolt::DatabaseEngine::open_unchecked(disk, path);
  if (!database.ok()) return database.status();
  Result<StoreHead> head = read_store_head(**database);
  if (!head.ok()) return head.status();
  head->storage_version.clear();  // the sender's, which may still be ahead of a downgraded cluster
  return check_versions(*head);
}

Status describe_received_database(io::Disk& disk, const std::string& path, raft::Message& message) {
  const auto database = storage::bolt::DatabaseEngine::open_unchecked(disk, path);
  if (!database.ok()) return database.status();
  const Result<StoreHead> head = read_store_head(**database);
  if (!head.ok()) return head.status();
  const raft::Snapshot& named = *message.snapshot;
  if (head->index == named.index) return {};
  const std::string ends = "the database ends at entry " + std::to_string(head->index.value());
  if (head->index < named.index) {
    return Status(base::Code::kDataLoss, ends + ", before the snapshot at " + std::to_string(named.index.value()));
  }
  if (head->term < named.term || head->term > message.term) {
    return Status(base::Code::kDataLoss, ends + " of term " + std::to_string(head->term.value()) +
                                             ", which cannot follow a snapshot of term " + std::to_string(named.term.value()));
  }
  storage::Backend rows(**database);
  cluster::Membership membership(rows, base::kNoNode, 0, 0);
  if (Status read = membership.recover(); !read.ok()) return read;
  complete_member_rows(rows, membership, named.data);
  std::set<base::NodeId> known(named.conf_state.voters.begin(), named.conf_state.voters.end());
  known.insert(named.conf_state.learners.begin(), named.conf_state.learners.end());
  // Go etcd sets confState back while it replays its log, which is over once it has applied an entry of the term that it leads.
  // In 3.7 each row votes.
  const bool has_new_members = head->term == message.term && is_before_version(*head, 7);
  if (Status dropped = drop_foreign_members(rows, known, has_new_members); !dropped.ok()) return dropped;
  if (Status read = membership.recover(); !read.ok()) return read;
  base::log::info(
      "the received database is ahead of its snapshot message; using the database's index",
      {{"incoming-snapshot-index", named.index.value()}, {"consistent-index", head->index.value()}, base::log::shown()});
  message.snapshot = std::make_shared<const raft::Snapshot>(
      raft::Snapshot{cluster::v2_store_json(membership), members_of_database(membership, named.conf_state, message.to),
                     head->index, head->term});
  return {};
}

Result<std::string> v2_store_json_of(io::Disk& disk, const std::string& path) {
  const Result<std::unique_ptr<storage::bolt::DatabaseEngine>> database =
      storage::bolt::DatabaseEngine::open_unchecked(disk, path);
  if (!database.ok()) return database.status();
  storage::Backend rows(**database);
  cluster::Membership membership(rows, base::kNoNode, 0, 0);
  if (Status read = membership.recover(); !read.ok()) return read;
  return cluster::v2_store_json(membership);
}

void remove_received_databases(io::Disk& disk, const std::string& snap_dir) {
  const Result<std::vector<std::string>> names = disk.list(snap_dir);
  if (!names.ok()) return;
  for (const std::string& name : *names) {
    if (!name.ends_with(kDatabaseSuffix) && !name.ends_with(kConsumedSuffix) && !name.starts_with(kUnfinishedDatabase)) {
      continue;
    }
    const Status removed = disk.unlink(io::join(snap_dir, name));
    base::log::info("removed a received database that is not needed", {{"path", io::join(snap_dir, name)}, {"error", removed}});
  }
}

}  // namespace datadir
