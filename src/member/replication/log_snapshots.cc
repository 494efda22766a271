#include "member/replication/log_snapshots.h"

#include <algorithm>
#include <string>

#include "base/bytes.h"
#include "base/log.h"
#include "base/verify.h"
#include "cluster/v2_store_json.h"
#include "datadir/takeover/downgrade_guard.h"
#include "member/replication/timed_snap_save.h"
#include "peer/transport.h"
#include "raft/raft.h"

namespace member {
namespace {

using base::Index;
using base::Status;
using base::Term;

// etcd purges old snapshot files at this interval.
constexpr auto kSnapshotPurgeDelay = std::chrono::seconds(30);

// Lowers `last` to the last entry that no connected follower needs. A follower that lags a little would otherwise get a whole
// snapshot, and its clients would never learn the results of the requests in it.
Index last_unneeded(const raft::Raft& raft, const peer::Transport& peers, const raft::MemoryLog& log, Index last) {
  for (const auto& [id, progress] : raft.group().progress()) {
    const bool gets_entries = progress.state != raft::ProgressState::kSnapshot && progress.match + 1 >= log.first_index();
    if (id != raft.id() && gets_entries && peers.reaches(id)) last = std::min(last, progress.match);
  }
  return last;
}

}  // namespace

LogSnapshots::LogSnapshots(Parts parts, Index index)
    : parts_(std::move(parts)), dir_(parts_.environment.files, parts_.config.snap_dir()), index_(index) {}

bool LogSnapshots::is_due(Index index) const {
  if (index <= index_) return false;
  return index - index_ > parts_.config.snapshot_count || (forced_ > index_ && index >= forced_) || is_full();
}

void LogSnapshots::take_if_due() {
  if (is_saving_ || parts_.installing()) return;
  const bool due_by_size = durable_ > index_ && bytes_applied_ > limits_.snapshot_after_bytes;
  if (!is_due(durable_) && !due_by_size) return;
  bytes_applied_ = 0;
  save(make_snap_file());
}

std::shared_ptr<storage::SnapFile> LogSnapshots::make_snap_file() const {
  base::log::info("triggering snapshot", {{"local-member-id", base::hex(parts_.raft_state.id().value())},
                                          {"local-member-applied-index", durable_.value()},
                                          {"local-member-snapshot-index", index_.value()},
                                          {"local-member-snapshot-count", parts_.config.snapshot_count},
                                          {"snapshot-forced", forced_ > index_}});
  auto snap = std::make_shared<storage::SnapFile>();
  snap->index = durable_;
  snap->term = durable_term_;
  snap->conf_state = parts_.conf_state;
  snap->data = cluster::v2_store_json(parts_.membership);
  return snap;
}

void LogSnapshots::save(std::shared_ptr<storage::SnapFile> snap) {
  datadir::guard_before_snapshot(parts_.environment.files, parts_.config, parts_.membership);
  is_saving_ = true;
  auto saved = std::make_shared<Status>();
  auto timed = std::make_shared<TimedSnapSave>();
  parts_.environment.helper.submit(
      [this, snap, saved, timed] { *saved = timed->save(dir_, *snap, parts_.environment.loop.clock()); },
      [this, snap, saved, timed] {
        is_saving_ = false;
        if (!saved->ok()) base::fatal("cannot save a snapshot of the raft log: " + saved->to_string());
        timed->record(parts_.environment.metrics);
        purge_later();
        // A newer snapshot has been received, and perhaps not saved yet. The entries after it do not
        // continue from this one.
        const bool overtaken = parts_.raft_state.log().pending_snapshot() != nullptr;
        if (snap->index < index_ || parts_.installing() || overtaken) return;
        index_ = snap->index;
        if (parts_.log.first_index() <= snap->index + 1 && snap->index <= parts_.log.last_index()) {
          (void)parts_.log.create_snapshot(snap->index, &snap->conf_state, "");
        }
        base::log::info("saved snapshot to disk", {{"snapshot-index", snap->index.value()}});
        compact_log(snap->index);
        parts_.on_snapshot_taken({snap->index, snap->term, snap->conf_state});
      });
}

void LogSnapshots::purge_later() {
  parts_.environment.loop.after(kSnapshotPurgeDelay, [this] {
    if (parts_.config.max_snapshots == 0) return;
    const auto purge = [this] {
      const Status purged = dir_.purge(parts_.config.max_snapshots).status();
      if (!purged.ok()) base::log::warn("failed to remove old snapshot files", {{"error", purged}});
    };
    parts_.environment.helper.submit(purge, [] {});
  });
}

// Before Raft campaigns it searches the entries after its own applied index for membership changes. That index moves
// one batch at a time, so it may lag behind what the engine holds durably:
//
//   first_index ..... Raft's applied ..... durable_ ..... the driver's applied ..... committed
//   |  may be dropped  |                   must stay                                 |
void LogSnapshots::compact_log(Index snapshot_index) {
  snapshot_index = std::min(snapshot_index, parts_.raft_state.log().applied());
  const bool alone = parts_.membership.members().size() <= 1;
  const uint64_t keep = alone ? std::min(kSingleMemberEntriesKept, parts_.config.snapshot_catchup_entries)
                              : parts_.config.snapshot_catchup_entries;
  Index to = snapshot_index.value() > keep ? Index(snapshot_index.value() - keep) : Index(0);
  if (parts_.environment.peers != nullptr && !alone) {
    const bool leads = parts_.raft_state.role() == raft::Role::kLeader;
    if (leads) to = last_unneeded(parts_.raft_state, *parts_.environment.peers, parts_.log, to);
    if (!leads && memory_bytes_of(parts_.log) <= limits_.follower_kept_bytes) to = Index(0);
  }
  drop_entries(to, snapshot_index);
}

// Drops a limited number per turn, because freeing ten thousand entries takes many milliseconds.
void LogSnapshots::drop_entries(Index to, Index snapshot_index) {
  if (to < parts_.log.first_index() && memory_bytes_of(parts_.log) > limits_.kept_bytes_max &&
      parts_.log.first_index() <= snapshot_index) {
    to = parts_.log.first_index() + (snapshot_index - parts_.log.first_index() + 1) / 2;
  }
  if (to < parts_.log.first_index()) return base::log::info("compacted Raft logs", {{"compact-index", to.value()}});
  const Index last = std::min(to, parts_.log.first_index() + (kEntriesDroppedPerTurn - 1));
  parts_.before_dropping(last);
  (void)parts_.log.compact(last);
  parts_.environment.loop.post([this, to, snapshot_index] { drop_entries(to, snapshot_index); });
}

}  // namespace member
