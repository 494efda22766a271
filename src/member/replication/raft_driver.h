// Connects the pure Raft state machine to the WAL, the store and the other members. It never blocks: while the disk syncs one
// batch, the next one collects, reads proceed and committed entries are applied (thesis 10.2.1).
// Owner: core loop.
//
//   turn():  Raft --> peer::Transport, OutgoingSnapshots   messages
//                 --> WalWriter                            entries, term and vote
//                 --> ApplyLoop --> Parts::apply           committed entries
//
// Backpressure: entries stay in memory until a snapshot covers them. While the log is full of entries that wait for the store
// or for that snapshot, writes, forwarded proposals and the leader's appends wait too.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_set>
#include <vector>

#include "base/failpoint/failpoint.h"
#include "cluster/config.h"
#include "cluster/membership.h"
#include "cluster/memory_plan.h"
#include "datadir/data_dir.h"
#include "member/consensus.h"
#include "member/environment.h"
#include "member/replication/apply_loop.h"
#include "member/replication/commit_stall.h"
#include "member/replication/elections.h"
#include "member/replication/held_proposals.h"
#include "member/replication/log_snapshots.h"
#include "member/replication/outgoing_snapshots.h"
#include "member/replication/peer_messages.h"
#include "member/replication/peer_roster.h"
#include "member/replication/promise_waits.h"
#include "member/replication/proposal_batch.h"
#include "member/replication/wal_catch_up.h"
#include "member/replication/wal_writer.h"
#include "peer/transport.h"
#include "raft/raft.h"

namespace member {

// How long an out-of-order append waits for its predecessors. Leaders of etcd 3.7.0 to 3.7.2 send the last one first, and a
// rejection would make them send all of them again.
inline constexpr auto kEarlyAppendWait = std::chrono::milliseconds(20);

class RaftDriver final : public peer::Events {
 public:
  // The state machine that Raft replicates, and the rest of the member.
  struct Parts {
    const cluster::Config& config;
    const Environment& environment;
    const cluster::Membership& membership;
    const Consensus& consensus;  // only for stopping() and request_timeout()

    // --- entries
    // Rewrites a forwarded proposal in the canonical encoding. False: it has none and must be dropped.
    std::function<bool(raft::Entry& entry)> canonicalize;
    // May pause through base::Fiber::worked().
    std::function<void(const raft::Entry& entry)> apply;
    // Applies the change to the membership. Returns the change for Raft; node 0 if it was rejected.
    std::function<raft::ConfChange(const raft::Entry& entry)> apply_conf_change;
    std::function<void(const raft::ConfState& state)> save_conf_state;
    // Whether a change that was queued while others were applied is still allowed.
    std::function<bool(const raft::ConfChange& change)> allows_change = [](const raft::ConfChange&) { return true; };
    // Who should lead once this member is removed; kNoNode: there is nobody.
    std::function<base::NodeId()> successor = [] { return base::kNoNode; };
    // Backpressure: the store must commit before the next entry starts, or before a partly applied one continues.
    std::function<bool()> store_is_full;
    std::function<bool()> must_pause_entry;
    std::function<uint64_t()> store_bytes;

    // --- snapshots
    // The store as of the last applied entry.
    std::function<base::Result<std::unique_ptr<peer::SnapshotBody>>()> open_snapshot;
    // Replaces the store by the database at `path`, then runs `done`.
    std::function<void(const raft::Snapshot& snapshot, std::string path, std::function<void()> done)> install_snapshot;

    // --- events
    std::function<void(base::NodeId from, base::NodeId to)> on_leader_change;
    std::function<void(std::string_view context, base::Index index)> on_read_state;
    // saved() has changed.
    std::function<void()> on_saved;
    std::function<void()> on_removed;
    // A read of the WAL has failed, perhaps only because the file changed meanwhile.
    std::function<void()> on_wal_unreadable = [] {};
    std::function<void()> after_turn;
    // False: the message is dropped.
    std::function<bool(const raft::Message&)> accepts_message = [](const raft::Message&) { return true; };

    // --- as in peer::Events
    std::function<std::string()> lineage = [] { return std::string(); };
    std::function<bool(base::NodeId from, std::string_view lineage)> admits_lineage = [](auto, auto) { return true; };
    std::function<void(base::NodeId from)> on_stream_opened = [](auto) {};
  };

  explicit RaftDriver(Parts parts);
  ~RaftDriver() override;
  RaftDriver(const RaftDriver&) = delete;
  RaftDriver& operator=(const RaftDriver&) = delete;

  // Takes over the WAL of `data` and starts Raft. `applied`, its term and `conf_state` are those of the store. Must come first.
  base::Status start(datadir::DataDir& data, base::Index applied, base::Term applied_term, const raft::ConfState& conf_state);
  // Connects to the other members.
  void start_peers();
  void tick();
  // A sleeping failpoint stops the whole Raft loop.
  bool paused_by_failpoint() const { return before_save_.closed() || wal_->paused_by_failpoint(); }
  // Starts an election at once if this member is the only voter and not yet the leader.
  void campaign_if_alone();
  // Schedules a turn. Several calls before it runs give one turn.
  void wake();

  // --- proposals and reads ---
  // kUnavailable without a leader, or without a connection to it.
  base::Status propose(std::shared_ptr<const std::string> data);
  // The same, but in a batch, and queued until a leader can take it for as long as `awaited` returns true. `id`: of the request
  // in `data`.
  void propose_or_hold(uint64_t id, std::shared_ptr<const std::string> data, std::function<bool()> awaited);
  void propose_or_hold(const raft::ConfChange& change, std::function<bool()> awaited);
  void release_proposals();
  std::unordered_set<uint64_t> held_requests() const;
  void drop_expired_proposals();
  void request_read_index(std::string context);

  // --- leadership ---
  // On a follower, this asks the leader for the transfer. A leader gives up after an election timeout and `extra_ticks`.
  void transfer_leader(base::NodeId to, uint64_t extra_ticks = 0);
  // The leader sends nothing until every follower's election timer has fired. If the others are a connected quorum, they elect
  // one of them; otherwise their pre-votes fail and this member leads on. To Raft it is a pause, and it counts as a transfer.
  void fall_silent();
  bool is_silent() const { return silent_ticks_left_ > 0; }
  // Appends an entry without data, even to a full log. False: this member does not lead.
  bool append_empty_entry();
  // A follower that needs a snapshot cannot catch up as long as this member leads.
  bool is_store_unreadable() const { return outgoing_.is_store_unreadable(); }
  // A proposal would go into this member's log as the leader's. leader() may lag behind this by a turn.
  bool leads() const;
  // A leadership transfer is in progress, so another member may already be the leader.
  bool is_transferring() const;
  base::NodeId leader() const { return leader_; }
  bool is_leaderless() const { return elections_->is_leaderless(); }
  // There is a leader, and a connection to it.
  bool reaches_leader() const;

  // --- from the other members ---
  void on_messages(std::vector<raft::Message> messages) override;
  void on_unreachable(base::NodeId id) override;
  void on_snapshot_sent(base::NodeId id, bool sent) override;
  void on_gone(base::NodeId id) override;
  std::string lineage() const override { return parts_.lineage(); }
  bool admits_lineage(base::NodeId from, std::string_view text) override { return parts_.admits_lineage(from, text); }
  void on_stream_opened(base::NodeId id) override { parts_.on_stream_opened(id); }
  void on_self_removed() override;
  // Passes a snapshot message to Raft. Returns whether its database will be installed.
  base::Result<bool> step_snapshot(raft::Message message);

  // --- state ---
  const raft::Raft& raft() const { return *raft_; }
  // The leader has reached MemoryPlan::uncommitted and takes no proposals, because its disk or those of its followers stall.
  bool full() const;
  // False: writes should wait. That begins well before full().
  bool has_room() const;
  // An entry, or the vote of a campaign, is not saved yet.
  bool waits_for_wal() const;
  // Applying, or the log in memory, cannot go on until the store has committed.
  bool waits_for_store() const;
  base::Term term() const { return raft_->term(); }
  base::Index committed() const { return raft_->committed(); }
  base::Index applied() const { return apply_.applied(); }
  // As in Consensus.
  bool has_open_promise() const;
  void after_promise(std::move_only_function<void()> resume);
  // This member leads, but its entries have not reached a quorum for several election timeouts.
  bool cannot_commit() const { return commit_stall_.is_stalled(); }
  base::Term applied_term() const { return apply_.term(); }
  // An entry that takes several turns is partly applied.
  bool is_mid_entry() const { return apply_.mid_entry(); }
  // The last entry in the local WAL. applied() may be ahead of it, because a quorum can commit without this member.
  base::Index saved() const { return raft_->saved(); }
  // This member leads a group of one and has applied every acknowledged write, so a read needs no ReadIndex round.
  bool can_skip_read_index() const;
  const raft::ConfState& conf_state() const { return raft_->members(); }
  // This member is the only voter.
  bool alone() const { return conf_state().voters.size() == 1 && conf_state().voters[0] == membership_.self(); }
  // No committed entry waits to be applied and nothing waits to be written.
  bool idle() const { return batch_.proposals().empty() && apply_.empty() && wal_->idle(); }

  // --- log retention ---
  // The entries in memory.
  const raft::Log& log() const { return raft_->log(); }
  // Keeps the entries after `index` in the WAL for the backup, up to storage::wal_segments_held_max().
  void retain_wal_after(base::Index index) { catch_up_.retain_after(index); }
  void on_wal_unreadable() const { parts_.on_wal_unreadable(); }
  // The engine durably holds everything up to `index`, so a snapshot may be due.
  void on_durable(base::Index index, base::Term term);
  // Takes a snapshot as soon as `index` is durable. After a downgrade, the older etcd cannot replay that entry.
  void force_snapshot(base::Index index) { snapshots_->force(index); }
  // If that finds the disk short, old WAL segments are from then on released without waiting for a regular snapshot.
  void purge_wal() { wal_->purge(); }
  // For a damaged WAL: writes the log in memory to a new segment, and sets the older ones aside.
  void restart_wal(std::function<void()> done);
  uint64_t wal_segment_bytes_left() const;
  // A snapshot is due for what is applied, and waits for the engine's next commit.
  bool awaits_commit() const { return snapshots_->awaits_commit(apply_.index()); }

 private:
  // Called by the driver's own parts.
  void apply(const raft::Entry& entry);
  void on_snapshot_taken(storage::WalSnapshot record);
  void before_dropping_entries(base::Index last);
  void report_snapshot(base::NodeId to, base::Term term, base::Index delivered);
  void on_store_unreadable(const base::Status& error);
  void on_batch_saved();
  void on_snapshot_saved(const raft::Snapshot& snapshot);

  base::Status start_raft(datadir::DataDir& data, const raft::ConfState& conf_state);
  raft::Options raft_options();
  void check_for_stalled_commit();

  void turn();
  bool handle_output();  // whether Raft had anything to send, answer or save
  void observe_leader();
  void apply_some();
  PromiseWaits::Position promise_position() const;
  void run_promise_waits();
  void apply_conf_change(const raft::Entry& entry);
  void send_snapshot(raft::Message message);
  void finish_install(raft::EntryId snapshot);

  void propose_batch();
  bool propose_now(std::vector<raft::Entry> entries);
  void hold(ProposalBatch::Proposal proposal);
  bool accepts_proposals() const;
  bool accepts_conf_changes() const;
  HeldProposals::Held hold_forwarded(raft::Message message);
  void propose_or_hold_change(HeldProposals::Held held, const raft::ConfChange& change);
  bool is_backlogged() const { return snapshots_->is_backlogged(); }
  bool has_room_for_append() const { return !is_backlogged() && !wal_->is_behind(); }
  bool accepts_sender(const raft::Message& message) const;
  bool is_early_append(const raft::Message& message) const;
  void hold_early_append(raft::Message message);
  void expire_early_appends_later();
  void step_early_appends(base::Index last);
  void observe_heartbeat(base::NodeId to);

  const Parts parts_;
  const cluster::Config& config_ = parts_.config;
  const Environment& environment_ = parts_.environment;
  const cluster::Membership& membership_ = parts_.membership;
  const cluster::MemoryPlan memory_ = cluster::plan_memory(config_);
  WalCatchUp catch_up_;
  ApplyLoop apply_;
  OutgoingSnapshots outgoing_;
  // start() creates these.
  std::unique_ptr<raft::Raft> raft_;
  std::unique_ptr<WalWriter> wal_;
  std::unique_ptr<LogSnapshots> snapshots_;
  std::unique_ptr<Elections> elections_;
  std::unique_ptr<PeerRoster> roster_;

  base::NodeId leader_ = base::kNoNode;
  base::Instant leader_since_{};
  base::Index last_change_at_start_;   // the last membership change that the WAL had as committed
  base::Index commit_at_conf_change_;  // members that were removed by it may have acknowledged writes up to here
  uint64_t silent_ticks_left_ = 0;
  bool turn_posted_ = false;
  bool founding_ = false;  // the cluster has never had a leader

  CommitStall commit_stall_{config_.election_ticks()};
  ProposalBatch batch_{environment_.loop.clock()};
  PromiseWaits promise_waits_;
  HeldProposals held_proposals_{memory_.held_proposals}, held_changes_{memory_.held_proposals};  // requests; membership changes
  EarlyAppends early_appends_{memory_.in_flight};
  base::TimerId early_appends_timer_ = base::kNoTimer;
  std::map<base::NodeId, base::Instant> heartbeats_;  // leader: when each member was last sent one
  [[no_unique_address]] base::failpoint::Gate before_save_;
};

}  // namespace member
