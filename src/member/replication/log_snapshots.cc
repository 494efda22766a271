#include "member/replication/log_snapshots.h"

#include <algorithm>
#include <string>

#include "base/bytes.h"
#include "base/log.h"
#include "base/verify.h"
#include "cluster/v2_store_json.h"
#include "member/replication/timed_snap_save.h"
#include "peer/transport.h"

namespace member {
namespace {

using base::Index;
using base::Status;
using base::Term;

// etcd purges old snapshot files at this interval.
constexpr auto kSnapshotPurgeDelay = std::chrono::seconds(30);
constexpr auto kSnapshotRetryPause = std::chrono::seconds(1);

// Lowers `last` to the last entry that no connected follower needs. A follower that lags a little would otherwise get a whole
// snapshot, and its clients would never learn the results of the requests in it.
Index last_unneeded(const raft::Raft& raft, const peer::Transport& peers, Index last) {
  for (const raft::PeerStatus& peer : raft.peers()) {
    const bool gets_entries = peer.flow != raft::Flow::kSnapshot && peer.match + 1 >= raft.log().first_index();
    if (gets_entries && peers.reaches(peer.id)) last = std::min(last, peer.match);
  }
  return last;
}

}  // namespace

LogSnapshots::LogSnapshots(Parts parts, Index index)
    : parts_(std::move(parts)), dir_(parts_.environment.files, parts_.config.snap_dir()), index_(index) {}

// What is durable now may be a pause of member/snap/db old, and a snapshot of that would leave these entries in memory. A
// pending index stays, because it could otherwise keep ahead of a slow disk for ever.
void LogSnapshots::on_applied(Index index, size_t bytes) {
  bytes_applied_ += bytes;
  if (bytes_applied_ <= limits_.snapshot_after_bytes || due_by_size_ > index_) return;
  due_by_size_ = index;
  bytes_applied_ = 0;
}

// Without space for a snapshot, the rest of the WAL's segment is needed for the alarm and for deletes.
bool LogSnapshots::is_backlogged() const {
  return (parts_.raft.committed() > index_ && is_full()) || (parts_.wal.is_full() && !lacks_space_);
}

bool LogSnapshots::is_due(Index index) const {
  if (index <= index_) return false;
  const auto reaches = [this, index](Index target) { return target > index_ && index >= target; };
  return index - index_ > parts_.config.snapshot_count || reaches(forced_) || reaches(due_by_size_) || is_full() ||
         parts_.wal.awaits_snapshot();
}

void LogSnapshots::take_if_due() {
  if (is_saving_ || parts_.raft.pending_snapshot() != nullptr || !is_due(durable_)) return;
  if (due_by_size_ <= index_) bytes_applied_ = 0;
  save(make_snap_file());
}

std::shared_ptr<storage::SnapFile> LogSnapshots::make_snap_file() const {
  base::log::info("triggering snapshot", {{"local-member-id", base::hex(parts_.raft.id().value())},
                                          {"local-member-applied-index", durable_.value()},
                                          {"local-member-snapshot-index", index_.value()},
                                          {"local-member-snapshot-count", parts_.config.snapshot_count},
                                          {"snapshot-forced", forced_ > index_}});
  auto snap = std::make_shared<storage::SnapFile>();
  snap->index = durable_;
  snap->term = durable_term_;
  snap->conf_state = parts_.raft.members();
  snap->data = cluster::v2_store_json(parts_.membership);
  return snap;
}

void LogSnapshots::save(std::shared_ptr<storage::SnapFile> snap) {
  is_saving_ = true;
  auto saved = std::make_shared<Status>();
  auto timed = std::make_shared<TimedSnapSave>();
  parts_.environment.helper.submit(
      [this, snap, saved, timed] { *saved = timed->save(dir_, *snap, parts_.environment.loop.clock()); },
      [this, snap, saved, timed] {
        lacks_space_ = saved->code() == base::Code::kResourceExhausted;
        if (lacks_space_ && !is_full()) return retry_later(snap->index, *saved);
        is_saving_ = false;
        if (!saved->ok()) base::fatal("cannot save a snapshot of the raft log: " + saved->to_string());
        timed->record(parts_.environment.metrics);
        purge_later();
        // A newer snapshot has been received, and perhaps not saved yet. The entries after it do not
        // continue from this one.
        if (snap->index < index_ || parts_.raft.pending_snapshot() != nullptr) return;
        index_ = snap->index;
        base::log::info("saved snapshot to disk", {{"snapshot-index", snap->index.value()}});
        compact_log(snap->index);
        parts_.on_snapshot_taken({snap->index, snap->term, snap->conf_state});
      });
}

// Nothing depends on the file until the log in memory is full. A leader that stayed then would block all writes.
void LogSnapshots::retry_later(Index index, const Status& error) {
  base::log::warn("cannot save a snapshot of the raft log; trying again", {{"error", error}});
  force(index);
  parts_.environment.loop.after(kSnapshotRetryPause, [this] {
    is_saving_ = false;
    take_if_due();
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

void LogSnapshots::compact_log(Index snapshot_index) {
  snapshot_index = std::min(snapshot_index, parts_.raft.applied());  // The replay of a backup applies entries without Raft.
  const bool alone = parts_.membership.members().size() <= 1;
  const uint64_t keep = alone ? std::min(kSingleMemberEntriesKept, parts_.config.snapshot_catchup_entries)
                              : parts_.config.snapshot_catchup_entries;
  Index to = snapshot_index.value() > keep ? Index(snapshot_index.value() - keep) : Index(0);
  if (parts_.environment.peers != nullptr && !alone) {
    const bool leads = parts_.raft.role() == raft::Role::kLeader;
    if (leads) to = last_unneeded(parts_.raft, *parts_.environment.peers, to);
    if (!leads && memory_bytes_of(log_) <= limits_.follower_kept_bytes) to = Index(0);
  }
  drop_entries(to, snapshot_index);
}

// Drops a limited number per turn, because freeing ten thousand entries takes many milliseconds.
void LogSnapshots::drop_entries(Index to, Index snapshot_index) {
  if (to < log_.first_index() && memory_bytes_of(log_) > limits_.kept_bytes_max && log_.first_index() <= snapshot_index) {
    to = log_.first_index() + (snapshot_index - log_.first_index() + 1) / 2;
  }
  if (to < log_.first_index()) return base::log::info("compacted Raft logs", {{"compact-index", to.value()}});
  const Index last = std::min(to, log_.first_index() + (kEntriesDroppedPerTurn - 1));
  parts_.before_dropping(last);
  parts_.raft.compact(last);
  parts_.environment.loop.post([this, to, snapshot_index] { drop_entries(to, snapshot_index); });
}

}  // namespace member
