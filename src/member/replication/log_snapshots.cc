#include "member/replication/log_snapshots.h"

#include <algorithm>
#include <string>

#include "base/log.h"
#include "cluster/v2_store_json.h"
#include "datadir/takeover/downgrade_guard.h"
#include "member/node.h"
#include "member/replication/raft_driver.h"
#include "peer/transport.h"
#include "raft/raft.h"

namespace member {
namespace {

using base::Index;
using base::Status;
using base::Term;

// The log that a follower keeps whatever --snapshot-catchup-entries says: it may lead next, and find others behind.
constexpr size_t kLogBytesKeptByFollower = 4u << 20;
// Old snapshot files stay for a while, as in etcd, which looks for them at this interval.
constexpr auto kSnapshotPurgeDelay = std::chrono::seconds(30);

// A member that lags a little would be sent a whole database, and its clients would wait in vain for answers that are in it. So
// a leader keeps what those that it reaches have yet to get. The last entry that nobody needs.
Index last_unneeded(const raft::Raft& raft, const peer::Transport& peers, const raft::MemoryLog& log, Index last) {
  for (const auto& [id, progress] : raft.group().progress()) {
    const bool gets_entries = progress.state != raft::ProgressState::kSnapshot && progress.match + 1 >= log.first_index();
    if (id != raft.id() && gets_entries && peers.reaches(id)) last = std::min(last, progress.match);
  }
  return last;
}

}  // namespace

LogSnapshots::LogSnapshots(Node& node, RaftDriver& driver, const raft::Raft& raft, raft::MemoryLog& log, storage::SnapDir& dir,
                           const Environment& environment, Index index)
    : node_(node), driver_(driver), raft_(raft), log_(log), dir_(dir), environment_(environment), index_(index) {}

bool LogSnapshots::is_due(Index index) const {
  if (index <= index_) return false;
  return index - index_ > node_.config().snapshot_count || (forced_ > index_ && index >= forced_);
}

void LogSnapshots::look() {
  if (is_saving_ || node_.installing()) return;
  const bool big = durable_ > index_ && bytes_applied_ > kSnapshotAfterBytes;
  const bool forced = forced_ > index_ && durable_ >= forced_;
  const bool must = forced || log_.size_bytes() > kLogBytesHeldMax;
  if (held_ != nullptr && (must || held_->index <= index_)) held_.reset();
  if (held_ == nullptr) {
    if (!is_due(durable_) && !big) return;
    bytes_applied_ = 0;
    held_ = make();
  }
  // A start anew finds only entries behind the last snapshot.
  if (held_->index <= read_to_ || must) save(std::exchange(held_, nullptr));
}

std::shared_ptr<storage::SnapFile> LogSnapshots::make() const {
  base::log::info("triggering snapshot", {{"local-member-id", base::hex(node_.id().value())},
                                          {"local-member-applied-index", durable_.value()},
                                          {"local-member-snapshot-index", index_.value()},
                                          {"local-member-snapshot-count", node_.config().snapshot_count},
                                          {"snapshot-forced", forced_ > index_}});
  auto snap = std::make_shared<storage::SnapFile>();
  snap->index = durable_;
  snap->term = durable_term_;
  snap->conf_state = driver_.conf_state();
  snap->data = cluster::v2_store_json(node_.membership());
  return snap;
}

void LogSnapshots::save(std::shared_ptr<storage::SnapFile> snap) {
  datadir::guard_before_snapshot(environment_.files, node_.config(), node_.membership());
  is_saving_ = true;
  auto saved = std::make_shared<Status>();
  environment_.helper.submit(
      [this, snap, saved] { *saved = dir_.save(*snap); },
      [this, snap, saved] {
        is_saving_ = false;
        if (!saved->ok()) base::fatal("cannot save a snapshot of the raft log: " + saved->to_string());
        purge_later();
        // A newer one came from another member, if only on its way into the log; what follows it does not begin at ours.
        const bool overtaken = raft_.log().pending_snapshot() != nullptr;
        if (snap->index < index_ || node_.installing() || overtaken) return;
        index_ = snap->index;
        record_ = std::make_unique<storage::WalSnapshot>(storage::WalSnapshot{snap->index, snap->term, snap->conf_state});
        if (log_.first_index() <= snap->index + 1 && snap->index <= log_.last_index()) {
          (void)log_.create_snapshot(snap->index, &snap->conf_state, "");
        }
        base::log::info("saved snapshot to disk", {{"snapshot-index", snap->index.value()}});
        compact_log(snap->index);
        driver_.wake();
      });
}

void LogSnapshots::purge_later() {
  environment_.loop.after(kSnapshotPurgeDelay, [this] {
    if (node_.config().max_snapshots == 0) return;
    const auto purge = [this] {
      const Status purged = dir_.purge(node_.config().max_snapshots).status();
      if (!purged.ok()) base::log::warn("failed to remove old snapshot files", {{"error", purged}});
    };
    environment_.helper.submit(purge, [] {});
  });
}

void LogSnapshots::end_sending(bool sent) {
  if (in_flight_ > 0) --in_flight_;
  if (sent) hold_log_until_ = environment_.loop.clock().now() + kLogHeldAfterSnapshot;
}

bool LogSnapshots::holds_log() const { return in_flight_ > 0 || environment_.loop.clock().now() < hold_log_until_; }

// Before Raft campaigns it searches the entries behind its own applied index for changes of the membership. That index moves
// one batch at a time, so it may be behind what the engine holds durably:
//
//   first_index ..... Raft's applied ..... durable_ ..... the driver's applied ..... committed
//   |  may be dropped  |                   must stay                                 |
void LogSnapshots::compact_log(Index snapshot_index) {
  if (holds_log() && log_.size_bytes() <= kLogBytesHeldMax) return;
  snapshot_index = std::min(snapshot_index, raft_.log().applied());
  if (log_.size_bytes() <= kLogBytesHeldMax) snapshot_index = std::min(snapshot_index, read_to_);
  const bool alone = node_.membership().members().size() <= 1;
  const uint64_t keep =
      alone ? std::min(kLogEntriesKeptAlone, node_.config().snapshot_catchup_entries) : node_.config().snapshot_catchup_entries;
  Index to = snapshot_index.value() > keep ? Index(snapshot_index.value() - keep) : Index(0);
  if (environment_.peers != nullptr && !alone) {
    const bool leads = raft_.role() == raft::Role::kLeader;
    if (leads) to = last_unneeded(raft_, *environment_.peers, log_, to);
    if (!leads && log_.size_bytes() <= kLogBytesKeptByFollower) to = Index(0);
  }
  drop_entries(to, snapshot_index);
}

// Some in each turn of the loop: to free ten thousand takes many milliseconds.
void LogSnapshots::drop_entries(Index to, Index snapshot_index) {
  if (to < log_.first_index() && log_.size_bytes() > kLogBytesKeptMax && log_.first_index() < snapshot_index) {
    to = log_.first_index() + (snapshot_index - log_.first_index() + 1) / 2;
  }
  if (to < log_.first_index()) return base::log::info("compacted Raft logs", {{"compact-index", to.value()}});
  (void)log_.compact(std::min(to, log_.first_index() + (kEntriesDroppedPerTurn - 1)));
  environment_.loop.post([this, to, snapshot_index] { drop_entries(to, snapshot_index); });
}

}  // namespace member
