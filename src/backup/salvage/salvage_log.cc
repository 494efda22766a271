#include "backup/salvage/salvage_log.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <set>
#include <span>

#include "backup/restore/commit_buffer.h"
#include "backup/restore/log_suppressor.h"
#include "backup/restore/replay_member.h"
#include "base/log.h"
#include "cluster/paths.h"
#include "datadir/repair/reached_index.h"
#include "datadir/store_head.h"
#include "io/tree.h"
#include "mvcc/index/store_image.h"
#include "mvcc/revision.h"
#include "raft_internal.pb.h"
#include "storage/backend.h"
#include "storage/bolt/rows.h"
#include "storage/keyspace.h"
#include "storage/leveldb/leveldb_engine.h"
#include "storage/salvage/overlay_engine.h"
#include "storage/wal/salvage_reader.h"

namespace backup {
namespace {

using base::Index;
using base::Result;
using base::Status;
using storage::Bucket;

void remove_salvage_files(io::Disk& disk, const std::string& scratch) {
  const Status removed = io::remove_tree(disk, scratch);
  if (!removed.ok()) base::log::warn("cannot remove the temporary files of the salvage", {{"error", removed}});
}

std::string entries_text(Index first, Index last) {
  return "entries " + std::to_string(first.value()) + " to " + std::to_string(last.value()) + " of the Raft log";
}

constexpr std::string_view kLastWritesWarning = ": the last writes before the member stopped may be missing";

std::string unreadable_text(const Status& reason) {
  return "the Raft log cannot be read (" + std::string(reason.text()) + ")" + std::string(kLastWritesWarning);
}

std::string damaged_end_text(const std::string& where) {
  return "the end of the Raft log is damaged, " + where + std::string(kLastWritesWarning);
}

std::string early_end_text() { return "the Raft log ends before the store" + std::string(kLastWritesWarning); }

bool has_in_range(const std::set<std::string>& keys, const std::string& key, const std::string& range_end) {
  if (range_end.empty()) return keys.contains(key);
  const auto first = keys.lower_bound(key);
  return first != keys.end() && (range_end == std::string(1, '\0') || *first < range_end);
}

bool needs_value(const etcdserverpb::PutRequest& put, const std::set<std::string>& keys) {
  return put.ignore_value() && keys.contains(put.key());
}

bool needs_value(const etcdserverpb::TxnRequest& txn, const std::set<std::string>& keys) {
  for (const etcdserverpb::Compare& compare : txn.compare()) {
    if (compare.target() == etcdserverpb::Compare::VALUE && has_in_range(keys, compare.key(), compare.range_end())) return true;
  }
  for (const auto* operations : {&txn.success(), &txn.failure()}) {
    for (const etcdserverpb::RequestOp& operation : *operations) {
      if (operation.has_request_put() && needs_value(operation.request_put(), keys)) return true;
      if (operation.has_request_txn() && needs_value(operation.request_txn(), keys)) return true;
    }
  }
  return false;
}

// Whether the entry's effect depends on the value of one of the keys.
bool needs_value(const storage::WalEntry& entry, const std::set<std::string>& keys) {
  etcdserverpb::InternalRaftRequest request;
  if (keys.empty() || entry.type != storage::kEntryNormal || entry.data == nullptr) return false;
  if (!request.ParseFromString(*entry.data)) return false;
  return (request.has_put() && needs_value(request.put(), keys)) || (request.has_txn() && needs_value(request.txn(), keys));
}

// The last entry applied to the store; nullopt if that row, or a newer version of it, may be lost.
std::optional<datadir::StoreHead> find_position(const storage::SalvageEngine& remains) {
  const std::string row = storage::row_key(Bucket::kMeta, "consistent_index");
  const std::vector<storage::LostRows> lost = remains.lost();
  const bool may_differ =
      std::any_of(lost.begin(), lost.end(), [&](const storage::LostRows& rows) { return rows.from <= row && rows.to >= row; });
  const Result<datadir::StoreHead> head = datadir::read_store_head(remains);
  if (may_differ || !head.ok() || head->is_installing) return std::nullopt;
  // Only an empty store has no such row.
  const std::unique_ptr<storage::EngineIterator> any = remains.iterate_outlines();
  any->seek(std::string_view("\0", 1));
  return head->index > Index(0) || !any->valid() ? std::optional(*head) : std::nullopt;
}

// How far the store had got, according to its damaged writes and its export.
Index reached_index(const offline::Salvage& salvage, io::Disk& disk) {
  return std::max(datadir::index_behind_damage(disk, salvage.store_dir()),
                  datadir::exported_index(disk, io::parent(salvage.store_dir())));
}

// Returns the index of the last entry that was applied.
Result<Index> apply(offline::Salvage& salvage, const datadir::StoreHead& head, std::span<const storage::WalEntry> entries) {
  const std::set<std::string> keys = salvage.keys_without_value();
  const auto changes = std::make_shared<storage::MemoryEngine>();
  const auto end = std::ranges::find_if(entries, [&keys](const storage::WalEntry& entry) { return needs_value(entry, keys); });
  const std::span<const storage::WalEntry> usable(entries.begin(), end);
  Status applied = ReplayMember::apply_to(std::make_unique<storage::OverlayEngine>(salvage.remains(), changes), usable);
  if (!applied.ok()) return applied;
  salvage.continue_with_store(std::make_unique<storage::OverlayEngine>(salvage.remains(), changes));
  return head.index + usable.size();
}

// --- rebuilding the store from the log ---

// Segments are removed oldest first.
bool has_first_entry(io::Disk& disk, const std::string& wal_dir) {
  const Result<std::vector<std::string>> names = disk.list(wal_dir);
  if (!names.ok()) return false;
  const auto first = std::find_if(names->begin(), names->end(), [](const std::string& name) { return name.ends_with(".wal"); });
  return first != names->end() && first->ends_with("-0000000000000000.wal");
}

// Applies a log from its first entry on, as it is read.
class LogRebuilder {
 public:
  explicit LogRebuilder(ReplayMember& replay_member) : member_(replay_member) {}

  // Returns false if an entry is missing or the store did not start empty.
  bool run(io::Disk& disk, const std::string& wal_dir) {
    const Status read = storage::wal::visit_salvaged(disk, wal_dir,
                                                     {[this](const storage::WalEntry& entry) { on_entry(entry); },
                                                      [this](const storage::HardState& state) { apply_to(state.commit); },
                                                      [this](const storage::WalSnapshot& snapshot) { on_snapshot(snapshot); }});
    if (is_complete_) apply_to(Index(UINT64_MAX));
    return read.ok() && is_complete_;
  }
  Index applied() const { return entries_.released(); }

 private:
  void on_entry(const storage::WalEntry& entry) { is_complete_ = is_complete_ && entries_.add(entry); }
  void apply_to(Index commit) {
    if (!is_complete_) return;
    entries_.release(commit, [this](const storage::WalEntry& entry) {
      member_.apply({static_cast<raft::EntryType>(entry.type), entry.term, entry.index, entry.data});
      has_requests_ |= entry.type == storage::kEntryNormal;
    });
  }
  // A restore writes a snapshot record right after the founding members. The restored data is in no entry.
  void on_snapshot(const storage::WalSnapshot& snapshot) {
    if (snapshot.index > Index(0) && !has_requests_) is_complete_ = false;
  }

  ReplayMember& member_;
  CommitBuffer entries_;
  bool is_complete_ = true, has_requests_ = false;
};

// Whether each row that was salvaged is in `rebuilt`, or was compacted since.
bool contains_salvaged_rows(const storage::Engine& rebuilt, const offline::Salvage& salvage) {
  mvcc::StoreImage compactions;
  if (!mvcc::read_compactions(storage::View({}, rebuilt, rebuilt.snapshot()), &compactions).ok()) return false;
  const std::string begin = storage::row_key(Bucket::kKey, ""), end = storage::bucket_end(Bucket::kKey);
  const std::unique_ptr<storage::EngineIterator> row = salvage.remains().iterate_outlines(),
                                                 rebuilt_row = rebuilt.iterate_outlines();
  rebuilt_row->seek(begin);
  for (row->seek(begin); row->valid() && row->key() < end; row->next()) {
    while (rebuilt_row->valid() && rebuilt_row->key() < row->key()) rebuilt_row->next();
    const std::optional<mvcc::ParsedRowKey> parsed = mvcc::parse_row_key(row->key());
    if (parsed && !parsed->tombstone && salvage.is_value_unreadable(parsed->revision)) continue;
    if (rebuilt_row->valid() && rebuilt_row->key() == row->key()) {
      if (rebuilt_row->value_bytes() != row->value_bytes() || rebuilt_row->extend_crc(0) != row->extend_crc(0)) return false;
      continue;
    }
    if (!parsed || parsed->revision.main > compactions.scheduled_compact) return false;
  }
  return rebuilt_row->status().ok();
}

// A member whose log still has its first entry can be rebuilt from it.
bool rebuild(offline::Salvage& salvage, io::Disk& disk, const std::string& wal_dir, const std::string& scratch) {
  if (!has_first_entry(disk, wal_dir)) return false;
  Index applied;
  {
    const LogSuppressor suppressor;
    storage::bolt::NoRows none;
    const Result<std::unique_ptr<ReplayMember>> replay_member = ReplayMember::open(scratch, none, Header());
    if (!replay_member.ok()) return false;
    LogRebuilder replay(**replay_member);
    const bool is_complete = replay.run(disk, wal_dir);
    applied = replay.applied();
    (*replay_member)->close();
    if (!is_complete) return false;
  }
  Result<std::unique_ptr<storage::LevelDbEngine>> rebuilt =
      storage::LevelDbEngine::open(disk, cluster::Paths::in(scratch).store());
  if (!rebuilt.ok() || !contains_salvaged_rows(**rebuilt, salvage)) return false;
  salvage.replace_with_intact_store(std::move(*rebuilt));
  salvage.add_harmless("the Raft log still has its first entry: the store was rebuilt from it");
  const Result<storage::wal::SalvagedWal> end = storage::wal::read_salvaged(disk, wal_dir, Index(UINT64_MAX));
  if (!end.ok()) salvage.add_loss(unreadable_text(end.status()));
  if (end.ok() && end->damaged_end) salvage.add_loss(damaged_end_text(*end->damaged_end));
  const std::optional<datadir::StoreHead> head = find_position(salvage.remains());
  const Index position = head ? head->index : Index(salvage.remains().unverified_index());
  if (applied < std::max(position, reached_index(salvage, disk))) salvage.add_loss(early_end_text());
  return true;
}

void collect_writes(const etcdserverpb::DeleteRangeRequest& request, offline::Salvage::Outdated& outdated) {
  if (request.range_end().empty()) {
    outdated.keys.insert(request.key());
  } else {
    outdated.ranges.emplace_back(request.key(), request.range_end());
  }
}

void collect_writes(const etcdserverpb::TxnRequest& txn, offline::Salvage::Outdated& outdated) {
  for (const auto* operations : {&txn.success(), &txn.failure()}) {
    for (const etcdserverpb::RequestOp& operation : *operations) {
      if (operation.has_request_put()) outdated.keys.insert(operation.request_put().key());
      if (operation.has_request_delete_range()) collect_writes(operation.request_delete_range(), outdated);
      if (operation.has_request_txn()) collect_writes(operation.request_txn(), outdated);
    }
  }
}

// Reports the keys that entries after `applied` may write: the store may not have their newest values.
void report_outdated(offline::Salvage& salvage, io::Disk& disk, const std::string& wal_dir, Index applied) {
  offline::Salvage::Outdated outdated;
  outdated.why = {wal_dir, 0, "an entry is left out"};
  (void)storage::wal::visit_salvaged(
      disk, wal_dir, {[&](const storage::WalEntry& entry) {
        etcdserverpb::InternalRaftRequest request;
        if (entry.index <= applied || entry.type != storage::kEntryNormal || entry.data == nullptr) return;
        if (!request.ParseFromString(*entry.data)) return;
        if (request.has_put()) outdated.keys.insert(request.put().key());
        if (request.has_delete_range()) collect_writes(request.delete_range(), outdated);
        if (request.has_txn()) collect_writes(request.txn(), outdated);
        if (request.has_lease_revoke()) outdated.leases.insert(request.lease_revoke().id());
      }});
  salvage.set_outdated(std::move(outdated));
}

// Applies the log to the store. Returns descriptions of the parts of the log that could not be applied.
std::vector<std::string> roll_forward(offline::Salvage& salvage, io::Disk& disk, const std::string& wal_dir,
                                      const std::string& scratch) {
  const std::optional<datadir::StoreHead> head = find_position(salvage.remains());
  const Result<storage::wal::SalvagedWal> log = storage::wal::read_salvaged(disk, wal_dir, head ? head->index + 1 : Index(1));
  if (!log.ok()) return {unreadable_text(log.status())};
  if (!head) return {"it is unknown which entries of the Raft log the store has" + std::string(kLastWritesWarning)};
  if (log->last < head->index) return {early_end_text()};
  Index applied = head->index;
  std::string reason = "one of them is damaged, or missing";
  if (scratch.empty()) {
    reason = "as requested";
  } else if (!log->entries.empty() && salvage.has_unidentified_rows()) {
    reason = "their effects may depend on rows that are lost";
  } else if (!log->entries.empty()) {
    const Result<Index> done = apply(salvage, *head, log->entries);
    if (done.ok()) applied = *done;
    if (!done.ok()) reason = done.status().text();
    if (done.ok() && applied < log->entries.back().index) reason = "the first of them depends on a value that is lost";
  }
  std::vector<std::string> losses;
  if (log->last > applied) {
    losses.push_back(entries_text(applied + 1, log->last) + " are left out: " + reason);
    report_outdated(salvage, disk, wal_dir, applied);
  }
  if (log->damaged_end) losses.push_back(damaged_end_text(*log->damaged_end));
  if (log->last < reached_index(salvage, disk)) losses.push_back(early_end_text());
  return losses;
}

}  // namespace

void apply_log(offline::Salvage& salvage, io::Disk& disk, const std::string& wal_dir, const std::string& scratch) {
  if (!scratch.empty() && salvage.has_losses()) {
    if (rebuild(salvage, disk, wal_dir, scratch)) return;
    remove_salvage_files(disk, scratch);
  }
  const std::vector<std::string> losses = roll_forward(salvage, disk, wal_dir, scratch);
  for (const std::string& loss : losses) salvage.add_loss(loss);
  if (!salvage.remains().ends_early()) return;
  const std::string where = salvage.remains().ends_early()->text();
  if (losses.empty()) return salvage.add_harmless(where + ": the Raft log had the later writes");
  salvage.add_loss(where + ": the store has the state before that point, and later writes are missing");
}

}  // namespace backup
