#include "member/replication/raft_driver.h"

#include <algorithm>
#include <atomic>

#include "base/bytes.h"
#include "base/failpoint/failpoint.h"
#include "base/log.h"
#include "base/verify.h"
#include "cluster/v2_store_json.h"
#include "datadir/received_database.h"
#include "member/entry_check.h"
#include "member/metrics.h"
#include "member/replication/log_entries.h"
#include "member/replication/peer_messages.h"
#include "member/replication/raft_texts.h"
#include "raft/message_check.h"
#include "storage/damage.h"
#include "storage/recovery_advice.h"

namespace member {
namespace {

using base::Index;
using base::NodeId;
using base::Status;
using base::Term;

// A connected follower may lag this much without a snapshot. Under a memory limit that keeps less, it is served from the WAL.
constexpr uint64_t kLagBytesWithoutSnapshot = 64u << 20;
// Followers wait this many heartbeat intervals before they forward membership changes to a new leader.
constexpr int kConfChangeDelayHeartbeats = 3;

// The first membership change among the entries. Raft accepts one at a time.
std::optional<raft::ConfChange> first_conf_change(const std::vector<raft::Entry>& entries) {
  for (const raft::Entry& entry : entries) {
    if (entry.type == raft::EntryType::kNormal) continue;
    base::Result<raft::ConfChange> change = raft::decode_conf_change(entry.payload());
    if (change.ok()) return std::move(*change);
  }
  return std::nullopt;
}

// The position of this member, for the message of a fatal error. The core loop writes it; any thread may read it.
std::atomic<uint64_t> g_member{0}, g_term{0}, g_committed{0}, g_applied{0};

std::string describe_position() {
  return "member=" + base::hex(g_member) + " term=" + std::to_string(g_term) + " committed=" + std::to_string(g_committed) +
         " applied=" + std::to_string(g_applied);
}

}  // namespace

// --- start ---

RaftDriver::RaftDriver(Parts parts)
    : parts_(std::move(parts)),
      catch_up_(
          environment_, config_.effective_wal_dir(), log_limits(memory_).catch_up_read_bytes,
          [this]() -> const raft::Log& { return log(); },
          [this](const Status& read) {
            if (storage::is_unreadable(read)) on_wal_unreadable();
            wake();
          }),
      apply_({.loop = environment_.loop,
              .committed_entry = [this](Index index) { return index <= committed() ? &log().at(index) : nullptr; },
              .apply = [this](const raft::Entry& entry) { apply(entry); },
              .store_is_full = parts_.store_is_full,
              .wake = [this] { wake(); }}),
      outgoing_({.loop = environment_.loop,
                 .peers = environment_.peers,
                 .report_snapshot = std::bind_front(&RaftDriver::report_snapshot, this),
                 .on_store_unreadable = std::bind_front(&RaftDriver::on_store_unreadable, this)}) {}

RaftDriver::~RaftDriver() = default;

// Loads the WAL's entries into memory:
//
//   snapshot ..... applied ......... last entry
//   | already applied |  applied again once committed
Status RaftDriver::start_raft(datadir::DataDir& data, const raft::ConfState& conf_state) {
  raft::Log log = log_after({data.snapshot.term, data.snapshot.index}, std::move(data.log.entries));
  const Index last = log.last_index();
  if (applied() > last) {
    return Status(base::Code::kDataLoss, "the store of " + config_.member_dir() + " holds entry " +
                                             std::to_string(applied().value()) + " but the log ends at " +
                                             std::to_string(last.value()) + ": the log was damaged or replaced; " +
                                             std::string(storage::kRecoveryAdvice));
  }
  // The commit index is not always synced, but whatever the store has applied was committed.
  raft::HardState state = data.log.state;
  state.commit = std::max(state.commit, applied());
  raft_ = std::make_unique<raft::Raft>(raft_options(), raft::Stored{state, std::move(log), applied(), conf_state});
  for (Index index = applied() + 1; index <= committed(); ++index) {
    if (raft_->log().at(index).type == raft::EntryType::kConfChange) last_change_at_start_ = index;
  }
  return {};
}

raft::Options RaftDriver::raft_options() {
  raft::Options options;
  options.id = membership_.self();
  options.election_ticks = config_.election_ticks();
  options.in_flight_bytes_max = memory_.in_flight;  // This must stay below the transport's queue limit.
  options.pre_vote = config_.pre_vote;
  // It serves clients, whose watches must end when it is cut off.
  options.learner_forgets_leader = config_.is_auto();
  options.archive = &catch_up_;
  if (environment_.peers != nullptr && !config_.plain_raft) {
    // A promise saves a write one round trip, but reads may then wait for a follower's sync. So slow disks get none.
    options.takes_promises = [this](NodeId id) {
      return environment_.peers->understands_promises(id) && wal_->batch_time() <= 2 * environment_.peers->round_trip(id);
    };
  }
  options.may_promise = may_precede_leader;
  options.on_event = std::bind_front(log_raft_event, options.id);
  options.seed = environment_.seed;
  return options;
}

Status RaftDriver::start(datadir::DataDir& data, Index applied, Term applied_term, const raft::ConfState& conf_state) {
  // 1. The position of the store, and the log after it.
  apply_.reset(applied, applied_term);
  if (Status started = start_raft(data, conf_state); !started.ok()) return started;

  // 2. The parts that use Raft.
  WalWriter::Parts wal_parts{.config = config_,
                             .environment = environment_,
                             .raft = *raft_,
                             .on_batch_saved = std::bind_front(&RaftDriver::on_batch_saved, this),
                             .on_snapshot_saved = std::bind_front(&RaftDriver::on_snapshot_saved, this),
                             .wal_needed_from = [this] { return catch_up_.needed_from(); },
                             .store_bytes = parts_.store_bytes,
                             .on_purged = [this] { wake(); }};
  wal_ = std::make_unique<WalWriter>(std::move(wal_parts), std::move(data.wal), data.log.state, data.snapshot);
  elections_ = std::make_unique<Elections>(Elections::Parts{.config = config_,
                                                            .environment = environment_,
                                                            .consensus = parts_.consensus,
                                                            .raft = *raft_,
                                                            .leader = leader_,
                                                            .wake = [this] { wake(); }});
  LogSnapshots::Parts snapshot_parts{.config = config_,
                                     .environment = environment_,
                                     .membership = membership_,
                                     .raft = *raft_,
                                     .wal = *wal_,
                                     .on_snapshot_taken = std::bind_front(&RaftDriver::on_snapshot_taken, this),
                                     .before_dropping = std::bind_front(&RaftDriver::before_dropping_entries, this)};
  snapshots_ = std::make_unique<LogSnapshots>(std::move(snapshot_parts), data.snapshot.index);
  snapshots_->set_durable(applied, applied_term);
  roster_ = std::make_unique<PeerRoster>(environment_, membership_, std::move(data.existing_members));
  g_member = membership_.self().value();
  base::set_fatal_context(describe_position);

  // 3. The log of a new cluster starts with its members. Every founder writes the same entries (wire-and-disk 2.2).
  if (!data.bootstrap_members.empty()) {
    std::vector<raft::ConfChange> members;
    for (const cluster::Member& member : data.bootstrap_members) {
      members.push_back({0, raft::ConfChangeType::kAddNode, member.id, member_json(member)});
    }
    raft_->found(members);
    founding_ = true;
  }
  return {};
}

void RaftDriver::start_peers() {
  if (environment_.peers == nullptr) return;
  environment_.peers->start(*this);
  roster_->sync();
  elections_->start(founding_);
}

// --- ticks and leadership ---

bool RaftDriver::can_skip_read_index() const {
  return leads() && alone() && conf_state().learners.empty() && applied_term() == term() && applied() >= commit_at_conf_change_;
}

// A member that stops or installs a snapshot will not apply the promised entry, so it counts as past all of them.
PromiseWaits::Position RaftDriver::promise_position() const {
  const bool is_past = parts_.consensus.stopping() || raft_->pending_snapshot() != nullptr;
  return {term(), raft_->promised(), is_past ? Index(UINT64_MAX) : applied()};
}

bool RaftDriver::has_open_promise() const { return promise_waits_.must_wait(promise_position()); }

void RaftDriver::after_promise(std::move_only_function<void()> resume) {
  constexpr int kHeartbeatsMax = 5;  // A commit takes a round trip, and operators set the heartbeat interval to about that.
  if (!has_open_promise()) return resume();
  const base::Duration bound = kHeartbeatsMax * std::chrono::milliseconds(config_.heartbeat_ms);
  promise_waits_.add(promise_position(), environment_.loop.clock().now() + bound, std::move(resume));
}

void RaftDriver::run_promise_waits() {
  if (!promise_waits_.empty()) promise_waits_.run(promise_position(), environment_.loop.clock().now());
}

void RaftDriver::tick() {
  run_promise_waits();
  if (paused_by_failpoint()) return;
  if (is_silent()) {
    --silent_ticks_left_;
    return;
  }
  raft_->tick();
  wal_->save_commit_soon();
  if (catch_up_.tick(*raft_)) wal_->purge();
  check_for_stalled_commit();
  wake();
}

// A transfer would wait for the successor to get the whole log, so the leader steps down instead.
void RaftDriver::check_for_stalled_commit() {
  commit_stall_.tick(*raft_);
  if (!commit_stall_.should_step_down(*raft_)) return;
  base::log::warn(
      "the followers answer heartbeats but do not receive entries; stepping down",
      {{"local-member-id", base::hex(membership_.self().value())}, {"remedy", "check the MTU of this member's network path"}});
  raft_->step_down();
}

bool RaftDriver::append_empty_entry() {
  wake();
  return leads() && raft_->propose({raft::Entry{}});
}

void RaftDriver::transfer_leader(NodeId to, uint64_t extra_ticks) {
  propose_batch();
  raft_->transfer_leader(to, extra_ticks);
  wake();
}

// An election timer runs for less than two election timeouts. The rest is for the pre-vote.
void RaftDriver::fall_silent() {
  if (leads()) silent_ticks_left_ = uint64_t{5} * config_.election_ticks() / 2;
}

void RaftDriver::campaign_if_alone() {
  if (!alone() || raft_->role() != raft::Role::kFollower || !idle()) return;
  raft_->campaign();
  wake();
}

void RaftDriver::wake() {
  if (turn_posted_) return;
  turn_posted_ = true;
  environment_.loop.post([this] {
    turn_posted_ = false;
    batch_.keeps_growing() ? wake() : propose_batch();
    turn();
  });
}

// --- proposals and reads ---

Status RaftDriver::propose(std::shared_ptr<const std::string> data) {
  propose_batch();
  if (!propose_now({{.data = std::move(data)}})) return Status(base::Code::kUnavailable, "raft proposal dropped");
  wake();
  return {};
}

bool RaftDriver::propose_now(std::vector<raft::Entry> entries) {
  return reaches_leader() && !full() && raft_->propose(std::move(entries));
}

// REQUIRES: a turn follows.
void RaftDriver::propose_batch() {
  std::vector<ProposalBatch::Proposal> proposals = batch_.take();
  std::erase_if(proposals, [](const ProposalBatch::Proposal& proposal) { return !proposal.awaited(); });
  if (proposals.empty()) return;
  std::vector<raft::Entry> entries(proposals.size());
  for (size_t i = 0; i < entries.size(); ++i) entries[i].data = proposals[i].data;
  if (propose_now(std::move(entries))) return;
  for (ProposalBatch::Proposal& proposal : proposals) hold(std::move(proposal));
}

// A proposal that is sent to an unreachable leader is lost, and its client waits for the timeout.
bool RaftDriver::reaches_leader() const {
  const NodeId leader = raft_->leader();
  if (environment_.peers == nullptr) return leader != base::kNoNode;
  return leader == membership_.self() || (leader != base::kNoNode && environment_.peers->reaches(leader));
}

bool RaftDriver::full() const { return raft_->unapplied_bytes() >= memory_.uncommitted; }

bool RaftDriver::has_room() const {
  return raft_->unapplied_bytes() < std::min(memory_.uncommitted / 2, wal_->new_bytes_max()) && !is_backlogged();
}

bool RaftDriver::waits_for_wal() const {
  return saved() < log().last_index() || (raft_->role() == raft::Role::kCandidate && raft_->has_unsaved());
}

bool RaftDriver::waits_for_store() const {
  return is_backlogged() || (apply_.mid_entry() ? parts_.must_pause_entry() : parts_.store_is_full());
}

bool RaftDriver::accepts_proposals() const { return raft_->leader() != base::kNoNode && !is_transferring() && !full(); }

bool RaftDriver::is_transferring() const { return raft_->transferee() != base::kNoNode || is_silent(); }
bool RaftDriver::leads() const { return raft_->role() == raft::Role::kLeader && !is_transferring(); }

void RaftDriver::propose_or_hold(uint64_t id, std::shared_ptr<const std::string> data, std::function<bool()> awaited) {
  // The newest proposal always waits for the end of the turn, because the same read may cancel it.
  if (batch_.full()) propose_batch();
  if (!held_proposals_.empty() && batch_.proposals().empty()) return hold({id, std::move(data), std::move(awaited)});
  batch_.add({id, std::move(data), std::move(awaited)});
  wake();
}

void RaftDriver::hold(ProposalBatch::Proposal proposal) {
  const size_t bytes = proposal.data->size();
  auto retry = [this, data = std::move(proposal.data)] {
    const bool proposed = propose_now({{.data = data}});
    if (proposed) wake();
    return proposed;
  };
  held_proposals_.add({bytes, std::move(proposal.awaited), std::move(retry), proposal.id});
}

void RaftDriver::propose_or_hold(const raft::ConfChange& change, std::function<bool()> awaited) {
  const size_t bytes = change.context.size();
  auto propose = [this, change] {
    if (!reaches_leader()) return false;
    propose_batch();
    const bool proposed = raft_->propose({raft::make_entry(change)});
    if (proposed) wake();
    return proposed;
  };
  propose_or_hold_change({bytes, std::move(awaited), std::move(propose), change.id}, change);
}

// Raft accepts one membership change at a time, and a new leader accepts none until it has applied its whole log. Raft replaces
// a change that comes too early by an empty entry, and the client times out. Our leader is ready once the first entry of its
// term is applied. A Go leader counts that entry as applied only after its next disk write, so followers wait a little longer.
bool RaftDriver::accepts_conf_changes() const {
  if (!accepts_proposals() || applied_term() != term() || raft_->awaits_change()) return false;
  const base::Duration delay = kConfChangeDelayHeartbeats * std::chrono::milliseconds(config_.heartbeat_ms);
  return leads() || environment_.loop.clock().now() - leader_since_ >= delay;
}

void RaftDriver::propose_or_hold_change(HeldProposals::Held held, const raft::ConfChange& change) {
  bool removes_us = change.type == raft::ConfChangeType::kRemoveNode && change.node_id == membership_.self();
  held.propose = [this, change, removes_us, waited = !held_changes_.empty(), propose = std::move(held.propose)]() mutable {
    if (!accepts_conf_changes()) {
      waited = true;
      return false;
    }
    // Earlier changes may have left too few started members. The change is dropped and its client times out, as with etcd.
    if (waited && leads() && !parts_.allows_change(change)) return true;
    // A leader transfers the leadership before it removes itself. That avoids an election and the loss of forwarded proposals.
    const NodeId next = std::exchange(removes_us, false) && leads() ? parts_.successor() : base::kNoNode;
    if (next == base::kNoNode) return propose();
    transfer_leader(next);
    return false;
  };
  if (!held_changes_.empty() || !held.propose()) held_changes_.add(std::move(held));
}

// Queues a proposal that another member forwarded. If it were dropped, its client would time out.
HeldProposals::Held RaftDriver::hold_forwarded(raft::Message message) {
  const size_t bytes = sizeof message + raft::payload_size(message.entries);
  const base::Clock& clock = environment_.loop.clock();
  const auto awaited = [&clock, deadline = clock.now() + parts_.consensus.request_timeout()] { return clock.now() < deadline; };
  const bool needs_room = !first_conf_change(message.entries).has_value();
  return {bytes, awaited, [this, needs_room, message = std::move(message)] {
            if (!accepts_proposals() || (needs_room && !has_room())) return false;
            raft_->receive(message);
            wake();
            return true;
          }};
}

void RaftDriver::release_proposals() {
  if (leader_ == base::kNoNode) return;
  held_proposals_.release();
  held_changes_.release();
}

std::unordered_set<uint64_t> RaftDriver::held_requests() const {
  std::unordered_set<uint64_t> ids = held_proposals_.ids();
  ids.merge(held_changes_.ids());
  for (const ProposalBatch::Proposal& proposal : batch_.proposals()) ids.insert(proposal.id);
  return ids;
}

void RaftDriver::drop_expired_proposals() {
  held_proposals_.drop_expired();
  held_changes_.drop_expired();
}

void RaftDriver::request_read_index(std::string context) {
  raft_->read(std::move(context));
  handle_output();  // Sends the request in this turn, because the reader waits for the round trip.
  wake();
}

// --- one turn ---

// Handles everything that arrived since the last turn as one batch.
void RaftDriver::turn() {
  if (paused_by_failpoint() && leader_ != raft_->leader()) handle_output();  // A real stall hides no new leader either.
  if (paused_by_failpoint()) return;
  step_early_appends(log().last_index());  // The log may have room again.
  // 1. The other members. A leader's appends leave before its own write starts (thesis 10.2.1).
  const bool any = handle_output() || before_save_.reopened();
  if (any && !FAILPOINT_PASS(raftBeforeSave, before_save_, environment_.loop, [this] { wake(); })) return;
  // 2. The WAL.
  if (parts_.consensus.stopping()) wal_->save_commit_soon();
  wal_->start_batch();
  // 3. The store.
  run_promise_waits();
  apply_some();
  run_promise_waits();
  g_term.store(term().value(), std::memory_order_relaxed);
  g_committed.store(committed().value(), std::memory_order_relaxed);
  g_applied.store(apply_.index().value(), std::memory_order_relaxed);
  if (const std::string_view broken = raft_->broken_invariant(); !broken.empty()) base::fatal("raft: " + std::string(broken));
  // 4. Reads whose index is applied by now, proposals that waited for a leader, the engine's next commit.
  parts_.after_turn();
}

bool RaftDriver::handle_output() {
  raft::Output output = raft_->take_output();
  observe_leader();
  for (const raft::ReadState& read : output.reads) parts_.on_read_state(read.context, read.index);
  for (const raft::Message& message : output.messages) {
    if (message.type == raft::MessageType::kSnap) send_snapshot(message);
    if (message.type == raft::MessageType::kHeartbeat) observe_heartbeat(message.to);
  }
  std::erase_if(output.messages, [](const raft::Message& message) { return message.type == raft::MessageType::kSnap; });
  if (is_silent()) output.messages.clear();
  const bool any = !output.messages.empty() || !output.reads.empty() || (raft_->has_unsaved() && !wal_->busy());
  if (any && raft_->role() == raft::Role::kLeader) FAILPOINT(raftBeforeLeaderSend);
  if (!output.messages.empty() && environment_.peers != nullptr) environment_.peers->send(std::move(output.messages));
  return any;
}

void RaftDriver::observe_leader() {
  if (raft_->leader() == leader_) return;
  const NodeId before = std::exchange(leader_, raft_->leader());
  leader_since_ = environment_.loop.clock().now();
  elections_->on_leader_change();
  log_leader_change(*raft_, before);
  heartbeats_.clear();
  silent_ticks_left_ = 0;
  parts_.on_leader_change(before, leader_);
}

// Late heartbeats mean an overloaded leader, whose followers may start an election.
void RaftDriver::observe_heartbeat(NodeId to) {
  const base::Instant now = environment_.loop.clock().now();
  const base::Duration interval = std::chrono::milliseconds(config_.heartbeat_ms);
  const auto [last, first] = heartbeats_.try_emplace(to, now);
  const base::Duration exceeded = now - std::exchange(last->second, now) - 2 * interval;
  if (first || exceeded <= base::Duration(0)) return;
  base::log::warn("leader failed to send out heartbeat on time; took too long, leader is overloaded likely from slow disk",
                  {{"to", base::hex(to.value())},
                   base::log::Field::duration("heartbeat-interval", interval.count()),
                   base::log::Field::duration("expected-duration", 2 * interval.count()),
                   base::log::Field::duration("exceeded-duration", exceeded.count())});
  environment_.metrics.heartbeat_send_failures.add();
}

// --- the WAL ---

void RaftDriver::on_batch_saved() {
  parts_.on_saved();
  if (raft_->role() != raft::Role::kLeader) FAILPOINT(raftBeforeFollowerSend);
  handle_output();
  FAILPOINT(raftBeforeAdvance);
  turn();  // The next batch has collected meanwhile.
}

void RaftDriver::on_durable(Index index, Term term) {
  snapshots_->set_durable(index, term);
  snapshots_->take_if_due();
}

void RaftDriver::on_snapshot_taken(storage::WalSnapshot record) {
  wal_->add_snapshot_record(std::move(record));
  wake();
}

void RaftDriver::before_dropping_entries(Index last) {
  if (log_limits(memory_).kept_bytes_max < kLagBytesWithoutSnapshot) catch_up_.track_lagging(*raft_, last);
  wake();  // Proposals and appends may have waited for the room.
}

void RaftDriver::restart_wal(std::function<void()> done) {
  wal_->restart_soon(std::move(done));
  wake();
}

uint64_t RaftDriver::wal_segment_bytes_left() const { return wal_->bytes_left_in_segment(); }

// --- applying ---

void RaftDriver::apply_some() {
  if (apply_.paused_by_failpoint() || (apply_.mid_entry() && parts_.must_pause_entry())) return;
  if (!apply_.run_turn(promise_waits_.next_index())) {
    if (apply_.mid_entry() && !apply_.waits_for_disk()) wake();
    return;
  }
  if (!apply_.empty() && !parts_.store_is_full()) wake();
  snapshots_->take_if_due();
}

void RaftDriver::apply(const raft::Entry& entry) {
  VERIFY(entry.type != raft::EntryType::kConfChangeV2);  // No etcd writes one (wire-and-disk 4.9).
  snapshots_->on_applied(entry.index, entry.payload().size());
  entry.type == raft::EntryType::kConfChange ? apply_conf_change(entry) : parts_.apply(entry);
  // Raft waits for the store before it saves a received snapshot, and before it acts on a new term or membership.
  if (raft_->pending_snapshot() != nullptr || raft_->awaits_change()) wake();
  raft_->on_applied(entry.index);
}

void RaftDriver::apply_conf_change(const raft::Entry& entry) {
  raft_->apply_change(parts_.apply_conf_change(entry));
  commit_at_conf_change_ = committed();
  parts_.save_conf_state(conf_state());
  roster_->sync();
}

// --- sending a snapshot ---

// Raft's message only says that the log does not reach back far enough. The current store is sent, with its own index.
void RaftDriver::send_snapshot(raft::Message message) {
  Status ready = outgoing_.check_ready();
  if (apply_.mid_entry()) ready = Status(base::Code::kUnavailable, "an entry is only partly applied");
  base::Result<std::unique_ptr<peer::SnapshotBody>> body = ready.ok() ? parts_.open_snapshot() : ready;
  if (!body.ok()) return outgoing_.refuse(message, body.status());
  auto snapshot = std::make_shared<raft::Snapshot>();
  snapshot->index = applied();
  snapshot->term = applied_term();
  snapshot->conf_state = conf_state();
  snapshot->data = cluster::v2_store_json(membership_);
  catch_up_.track(message.to, *snapshot, message.term);
  message.snapshot = std::move(snapshot);
  outgoing_.send(std::move(message), std::move(*body));
}

void RaftDriver::on_snapshot_sent(NodeId id, bool sent) {
  if (sent) {
    base::log::info("sent merged snapshot",
                    {{"from", base::hex(membership_.self().value())}, {"to", base::hex(id.value())}, base::log::shown()});
  }
  outgoing_.on_sent(id, sent);
}

void RaftDriver::report_snapshot(NodeId to, Term leader_term, Index delivered) {
  if (leader_term != term()) return;
  raft_->on_snapshot_sent(to, delivered);
  wake();
}

void RaftDriver::on_store_unreadable(const Status& error) {
  base::log::error("cannot read the local store for a snapshot",
                   {{"local-member-id", base::hex(membership_.self().value())}, {"error", error}});
}

// --- installing a snapshot ---

base::Result<bool> RaftDriver::step_snapshot(raft::Message message) {
  if (!raft::is_well_formed(message)) return Status(base::Code::kInvalidArgument, "invalid raft message");
  if (!accepts_sender(message)) {
    return Status(base::Code::kFailedPrecondition, "the sender is not a member of this cluster");
  }
  const Index index = message.snapshot->index;
  raft_->receive(std::move(message));
  wake();
  return raft_->pending_snapshot() != nullptr && raft_->pending_snapshot()->index == index;
}

// Invariant: the steps of an install happen in this order, so that a restart after a crash finds either the old state with its
// log, or everything that is needed to repeat the install.
//
//   1. the database file is durable under its final name      SnapshotReceiver
//   2. the .snap file and then the WAL record are durable     WalWriter
//   3. the store is replaced                                  the node; meanwhile nothing is applied or written to the WAL
//   4. the leader gets the acknowledgement, and the WAL writer and the apply loop continue after the snapshot
void RaftDriver::on_snapshot_saved(const raft::Snapshot& snapshot) {
  VERIFY(apply_.empty() && snapshot.index > applied());
  FAILPOINT(raftBeforeApplySnap);
  snapshots_->on_received(snapshot.index);
  FAILPOINT(raftAfterApplySnap);
  parts_.install_snapshot(snapshot, datadir::received_database_path(config_.snap_dir(), snapshot.index),
                          [this, id = raft::EntryId{snapshot.term, snapshot.index}] { finish_install(id); });
}

void RaftDriver::finish_install(raft::EntryId snapshot) {
  apply_.reset(snapshot.index, snapshot.term);
  snapshots_->set_durable(snapshot.index, snapshot.term);
  wal_->on_snapshot_installed();
  parts_.on_saved();
  parts_.save_conf_state(conf_state());
  roster_->sync();
  wake();
}

// --- messages ---

bool RaftDriver::accepts_sender(const raft::Message& message) const {
  // The log may have the removals of a forced start. Until they are applied, the old leader is still a member, and its entries
  // conflict with them.
  if (applied() < last_change_at_start_) return false;
  // An unknown sender is normally one whose addition this member has not applied yet. But that addition needs a sole voter, and
  // has no earlier term than the last applied entry. Otherwise the sender is from before a restore or a forced start, with the
  // same cluster id. Even a rejection would raise its term, after which its leader could overwrite this member.
  const bool is_outdated = message.term != Term(0) && message.term < applied_term();
  if ((is_outdated || alone()) && membership_.find(message.from) == nullptr) return false;
  return parts_.accepts_message(message);
}

void RaftDriver::on_messages(std::vector<raft::Message> messages) {
  put_appends_in_order(messages);
  for (raft::Message& message : messages) {
    if (message.to != membership_.self() || FAILPOINT_RETURNS(raftDropHeartbeat)) continue;
    if (!raft::is_well_formed(message)) {
      base::log::warn("dropped a malformed Raft message",
                      {{"from", base::hex(message.from.value())}, {"type", static_cast<int64_t>(message.type)}});
      continue;
    }
    if (!accepts_sender(message)) continue;
    const bool is_proposal = message.type == raft::MessageType::kProp;
    const auto accept = [this](raft::Entry& entry) { return can_apply(entry) && parts_.canonicalize(entry); };
    if (is_proposal && !std::ranges::all_of(message.entries, accept)) {
      base::log::warn("dropped a forwarded proposal that cannot be applied", {{"from", base::hex(message.from.value())}});
      continue;
    }
    if (const auto change = is_proposal ? first_conf_change(message.entries) : std::nullopt) {
      propose_or_hold_change(hold_forwarded(std::move(message)), *change);
      continue;
    }
    if (is_proposal && (!accepts_proposals() || !has_room())) {
      held_proposals_.add(hold_forwarded(std::move(message)));
      continue;
    }
    // An append that cannot be held is dropped, and the leader sends it again.
    const bool needs_room = message.type == raft::MessageType::kApp && !message.entries.empty() && !has_room_for_append();
    if (needs_room || is_early_append(message)) {
      if (!early_appends_.full()) hold_early_append(std::move(message));
      continue;
    }
    raft_->receive(std::move(message));
    step_early_appends(log().last_index());
  }
  wake();
}

bool RaftDriver::is_early_append(const raft::Message& message) const {
  const raft::Raft& raft = *raft_;
  return message.type == raft::MessageType::kApp && message.from == raft.leader() && message.term == raft.term() &&
         message.index > raft.log().last_index() && !early_appends_.full();
}

void RaftDriver::hold_early_append(raft::Message message) {
  if (early_appends_.empty()) expire_early_appends_later();
  early_appends_.hold(std::move(message));
}

void RaftDriver::expire_early_appends_later() {
  early_appends_timer_ = environment_.loop.after(kEarlyAppendWait, [this] {
    step_early_appends(Index(UINT64_MAX));  // Raft rejects those after a gap, and the leader sends the missing entries.
    if (!early_appends_.empty()) expire_early_appends_later();
    wake();
  });
}

void RaftDriver::step_early_appends(Index last) {
  if (early_appends_.empty()) return;
  while (std::optional<raft::Message> append = has_room_for_append() ? early_appends_.take(last) : std::nullopt) {
    raft_->receive(std::move(*append));
    last = std::max(last, log().last_index());
  }
  if (early_appends_.empty()) environment_.loop.cancel(early_appends_timer_);
}

void RaftDriver::on_unreachable(NodeId id) {
  commit_stall_.on_unreachable(id);
  raft_->on_unreachable(id);
  wake();
}

void RaftDriver::on_gone(NodeId id) { elections_->on_gone(id); }
void RaftDriver::on_self_removed() { parts_.on_removed(); }

}  // namespace member
