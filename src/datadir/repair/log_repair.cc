#include "datadir/repair/log_repair.h"

#include <algorithm>
#include <chrono>
#include <format>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "base/bytes.h"
#include "base/log.h"
#include "cluster/membership.h"
#include "cluster/memory_plan.h"
#include "cluster/v2_store_json.h"
#include "datadir/data_dir.h"
#include "datadir/found_store.h"
#include "datadir/member_database.h"
#include "datadir/proof/log_match.h"
#include "datadir/read_errors.h"
#include "datadir/repair/damaged_values.h"
#include "datadir/repair/past_repairs.h"
#include "datadir/repair/reached_index.h"
#include "datadir/repair/set_aside.h"
#include "datadir/repair/store_finding.h"
#include "datadir/store_replacement.h"
#include "etcdserver.pb.h"
#include "io/overlay_disk.h"
#include "storage/backend.h"
#include "storage/bolt/database_engine.h"
#include "storage/bolt/seal.h"
#include "storage/damage.h"
#include "storage/salvage/salvage_engine.h"
#include "storage/snap/snap.h"
#include "storage/wal/tail_reader.h"

namespace datadir {
namespace {

using base::Code;
using base::Index;
using base::NodeId;
using base::Result;
using base::Status;
using storage::wal::Tail;

Status not_repairable(std::string why) { return Status(Code::kFailedPrecondition, std::move(why)); }

// For a log whose heads are all damaged. A founder's ids are hashes of what the store holds, as long as all members are
// founders.
Result<etcdserverpb::Metadata> identity_without_log(const cluster::Config& config, const Marks& marks, storage::Backend& rows) {
  cluster::Membership membership(rows, base::kNoNode, 0, 0);
  if (Status read = membership.recover(); !read.ok()) return read;
  etcdserverpb::Metadata identity;
  std::vector<NodeId> founders;
  for (const auto& [id, member] : membership.members()) {
    if (marks.lineage_of(id).is_known()) identity.set_nodeid(id.value());
    if (cluster::member_id(member.peer_urls, config.initial_cluster_token) == id) founders.push_back(id);
  }
  if (marks.first_start && marks.first_start->self.value() == identity.nodeid()) {
    identity.set_clusterid(marks.first_start->cluster_id);
  } else if (founders.size() == membership.members().size() && membership.removed().empty() && !config.is_auto()) {
    identity.set_clusterid(cluster::cluster_id(founders));
  }
  const bool is_restored = marks.lineage_of(NodeId(identity.nodeid())).is_restored();  // It may have drawn its cluster id.
  if (identity.nodeid() != 0 && identity.clusterid() != 0 && !is_restored) return identity;
  return not_repairable("no other file has the ids of this member and its cluster");
}

Status check_evidence(const Tail& tail, const StoreHead& store) {
  if (!tail.continues(store.index)) {
    return not_repairable("the records after the damage do not continue the store's entry " +
                          std::to_string(store.index.value()) +
                          " up to a sound end, so an acknowledged write or a vote may be lost");
  }
  const auto entry_at = [&tail](Index index) {
    return index > *tail.before ? &tail.entries[index - *tail.before - 1] : nullptr;
  };
  const storage::WalEntry* const last = entry_at(store.index);
  const std::optional<LastRequest>& request = store.last_request;
  const storage::WalEntry* const requested = request && request->index <= store.index ? entry_at(request->index) : nullptr;
  const RequestInLog proof = requested != nullptr ? compare_with_entry(*request, *requested) : RequestInLog::kNoProof;
  if ((last != nullptr && last->term != store.term) || tail.state->term < store.term || proof == RequestInLog::kOther) {
    return not_repairable("the store has applied other entries than the log has");
  }
  return {};
}

struct EarlyEnd {
  Index last;     // of the log
  Index reached;  // by the member, as its other files show
};

class LogRepair {
 public:
  LogRepair(const cluster::Config& config, io::Disk& disk, const Survey& found) : config_(config), disk_(disk), found_(found) {}

  Status examine(const WaitForLock& wait) {
    if (!found_.store.error.ok() && !storage::is_damage(found_.store.error)) return found_.store.error;
    if (!found_.marks.error.ok()) return found_.marks.error;
    if (found_.marks.store.divergence) return not_repairable("there is no sound store");
    if (found_.store.has_folder) {
      Result<std::unique_ptr<io::File>> lock = open_locked(disk_, config_.paths().store_lock(), io::OpenMode::kCreate, wait);
      if (!lock.ok()) return lock.status();
      lock_ = std::move(*lock);
    }
    if (found_.store.kind == FoundStore::Kind::kDatabase) return examine_database_file();
    const Status from_store = examine_store();
    // What a sound store refuses, an earlier file must not allow.
    const bool has_sound_store = found_.store.kind == FoundStore::Kind::kOurs && found_.store.error.ok() && !is_store_damaged_;
    if (has_sound_store || storage::may_pass(from_store)) return from_store;
    const Status from_file = examine_database_file();
    return from_file.ok() || storage::may_pass(from_file) ? from_file : from_store;
  }

  Status restart_log() {
    Status done = io::make_dirs(disk_, config_.snap_dir());
    if (done.ok()) done = storage::SnapDir(disk_, config_.snap_dir()).save(snapshot_);
    if (!done.ok()) return done;
    storage::HardState state = tail_.state.value_or(storage::HardState());
    state.commit = std::max(state.commit, snapshot_.index);
    const std::vector<storage::WalEntry> entries(tail_.entries.begin(), tail_.entries.end());
    const std::unique_ptr<storage::Wal> log =
        storage::Wal::after(disk_, wal_dir_, identity_.SerializeAsString(), tail_.end, wal_options(config_));
    storage::WalBatch batch;
    log->encode_restart(entries, {snapshot_.index, snapshot_.term, snapshot_.conf_state}, state, &batch);
    if (done = log->write(batch); done.ok()) set_old_segments_aside(disk_, wal_dir_);
    if (!done.ok() || !uses_file_) return done;
    // The next start then imports the file. The store would contradict the new log.
    const Result<std::string> aside = replace_store(config_, disk_, OldStore::kDamaged, NewStore::kNone);
    if (aside.ok()) prune_set_aside(disk_, config_.paths().store());
    return aside.status();
  }

  NodeId self() const { return NodeId(identity_.nodeid()); }
  Index applied() const { return snapshot_.index; }
  const char* source() const { return uses_file_ ? kExportSource : kOwnStoreSource; }
  Index last_kept() const { return tail_.last(); }
  const std::optional<EarlyEnd>& early_end() const { return early_end_; }

 private:
  // The log is about to be given up as a second copy, so all of the store must be readable.
  Status examine_store() {
    if (!found_.store.error.ok()) return found_.store.error;
    if (found_.store.kind != FoundStore::Kind::kOurs) return not_repairable("there is no sound store");
    io::OverlayDisk unchanged(disk_);
    const auto engine = storage::LevelDbEngine::open(unchanged, found_.store.path, store_options(config_));
    const Result<StoreHead> head = engine.ok() ? read_store_head(**engine) : engine.status();
    const Status read = head.ok() ? check_all_rows(**engine) : head.status();
    is_store_damaged_ = storage::is_damage(read);
    if (!read.ok()) return read;
    if (head->index != found_.store.head.index) return not_repairable("another process has used the store since the survey");
    const Index reached = std::max(index_behind_damage(disk_, found_.store.path), exported_index(disk_, config_.member_dir()));
    const Status evident = read_log(*head, reached);
    return evident.ok() ? describe_snapshot(**engine, *head) : evident;
  }

  Status examine_database_file() {
    uses_file_ = true;
    const std::string path = config_.paths().database();
    const Result<bool> is_sealed =
        found_.store.database == DatabaseRole::kExport ? storage::bolt::is_sealed(disk_, path) : false;
    if (!is_sealed.ok()) return is_sealed.status();
    if (!*is_sealed) return not_repairable("there is no sound store");  // Go etcd has no checksums.
    const auto file = storage::bolt::DatabaseEngine::open(disk_, path);
    const Result<StoreHead> head = file.ok() ? read_store_head(**file) : file.status();
    if (!head.ok()) return head.status();
    const Index reached = std::max(index_in_remains(disk_, config_.member_dir()), found_.store.head.index);
    if (Status evident = read_log(*head, reached); !evident.ok()) return evident;
    return describe_snapshot(**file, *head);
  }

  // `reached`: the last entry of which any file knows.
  Status read_log(const StoreHead& head, Index reached) {
    early_end_.reset();
    if (head.is_installing || head.index == Index(0) || head.term == base::Term(0))
      return not_repairable("there is no sound store");
    const Index requested = head.last_request ? std::min(head.last_request->index, head.index) : head.index;
    const uint64_t extra_bytes = std::min(storage::wal::kTailExtraBytes, cluster::plan_memory(config_).log_kept);
    Result<Tail> tail = storage::wal::read_tail(disk_, wal_dir_, head.index, requested, wal_options(config_), extra_bytes);
    if (!tail.ok()) return tail.status();
    tail_ = std::move(*tail);
    const Status continues = check_evidence(tail_, head);
    const Status reaches = check_log_reaches(reached, continues.ok() ? tail_.last() : head.index, wal_dir_);
    if (continues.ok() && reaches.ok()) return {};
    const Status refusal = continues.ok() ? reaches : continues;
    // Without the probe, Go etcd has written the end of this log, and the store may be left from before that.
    const Result<bool> has_stopped = MemberDatabase(disk_, config_.member_dir()).is_final();
    const Result<storage::Wal::Read> read = storage::Wal::read_newest(disk_, wal_dir_, wal_options(config_));
    if (!has_stopped.ok() || !read.ok() || read->contents.is_shortened) return refusal;
    const storage::WalContents& log = read->contents;
    const bool may_be_torn_copy = uses_file_ && !*has_stopped && log.cut_bytes == 0;
    if (!reaches.ok() && !may_be_torn_copy) return reaches;
    const Index last = log.start.index + log.entries.size();
    if (!continues.ok()) {
      if (last >= head.index || (log.entries.empty() ? log.start.term : log.entries.back().term) > head.term) return refusal;
      // Each start raises the term. A log and a snap directory from an earlier run than the store were put back on purpose.
      const Result<StoreHead> file = MemberDatabase(disk_, config_.member_dir()).head();
      if (log.state.term < head.term && (!file.ok() || file->term < head.term)) return refusal;
      const storage::HardState state = log.state.term < head.term ? storage::HardState{head.term} : log.state;
      tail_ = {
          .metadata = log.metadata, .state = state, .before = head.index, .end = {read->segments.back().sequence, read->crc}};
    }
    early_end_ = EarlyEnd{last, std::max(reached, head.index)};
    return {};
  }

  bool is_only_voter(const cluster::Membership& membership, Index applied) const {
    const auto may_add_voter = [applied](const storage::WalEntry& entry) {
      return entry.index > applied && entry.type == storage::kEntryConfChange;
    };
    if (membership.conf_state().voters != std::vector{self()} || std::ranges::any_of(tail_.entries, may_add_voter))
      return false;
    if (early_end_.value().reached == applied) return true;
    // The torn store is later, and the cluster may have grown meanwhile.
    const auto remains = storage::SalvageEngine::open(disk_, config_.paths().store());
    if (!remains.ok()) return false;
    storage::Backend rows(**remains);
    cluster::Membership later(rows, self(), identity_.clusterid(), 0);
    const auto is_other_voter = [this](const auto& member) { return member.first != self() && !member.second.is_learner; };
    return later.recover().ok() && std::ranges::none_of(later.members(), is_other_voter);
  }

  Status describe_snapshot(storage::Engine& engine, const StoreHead& head) {
    storage::Backend rows(engine);
    if (!identity_.ParseFromString(tail_.metadata) || identity_.nodeid() == 0) {
      Result<etcdserverpb::Metadata> identity = identity_without_log(config_, found_.marks, rows);
      if (!identity.ok()) return identity.status();
      identity_ = std::move(*identity);
    }
    cluster::Membership membership(rows, self(), identity_.clusterid(), 0);
    if (Status read = membership.recover(); !read.ok()) return read;
    if (membership.find(self()) == nullptr) return not_repairable("the store does not list this member");
    if ((early_end_ || uses_file_) && is_foreign_export(disk_, config_)) {
      return not_repairable("the store and member/snap/db are of different histories");
    }
    if (early_end_ && !is_only_voter(membership, head.index)) {
      return not_repairable("the log ends before the store, and other voters may count on an entry or a vote that is lost");
    }
    snapshot_ = {head.index, head.term, membership.conf_state(), cluster::v2_store_json(membership)};
    return {};
  }

  const cluster::Config& config_;
  io::Disk& disk_;
  const Survey& found_;
  const std::string wal_dir_ = config_.effective_wal_dir();
  std::unique_ptr<io::File> lock_;  // of the store
  bool is_store_damaged_ = false, uses_file_ = false;
  Tail tail_;
  std::optional<EarlyEnd> early_end_;
  etcdserverpb::Metadata identity_;
  storage::SnapFile snapshot_;
};

}  // namespace

Status repair_log(const cluster::Config& config, io::Disk& disk, const base::Clock& clock, const Survey& found,
                  const WaitForLock& wait, bool read_errors_have_lasted) {
  const base::Instant began = clock.now();
  ReadErrorDisk watched(disk, read_errors_have_lasted);
  LogRepair repair(config, watched, found);
  Status done = repair.examine(wait);
  // A check that could not read a file has missed its evidence, such as another history or a later entry.
  if (const Status failed = watched.first_error(); !failed.ok() && !read_errors_have_lasted) {
    return {Code::kUnavailable, std::string(failed.text()), failed.cause()};
  }
  if (done.ok()) done = repair.restart_log();
  if (!done.ok()) return done;
  const base::Duration took = clock.now() - began;
  const std::optional<EarlyEnd>& early = repair.early_end();
  const std::string cause = early ? std::format("the log ended at entry {}, but the member had applied entry {}",
                                                early->last.value(), early->reached.value())
                                  : cause_of(found.log.error);
  PastRepairs past = found.marks.repairs;
  past.add({clock.unix_ns() / 1'000'000, took / std::chrono::milliseconds(1), cause, repair.source()});
  if (const Status saved = save_past_repairs(disk, config.member_dir(), past); !saved.ok()) {
    base::log::warn("cannot record the repair", {{"error", saved}});
  }
  if (early) {
    base::log::warn(
        "the log ends before the member's data, as in a copy of a running member; any later write is lost",
        {{"last-index", early->last.value()},
         {"reached-index", early->reached.value()},
         {"kept-index", repair.last_kept().value()},
         {"advice", "if an earlier copy was put back on purpose, move the whole directory away, and put it back again"},
         base::log::shown()});
  }
  base::log::warn("repaired the log", {{"local-member-id", base::hex(repair.self().value())},
                                       {"cause", cause},
                                       {"source", repair.source()},
                                       {"applied-index", repair.applied().value()},
                                       base::log::Field::duration("took", took.count()),
                                       base::log::shown()});
  return {};
}

void set_old_segments_aside(io::Disk& disk, const std::string& wal_dir) {
  const std::string folder = io::join(wal_dir, storage::kWalDamagedName);
  const Result<std::vector<storage::wal::SegmentName>> names = storage::Wal::segments(disk, wal_dir);
  Status done = names.ok() ? io::make_dirs(disk, folder) : names.status();
  for (size_t i = 0; done.ok() && i + 1 < names->size(); ++i) {
    const std::string name = storage::wal::segment_name((*names)[i]);
    done = disk.rename(io::join(wal_dir, name), io::join(folder, name));
    if (done.code() == Code::kNotFound) done = {};  // purged meanwhile
  }
  if (done.ok()) done = disk.sync_dir(folder);
  if (done.ok()) done = set_aside(disk, folder).status();
  if (!done.ok()) return base::log::warn("cannot set the damaged log aside", {{"error", done}});
  prune_set_aside(disk, folder);
}

}  // namespace datadir
