#include "offline/downgrade_snapshot.h"

#include <algorithm>

#include "base/log.h"
#include "cluster/conf_state_json.h"
#include "cluster/v2_store_json.h"
#include "datadir/store_head.h"
#include "discovery/bootstrap.h"
#include "membership.pb.h"
#include "storage/keyspace.h"
#include "storage/snap/snap.h"
#include "storage/wal/wal.h"
#include "wire/codec.h"

namespace offline {
namespace {

using base::Result;
using base::Status;

// nullopt: the entry is no such request.
std::optional<std::string_view> body_of(const storage::WalEntry& entry, wire::Op op) {
  wire::InternalRequest request;
  const bool is_request = entry.type == storage::kEntryNormal && entry.data != nullptr && wire::parse(*entry.data, request);
  return is_request && request.op == op ? std::optional(request.body) : std::nullopt;
}

bool sets_version_above(const storage::WalEntry& entry, discovery::MinorVersion version) {
  const std::optional<std::string_view> body = body_of(entry, wire::Op::kClusterVersionSet);
  membershippb::ClusterVersionSetRequest set;
  return body && set.ParseFromString(std::string(*body)) && discovery::parse_minor_version(set.ver()) > version;
}

Result<storage::SnapFile> snapshot_at(storage::Engine& store, const storage::WalEntry& applied) {
  storage::Backend rows(store);
  cluster::Membership membership(rows, base::kNoNode, 0, 0);
  if (Status read = membership.recover(); !read.ok()) return read;
  const Result<std::optional<std::string>> row = storage::read_row(rows, storage::Bucket::kMeta, "confState");
  if (!row.ok()) return row.status();
  const Result<raft::ConfState> state = cluster::parse_conf_state(row->value_or(""));
  if (!state.ok()) return state.status();
  return storage::SnapFile{applied.index, applied.term, *state, cluster::v2_store_json(membership)};
}

}  // namespace

Status snapshot_after_downgrade(io::Disk& disk, storage::Engine& store, const std::string& wal_dir,
                                const std::string& snap_dir) {
  const Result<datadir::StoreHead> head = datadir::read_store_head(store);
  if (!head.ok()) return head.status();
  const std::optional<discovery::MinorVersion> version = discovery::parse_minor_version(head->cluster_version);
  if (!version || *version >= *discovery::parse_minor_version(cluster::kVersion)) return {};
  Result<bool> has_wal = io::exists(disk, wal_dir);
  if (has_wal.ok() && *has_wal) has_wal = storage::Wal::exists(disk, wal_dir);
  if (!has_wal.ok() || !*has_wal) return has_wal.status();
  auto opened = storage::Wal::open_newest(disk, wal_dir);
  if (!opened.ok()) return opened.status();
  storage::Wal& wal = *opened->first;
  const storage::WalContents& log = opened->second;
  const auto applied = std::ranges::find(log.entries, head->index, &storage::WalEntry::index);
  const auto is_newer = [&version](const storage::WalEntry& entry) { return sets_version_above(entry, *version); };
  if (applied == log.entries.end() || std::none_of(log.entries.begin(), applied, is_newer)) return {};

  // The file comes first: a record in the log promises it.
  const Result<storage::SnapFile> file = snapshot_at(store, *applied);
  if (!file.ok()) return file.status();
  if (Status saved = storage::SnapDir(disk, snap_dir).save(*file); !saved.ok()) return saved;
  const storage::WalSnapshot record{file->index, file->term, file->conf_state};
  storage::HardState state = log.state;
  state.commit = std::max(state.commit, file->index);  // an applied entry is committed; only such a snapshot counts
  storage::WalBatch batch;
  wal.encode({}, state, &batch, &record);
  base::log::info("recording the snapshot that the downgrade needs", {{"snapshot-index", file->index.value()}});
  return wal.write(batch);
}

bool is_downgrading(storage::Engine& store, const Result<std::vector<storage::WalEntry>>& not_applied) {
  storage::Backend rows(store);
  cluster::Membership membership(rows, base::kNoNode, 0, 0);
  if (membership.recover().ok() && !membership.downgrade_target().empty()) return true;
  return not_applied.ok() && std::ranges::any_of(*not_applied, [](const storage::WalEntry& entry) {
           return body_of(entry, wire::Op::kDowngradeInfoSet).has_value();
         });
}

}  // namespace offline
