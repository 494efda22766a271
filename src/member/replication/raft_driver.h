// The shell around raft: the only place where Raft meets the log on disk and the other members. It never waits: while the disk
// worker syncs one batch the next one collects, reads go on, and what is committed is applied (Raft with asynchronous storage
// writes, thesis 10.2.1). Owner: core loop.
//
//   turn():  take what Raft has ready -> entries to the disk worker, committed entries to the applier, messages to the peers
//
// Invariant: no vote, acknowledgement or commit that needs an entry on disk leaves before its sync has returned.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <unordered_set>
#include <vector>

#include "base/failpoint/failpoint.h"
#include "base/fiber.h"
#include "datadir/data_dir.h"
#include "member/node.h"
#include "member/replication/elections.h"
#include "member/replication/held_proposals.h"
#include "member/replication/log_snapshots.h"
#include "member/replication/peer_messages.h"
#include "peer/transport.h"
#include "raft/memory_log.h"
#include "raft/raw_node.h"
#include "storage/snap/snap.h"
#include "storage/wal/wal.h"

namespace member {

// Entries applied in one go before other work on the loop gets its turn.
inline constexpr size_t kApplyEntriesPerTurn = 2048;

// What a leader takes on that is not committed yet, because its disk or those of the others stand still (etcd: no bound).
inline constexpr uint64_t kUncommittedBytesMax = 1u << 30;

// How long an append waits for those it builds on: leaders of etcd 3.7.0 to 3.7.2 send the last one first. A refusal would make
// the leader send all of them again.
inline constexpr auto kEarlyAppendWait = std::chrono::milliseconds(20);

class RaftDriver final : public peer::Events {
 public:
  RaftDriver(Node& node, const cluster::Config& config, Environment environment, datadir::DataDir& data);
  ~RaftDriver() override;
  RaftDriver(const RaftDriver&) = delete;
  RaftDriver& operator=(const RaftDriver&) = delete;

  // Puts the log to work. `applied`, its term and `conf_state` as the store has them.
  base::Status start(datadir::DataDir& data, base::Index applied, base::Term applied_term, const raft::ConfState& conf_state);
  // Connects to the other members.
  void start_peers();
  // Brings the transport up to what the membership says.
  void sync_peers();
  void tick();
  // Starts an election at once if we are the only voter and no leader yet.
  void campaign_if_alone();
  // Asks for a turn of the loop; many calls, one turn.
  void wake();

  // Dropped (kUnavailable) without a leader, or while there is no connection to it.
  base::Status propose(std::shared_ptr<const std::string> data);
  base::Status propose_conf_change(const raft::ConfChange& change);
  // The same, but kept until there is somebody to take it, as long as `awaited` says yes. `id`: of the request in `data`.
  void propose_or_hold(uint64_t id, std::shared_ptr<const std::string> data, std::function<bool()> awaited);
  void propose_or_hold(const raft::ConfChange& change, std::function<bool()> awaited);
  void release_proposals();
  std::unordered_set<uint64_t> held_requests() const;
  void drop_late_proposals();
  void request_read_index(std::string context);
  void transfer_leader(base::NodeId to);
  // Leader: who should lead next, a voter that is there and has most of the log. kNoNode: nobody.
  base::NodeId successor() const;
  // Whether what is proposed now goes into our own log as the leader's; leader() may still be us for a turn after it did not.
  bool leads() const;
  // Another member was told to lead, and may do so before we hear of it.
  bool hands_over() const;

  // --- from the other members ---
  void on_messages(std::vector<wire::RaftMessage> messages) override;
  void on_unreachable(base::NodeId id) override;
  void on_snapshot_sent(base::NodeId id, bool sent) override;
  void on_gone(base::NodeId id) override;
  void on_self_removed() override;
  // What a message does to raft; what it has to say goes out in the next turn.
  base::Status step(raft::Message message);
  // The same for a snapshot; whether its database will be installed.
  base::Result<bool> step_snapshot(raft::Message message);

  // Copies; with the progress of all if we lead.
  raft::NodeStatus status() const { return raft_->status(); }
  base::NodeId leader() const { return leader_; }
  // There is a leader, and a connection to it.
  bool reaches_leader() const;
  // A leader that has kUncommittedBytesMax: it takes no proposal until some of it is applied.
  bool full() const;
  base::Term term() const;
  base::Index committed() const { return committed_; }
  base::Index applied() const { return mid_entry_ ? base::Index(applied_.value() - 1) : applied_; }
  // An entry that takes several turns is applied in part.
  bool is_mid_entry() const { return mid_entry_; }
  std::string status_json() const;  // as /debug/vars shows it
  base::Term applied_term() const { return applied_term_; }
  // The last entry that is in the log on the disk. applied() may be ahead of it: what a quorum has is committed.
  base::Index saved() const { return saved_; }
  // We lead, and nobody else is there who could have acknowledged what we have not applied: a read needs no ReadIndex round.
  bool knows_all_writes() const;
  const raft::ConfState& conf_state() const { return conf_state_; }
  // The entries at hand. Compactions keep those behind `index`, up to kLogBytesHeldMax: somebody has yet to read them.
  // So does a start anew. The segments on the disk keep more of them (storage::kWalSegmentsHeldMax).
  const raft::MemoryLog& log() const { return log_; }
  void keep_log_behind(base::Index index) { snapshots_->keep_behind(index); }
  // We are the only voter.
  bool alone() const { return conf_state_.voters.size() == 1 && conf_state_.voters[0] == node_.id(); }
  // Nothing committed waits to be applied and nothing is on its way to the disk.
  bool idle() const { return to_apply_.empty() && !disk_busy_ && appends_.empty() && !unsaved_commit_; }
  // Entries are needed by a member that is getting, or has just got, a database.
  bool holds_log() const { return snapshots_->holds_log(); }

  // The engine durably holds everything up to `index`: a snapshot of the log may be due.
  void on_durable(base::Index index, base::Term term);
  // The next snapshot is due as soon as `index` is durable: an older etcd, which the cluster goes down to, cannot apply that
  // entry.
  void force_snapshot(base::Index index) { snapshots_->force(index); }
  // A snapshot is due for what is applied; it waits for the engine's next commit.
  bool awaits_commit() const { return snapshots_->awaits_commit(applied_); }

 private:
  struct AppendJob;
  base::Status restore_log(datadir::DataDir& data, const raft::ConfState& conf_state);
  raft::Config raft_config() const;

  void turn();
  bool handle_ready();  // whether there was something
  void pass_on(std::vector<raft::Message> messages);
  bool answer_without_disk();
  void start_append();
  void fill(AppendJob& job);
  void take_snapshot(const raft::SnapshotPtr& snapshot, AppendJob& job) const;
  void write(AppendJob& job);
  void note_saved(const AppendJob& job);
  void count_append(const AppendJob& job);
  void release_segments(const AppendJob& job);
  base::Status complete(storage::SnapFile& received) const;
  void step_own(raft::Message response);
  void finish_append(const base::Status& done);
  void prepare_log();
  void apply_some();
  bool comes_early(const raft::Message& message) const;
  void hold_early(raft::Message message);
  void step_early(base::Index last);
  void apply_turns();
  bool apply_batch();
  void finish_entry();
  bool may_apply(const raft::Entry& entry);
  void apply_entry(const raft::Entry& entry);
  void apply_conf_change(const raft::Entry& entry);
  void send_snapshot(raft::Message message);
  void install(raft::SnapshotPtr snapshot, std::vector<raft::Message> responses);
  void log_leader(base::NodeId from, base::NodeId to);
  bool takes_proposals() const;
  bool takes_changes() const;
  HeldProposals::Held foreign(raft::Message message);
  void propose_or_hold_change(HeldProposals::Held held, const raft::ConfChange& change);
  void send(raft::Message message);
  void flush_outbox();
  void observe_heartbeat(base::NodeId to);

  struct ApplyJob {
    std::vector<raft::Entry> entries;
    size_t next = 0;
    std::vector<raft::Message> responses;
  };

  Node& node_;
  const cluster::Config& config_;
  Environment environment_;
  std::unique_ptr<storage::Wal> wal_;
  storage::SnapDir snap_dir_;
  raft::MemoryLog log_;
  std::unique_ptr<raft::Logger> logger_;
  std::unique_ptr<raft::RawNode> raft_;
  std::unique_ptr<LogSnapshots> snapshots_;
  std::unique_ptr<Elections> elections_;

  std::deque<raft::Message> appends_;  // for the disk, in order
  std::unique_ptr<AppendJob> job_;     // on the disk
  bool disk_busy_ = false;
  storage::HardState hard_state_;  // newest that Raft asked to save
  bool unsaved_commit_ = false;    // its commit index is not on the disk; its term and vote are
  bool save_commit_now_ = false;
  std::deque<ApplyJob> to_apply_;
  // Entries are applied on a fiber, so that one that takes long leaves the loop to others in between.
  base::Fiber applying_{[this] { apply_turns(); }};
  bool in_entry_ = false, mid_entry_ = false;  // inside and outside of the fiber
  bool batch_done_ = false;
  raft::ConfState conf_state_;
  base::NodeId leader_ = base::kNoNode;
  base::Instant leader_since_{};
  base::Index committed_, applied_, saved_;
  base::Index others_knew_;  // before they left the group: what was committed then
  base::Term applied_term_;
  bool preparing_ = false;
  bool turn_posted_ = false;
  bool founding_ = false;  // a cluster that never had a leader

  HeldProposals held_proposals_, held_changes_;  // requests; changes of the members
  EarlyAppends early_appends_;
  base::TimerId early_appends_end_ = base::kNoTimer;
  std::vector<wire::RaftMessage> outbox_;                         // of this turn
  std::map<base::NodeId, base::Instant> heartbeats_;              // as leader: when each member was last sent one
  std::map<base::NodeId, std::vector<std::string>> known_peers_;  // as the transport knows them
  const std::vector<cluster::Member> existing_members_;                    // of the cluster that we join

  // Raft's loop, or applying alone, stands still while a failpoint sleeps.
  bool held_up() const { return before_save_.closed() || after_save_.closed(); }
  [[no_unique_address]] base::failpoint::Gate before_save_, after_save_, before_entry_, before_conf_change_;
};

}  // namespace member
