#include "member/replication/raft_driver.h"

#include <algorithm>
#include <atomic>
#include <tuple>

#include "base/bytes.h"
#include "base/failpoint/failpoint.h"
#include "base/log.h"
#include "cluster/v2_store_json.h"
#include "datadir/received_database.h"
#include "member/applier.h"
#include "member/entry_check.h"
#include "member/errors.h"
#include "member/metrics.h"
#include "member/replication/log_entries.h"
#include "member/replication/peer_messages.h"
#include "member/replication/reconfiguration.h"
#include "member/replication/snapshot_sender.h"
#include "storage/recovery_advice.h"

namespace member {
namespace {

using base::Index;
using base::NodeId;
using base::Status;
using base::Term;

// etcd's settings of raft (wire-and-disk 4.2).
constexpr uint64_t kMessageBytesMax = 1u << 20;
constexpr uint64_t kInflightMessagesMax = 512;
// Bytes on their way to one follower: a good part of what the transport queues for it.
constexpr uint64_t kInflightBytesMax = 32u << 20;
constexpr auto kSlowSync = std::chrono::seconds(1);
// A leader whose disk stands still hands over after so many election timeouts; if that fails it tries again after each so many.
constexpr uint64_t kElectionsOfPatience = 2, kElectionsBetweenTries = 10;
// So many heartbeats a member has led before others pass changes of the members on to it.
constexpr int kBeatsToSettle = 3;
// Applying goes on for so long before other work on the loop gets its turn.
constexpr auto kApplyTurn = std::chrono::microseconds(100);

// raft's lines, as zap prints those of the library: with a logger name.
class RaftLog final : public raft::Logger {
 public:
  bool enabled(raft::LogLevel level) const override { return base::log::enabled(level_of(level)); }
  void write(raft::LogLevel level, std::string_view text) override {
    // With several writes under way an answer that names entries an earlier one named is the rule, not news.
    const bool usual = text.ends_with(" missing from unstable log; ignoring");
    base::log::write_named("raft", usual ? base::log::Level::kDebug : level_of(level), text);
  }

 private:
  static base::log::Level level_of(raft::LogLevel level) {
    switch (level) {
      case raft::LogLevel::kDebug:
        return base::log::Level::kDebug;
      case raft::LogLevel::kInfo:
        return base::log::Level::kInfo;
      case raft::LogLevel::kWarn:
        return base::log::Level::kWarn;
      case raft::LogLevel::kError:
        return base::log::Level::kError;
      case raft::LogLevel::kFatal:
        break;
    }
    return base::log::Level::kPanic;
  }
};

storage::WalEntry to_storage(const raft::Entry& from) {
  return {from.term, from.index, static_cast<uint32_t>(from.type), from.data};
}

// The change of the members among them: Raft takes one at a time.
std::optional<raft::ConfChange> change_among(const std::vector<raft::Entry>& entries) {
  for (const raft::Entry& entry : entries) {
    if (entry.type == raft::EntryType::kNormal) continue;
    base::Result<raft::ConfChange> change = raft::decode_conf_change(entry.payload());
    if (change.ok()) return std::move(*change);
  }
  return std::nullopt;
}

// Where this process stands, for the line of a fatal error; written by the core loop, read by whoever fails.
std::atomic<uint64_t> g_member{0}, g_term{0}, g_committed{0}, g_applied{0};

std::string where_we_stand() {
  return "member=" + base::hex(g_member) + " term=" + std::to_string(g_term) + " committed=" + std::to_string(g_committed) +
         " applied=" + std::to_string(g_applied);
}

}  // namespace

// Several append requests of Raft that go to the disk as one write and one sync.
struct RaftDriver::AppendJob {
  storage::WalBatch batch;
  std::vector<storage::WalEntry> entries;
  std::vector<raft::Message> responses;
  storage::HardState state;
  std::unique_ptr<storage::WalSnapshot> snapshot;  // a snapshot record to write
  raft::SnapshotPtr received;                      // it is another member's, and to be installed; null: our own
  std::unique_ptr<storage::SnapFile> snap_file;    // of `received`
  Status done;
  bool wants_preparing = false;
  base::Duration write_took{0}, sync_took{0};
  uint64_t ticks_behind = 0;  // leader: since the disk got something done, while a quorum has what it has not
};

RaftDriver::RaftDriver(Node& node, const cluster::Config& config, Environment environment, datadir::DataDir& data)
    : node_(node),
      config_(config),
      environment_(environment),
      wal_(std::move(data.wal)),
      snap_dir_(environment.files, config.snap_dir()),
      logger_(std::make_unique<RaftLog>()),
      job_(std::make_unique<AppendJob>()),
      existing_members_(std::move(data.existing_members)) {}

RaftDriver::~RaftDriver() = default;

// What Raft gets to see of the log on the disk:
//
//   snapshot ..... applied ......... last entry
//   |  known as applied |  handed out again once it is committed
Status RaftDriver::restore_log(datadir::DataDir& data, const raft::ConfState& conf_state) {
  if (data.snapshot.index > Index(0)) {
    auto snapshot = std::make_shared<raft::Snapshot>();
    snapshot->index = data.snapshot.index;
    snapshot->term = data.snapshot.term;
    snapshot->conf_state = data.snapshot.conf_state;
    Status adopted = log_.apply_snapshot(std::move(snapshot));
    VERIFY(adopted.ok());
  }
  const std::vector<raft::Entry> entries = to_raft(std::move(data.log.entries));
  const Index last = entries.empty() ? data.snapshot.index : entries.back().index;
  if (applied_ > last) {
    return Status(base::Code::kDataLoss, "the store of " + config_.member_dir() + " holds entry " +
                                             std::to_string(applied_.value()) + " but the log ends at " +
                                             std::to_string(last.value()) + ": the log was damaged or replaced; " +
                                             std::string(storage::kWayOut));
  }
  log_.append(entries);
  // The configuration as of what is applied: earlier conf changes are not handed out again.
  if (applied_ > data.snapshot.index) VERIFY(log_.create_snapshot(applied_, &conf_state, "").ok());
  return {};
}

raft::Config RaftDriver::raft_config() const {
  raft::Config options;
  options.id = node_.id();
  options.election_ticks = static_cast<int>(config_.election_ticks());
  options.message_bytes_max = kMessageBytesMax;
  options.inflight_messages_max = kInflightMessagesMax;
  options.inflight_bytes_max = kInflightBytesMax;
  options.check_quorum = true;
  options.pre_vote = config_.pre_vote;
  options.async_storage_writes = true;
  options.apply_unsaved = true;
  options.logger = logger_.get();
  options.seed = environment_.seed;
  return options;
}

Status RaftDriver::start(datadir::DataDir& data, Index applied, Term applied_term, const raft::ConfState& conf_state) {
  // 1. Where the store stands, and the log behind it.
  applied_ = applied;
  applied_term_ = applied_term;
  conf_state_ = conf_state;
  if (Status restored = restore_log(data, conf_state); !restored.ok()) return restored;
  saved_ = log_.last_index();

  // 2. Term, vote and commit index. A commit index that moved without anything else is not synced: what the store has applied
  // was committed.
  hard_state_ = data.log.state;
  const raft::HardState state{hard_state_.term, hard_state_.vote, std::max({hard_state_.commit, applied, data.snapshot.index})};
  log_.set_hard_state(state);
  committed_ = state.commit;

  // 3. Raft itself.
  raft::Config options = raft_config();
  options.storage = &log_;
  options.applied = applied_;
  raft_ = std::make_unique<raft::RawNode>(options);
  elections_ = std::make_unique<Elections>(node_, *this, *raft_, environment_);
  snapshots_ =
      std::make_unique<LogSnapshots>(node_, *this, raft_->raft(), log_, snap_dir_, environment_, data.snapshot.index);
  snapshots_->set_durable(applied, applied_term);
  g_member = node_.id().value();
  base::set_fatal_context(where_we_stand);

  // 4. A new cluster begins with its members in the log; each of them writes the same entries (wire-and-disk 2.2).
  if (!data.bootstrap_members.empty()) {
    std::vector<raft::ConfChange> members;
    for (const cluster::Member& member : data.bootstrap_members) {
      members.push_back({0, raft::ConfChangeType::kAddNode, member.id, member_json(member)});
    }
    raft_->bootstrap(members);
    founding_ = true;
  }
  return {};
}

Term RaftDriver::term() const { return raft_->raft().term(); }
bool RaftDriver::knows_all_writes() const {
  const raft::Raft& raft = raft_->raft();
  const bool is_alone = raft.group().progress().size() == 1 && raft.group().find(raft.id()) != nullptr;
  return raft.role() == raft::Role::kLeader && is_alone && applied_term_ == raft.term() && applied() >= others_knew_;
}

std::string RaftDriver::status_json() const { return raft::to_json(raft_->status()); }

void RaftDriver::tick() {
  if (held_up()) return;
  raft_->tick();
  save_commit_now_ = unsaved_commit_;
  // For so long a quorum has had what our disk has not, and the disk has got nothing done: others work. We would apply less and
  // less, keep all that the others commit in memory, and know nothing of new leases.
  const raft::Raft& raft = raft_->raft();
  const bool is_behind = raft.role() == raft::Role::kLeader && committed_ > saved_;
  job_->ticks_behind = is_behind ? job_->ticks_behind + 1 : 0;
  const uint64_t election = config_.election_ticks();
  const bool is_due = job_->ticks_behind % (kElectionsBetweenTries * election) == kElectionsOfPatience * election;
  if (const NodeId next = is_due ? successor() : base::kNoNode; next != base::kNoNode) {
    base::log::warn("the disk stands still; handing over the leadership",
                    {{"local-member-id", base::hex(node_.id().value())}, {"transferee-member-id", base::hex(next.value())}});
    transfer_leader(next);
  }
  wake();
}

void RaftDriver::campaign_if_alone() {
  if (!alone() || raft_->raft().role() != raft::Role::kFollower || !idle()) return;
  raft_->campaign();
  wake();
}

void RaftDriver::wake() {
  if (turn_posted_) return;
  turn_posted_ = true;
  environment_.loop.post([this] {
    turn_posted_ = false;
    turn();
  });
}

Status RaftDriver::propose(std::shared_ptr<const std::string> data) {
  if (!reaches_leader() || full()) return Status(base::Code::kUnavailable, std::string(raft::kProposalDropped));
  Status proposed = raft_->propose(std::move(data));
  if (proposed.ok()) wake();
  return proposed;
}

Status RaftDriver::propose_conf_change(const raft::ConfChange& change) {
  Status proposed = raft_->propose_conf_change(change);
  if (proposed.ok()) wake();
  return proposed;
}

// What is sent to a leader that cannot be reached is lost, and its client would wait in vain.
bool RaftDriver::reaches_leader() const {
  const NodeId leader = raft_->raft().leader();
  if (environment_.peers == nullptr) return leader != base::kNoNode;
  return leader == node_.id() || (leader != base::kNoNode && environment_.peers->reaches(leader));
}

bool RaftDriver::full() const {
  const raft::Raft& raft = raft_->raft();
  return raft.role() == raft::Role::kLeader && raft.uncommitted_bytes() >= kUncommittedBytesMax;
}

// A leader that hands over takes none, nor does one that is full, and nobody does while there is no leader.
bool RaftDriver::takes_proposals() const { return raft_->raft().leader() != base::kNoNode && !hands_over() && !full(); }

bool RaftDriver::hands_over() const { return raft_->raft().lead_transferee() != base::kNoNode; }
bool RaftDriver::leads() const { return raft_->raft().role() == raft::Role::kLeader && !hands_over(); }

void RaftDriver::propose_or_hold(uint64_t id, std::shared_ptr<const std::string> data, std::function<bool()> awaited) {
  if (held_proposals_.empty() && propose(data).ok()) return;
  const size_t bytes = data->size();
  held_proposals_.add({bytes, std::move(awaited), [this, data = std::move(data)] { return propose(data).ok(); }, id});
}

void RaftDriver::propose_or_hold(const raft::ConfChange& change, std::function<bool()> awaited) {
  const size_t bytes = change.context.size();
  auto propose = [this, change] { return reaches_leader() && propose_conf_change(change).ok(); };
  propose_or_hold_change({bytes, std::move(awaited), std::move(propose), change.id}, change);
}

// Raft takes one change at a time, and a new leader none before it has applied what it found in its log: an empty entry would
// take the place of one that comes too soon, and its client would wait in vain. Our own has when the first entry of its term is
// applied. One written in Go counts that as applied only when its disk has what came next.
bool RaftDriver::takes_changes() const {
  if (!takes_proposals() || applied_term_ != term() || raft_->raft().awaits_conf_change()) return false;
  const base::Duration settling = kBeatsToSettle * std::chrono::milliseconds(config_.heartbeat_ms);
  return leads() || environment_.loop.clock().now() - leader_since_ >= settling;
}

void RaftDriver::propose_or_hold_change(HeldProposals::Held held, const raft::ConfChange& change) {
  bool removes_us = change.type == raft::ConfChangeType::kRemoveNode && change.node_id == node_.id();
  held.propose = [this, change, removes_us, waited = !held_changes_.empty(), propose = std::move(held.propose)]() mutable {
    if (!takes_changes()) {
      waited = true;
      return false;
    }
    // Those before it may have left too few members that have ever started. Its client waits its time out, as with etcd.
    if (waited && leads() && config_.strict_reconfig_check && !may_make(node_.membership(), change)) return true;
    // Who leads and is to go hands over first, if it can: the others would wait for an election, and what they gave us be lost.
    const NodeId next = std::exchange(removes_us, false) && leads() ? successor() : base::kNoNode;
    if (next == base::kNoNode) return propose();
    transfer_leader(next);
    return false;
  };
  if (!held_changes_.empty() || !held.propose()) held_changes_.add(std::move(held));
}

// Another member's: it took us for the leader, and its client would wait its time out.
HeldProposals::Held RaftDriver::foreign(raft::Message message) {
  const size_t bytes = sizeof message + raft::payload_size(message.entries);
  const base::Clock& clock = environment_.loop.clock();
  const auto awaited = [&clock, deadline = clock.now() + node_.request_timeout()] { return clock.now() < deadline; };
  return {bytes, awaited, [this, message = std::move(message)] {
            if (!takes_proposals()) return false;
            (void)raft_->step(raft::Message(message));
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
  return ids;
}

void RaftDriver::drop_late_proposals() {
  held_proposals_.drop_late();
  held_changes_.drop_late();
}

void RaftDriver::request_read_index(std::string context) {
  raft_->read_index(std::move(context));
  handle_ready();  // The question leaves in this turn: the reader waits for the way there and back.
  wake();
}

// One batch: all that arrived since the last turn.
void RaftDriver::turn() {
  if (held_up()) return;
  // 1. What Raft has to say: messages leave, entries wait for the disk, committed ones to be applied.
  const bool any = handle_ready() || before_save_.reopened();
  if (any && !FAILPOINT_PASS(raftBeforeSave, before_save_, environment_.loop, [this] { wake(); })) return;
  // 2. To the disk, unless it is at work: then the next batch collects. What needs no disk is answered, and Raft may go on.
  while (answer_without_disk()) handle_ready();
  start_append();
  // 3. To the store.
  apply_some();
  g_term.store(term().value(), std::memory_order_relaxed);
  g_committed.store(committed_.value(), std::memory_order_relaxed);
  g_applied.store(applied_.value(), std::memory_order_relaxed);
  // 4. Reads whose index is applied by now, proposals that waited for a leader, the engine's next commit.
  node_.after_turn();
}

bool RaftDriver::handle_ready() {
  bool any = false;
  for (; raft_->has_ready(); any = true) {
    raft::Ready ready = raft_->take_ready();
    if (ready.soft_state && ready.soft_state->leader != leader_) {
      const NodeId before = std::exchange(leader_, ready.soft_state->leader);
      leader_since_ = environment_.loop.clock().now();
      log_leader(before, leader_);
      heartbeats_.clear();
      node_.on_leader_change(before, leader_);
    }
    if (ready.hard_state) committed_ = std::max(committed_, ready.hard_state->commit);
    for (const raft::ReadState& read : ready.read_states) node_.on_read_state(read.context, read.index);
    pass_on(std::move(ready.messages));
  }
  if (any && raft_->raft().role() == raft::Role::kLeader) FAILPOINT(raftBeforeLeaderSend);
  flush_outbox();
  return any;
}

// Each message to the one it is for: the disk, the applier, another member.
void RaftDriver::pass_on(std::vector<raft::Message> messages) {
  // A candidate asks for votes when its own term is saved. Elected before that and gone, it could be elected again in the same
  // term, and would write other entries with the same index and term.
  std::vector<raft::Message> candidacies;
  for (raft::Message& message : messages) {
    if (message.type == raft::MessageType::kVote) {
      candidacies.push_back(std::move(message));
    } else if (message.to == raft::kLocalAppendThread) {
      std::move(candidacies.begin(), candidacies.end(), std::back_inserter(message.responses));
      candidacies.clear();
      if (message.snapshot != nullptr) VERIFY(log_.apply_snapshot(message.snapshot).ok());
      log_.append(message.entries);  // Readable at once: the unstable part of the log shares the entries.
      // They may take the place of others, which the disk has.
      if (!message.entries.empty()) saved_ = std::min(saved_, Index(message.entries.front().index - 1));
      appends_.push_back(std::move(message));
    } else if (message.to == raft::kLocalApplyThread) {
      to_apply_.push_back({std::move(message.entries), 0, std::move(message.responses)});
    } else if (message.type == raft::MessageType::kSnap) {
      send_snapshot(std::move(message));
    } else {
      if (message.type == raft::MessageType::kHeartbeat) observe_heartbeat(message.to);
      send(std::move(message));  // A leader's appends leave here, while its own disk has not even begun (thesis 10.2.1).
    }
  }
  VERIFY(candidacies.empty());  // They come with a new term, which is to be saved.
}

// A leader whose disk or processor is too busy is late: its followers may call an election.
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
  node_.metrics().heartbeat_send_failures.add();
}

// What a storage message of ours answers: for us, or, now that the disk has it, for another member.
void RaftDriver::step_own(raft::Message response) {
  if (response.to != node_.id()) return send(std::move(response));
  const Status stepped = raft_->step(std::move(response));
  // Removed meanwhile: Raft rejects responses from non-members.
  VERIFY(stepped.ok() || raft_->raft().group().find(node_.id()) == nullptr);
}

// With the disk at rest, what changes nothing but the commit index is answered at once: a commit index may be lost, so it is
// written with the next entries, or at the next tick. False: the front of the queue is not of that kind.
bool RaftDriver::answer_without_disk() {
  if (disk_busy_ || appends_.empty()) return false;
  raft::Message& front = appends_.front();
  const bool same = front.term == Term(0) || (front.term == hard_state_.term && front.vote == hard_state_.vote);
  if (!same || !front.entries.empty() || front.snapshot != nullptr) return false;
  if (front.term != Term(0)) {
    hard_state_.commit = front.commit;
    unsaved_commit_ = true;
  }
  std::vector<raft::Message> responses = std::move(front.responses);
  appends_.pop_front();
  for (raft::Message& response : responses) step_own(std::move(response));
  return true;
}

// Disk thread. Leaders from 3.8 on leave out what older versions want to find in the file.
Status RaftDriver::complete(storage::SnapFile& received) const {
  if (!received.data.empty()) return {};
  base::Result<std::string> members =
      datadir::v2_store_json_of(environment_.files, datadir::received_database_path(config_.snap_dir(), received.index));
  if (members.ok()) received.data = std::move(*members);
  return members.status();
}

// One write and one sync for all that waits. While they run, the next batch collects: commits are grouped without a timer.
void RaftDriver::start_append() {
  const bool save_commit = unsaved_commit_ && (save_commit_now_ || node_.stopping());
  if (disk_busy_ || (appends_.empty() && !snapshots_->has_record() && !save_commit)) return;
  AppendJob& job = *job_;
  fill(job);
  job.state = unsaved_commit_ ? hard_state_ : storage::HardState();
  unsaved_commit_ = save_commit_now_ = false;
  wal_->encode(job.entries, job.state, &job.batch, job.snapshot.get());
  disk_busy_ = true;
  environment_.disk.submit([this, &job] { write(job); }, [this, &job] { finish_append(job.done); });
}

// Takes the append requests from the front of the queue:
//
//   appends_   [entries 5 6] [entries 7] [snapshot 90] [entries 91]
//               job 1 ----------------->  job 2 ---->   job 3
void RaftDriver::fill(AppendJob& job) {
  job.snapshot = snapshots_->take_record();
  job.entries.clear();
  job.responses.clear();
  job.received.reset();
  size_t taken = 0;
  for (raft::Message& message : appends_) {
    if (message.snapshot != nullptr) {
      // Alone: what was to be written before it is answered before it, and it takes a record of its own.
      if (taken > 0 || job.snapshot != nullptr) break;
      take_snapshot(message.snapshot, job);
    }
    ++taken;
    for (const raft::Entry& entry : message.entries) job.entries.push_back(to_storage(entry));
    if (message.term != Term(0)) {
      hard_state_ = {message.term, message.vote, message.commit};
      unsaved_commit_ = true;
    }
    std::move(message.responses.begin(), message.responses.end(), std::back_inserter(job.responses));
    if (job.received != nullptr) break;
  }
  appends_.erase(appends_.begin(), appends_.begin() + static_cast<ptrdiff_t>(taken));
}

void RaftDriver::take_snapshot(const raft::SnapshotPtr& snapshot, AppendJob& job) const {
  job.received = snapshot;
  job.snap_file = std::make_unique<storage::SnapFile>();
  job.snap_file->index = snapshot->index;
  job.snap_file->term = snapshot->term;
  job.snap_file->conf_state = snapshot->conf_state;
  // Members from 3.8 on leave it empty; a 3.6 that finds such a file does not start.
  job.snap_file->data = snapshot->data.empty() ? cluster::v2_store_json(node_.membership()) : snapshot->data;
  job.snapshot =
      std::make_unique<storage::WalSnapshot>(storage::WalSnapshot{snapshot->index, snapshot->term, job.snap_file->conf_state});
}

// Disk thread. The file of a snapshot comes before the record that names it.
void RaftDriver::write(AppendJob& job) {
  const base::Clock& clock = environment_.loop.clock();
  const base::Instant before = clock.now();
  base::Instant written = before;
  job.done = Status();
  if (job.received != nullptr) {
    FAILPOINT(raftBeforeSaveSnap);
    job.done = complete(*job.snap_file);
    if (job.done.ok()) job.done = snap_dir_.save(*job.snap_file);
  }
  if (job.snapshot != nullptr) FAILPOINT(raftBeforeWALSaveSnaphot);
  if (job.done.ok()) job.done = wal_->write(job.batch, [&written, &clock] { written = clock.now(); });
  if (job.received != nullptr) FAILPOINT(raftAfterSaveSnap);
  job.write_took = written - before;
  job.sync_took = clock.now() - written;
  job.wants_preparing = job.done.ok() && wal_->wants_preparing();
}

void RaftDriver::finish_append(const Status& done) {
  // 1. After a failed sync nobody knows what is on the disk: never try again.
  if (!done.ok()) base::fatal("raft log: the state of the disk is unknown after a failed write: " + done.to_string());
  AppendJob& job = *job_;
  if (!FAILPOINT_PASS(raftAfterSave, after_save_, environment_.loop, [this] { finish_append(job_->done); })) return;
  job.ticks_behind = 0;
  count_append(job);
  note_saved(job);
  if (job.received != nullptr) {
    FAILPOINT(raftBeforeApplySnap);
    snapshots_->on_received(job.received->index);
    FAILPOINT(raftAfterApplySnap);
  }
  if (job.snapshot != nullptr) {
    release_segments(job);
    job.snapshot.reset();
  }

  // 2. What was promised on condition that it is saved: votes, acknowledgements. A snapshot is answered when it is installed.
  std::vector<raft::Message> responses;
  responses.swap(job.responses);
  if (job.received != nullptr) return install(std::move(job.received), std::move(responses));
  disk_busy_ = false;
  for (raft::Message& response : responses) step_own(std::move(response));
  if (raft_->raft().role() != raft::Role::kLeader) FAILPOINT(raftBeforeFollowerSend);
  flush_outbox();
  FAILPOINT(raftBeforeAdvance);

  // 3. The next batch has collected meanwhile.
  turn();
  if (!disk_busy_ && job.wants_preparing) prepare_log();
}

// How far the log on the disk is ours of now: entries that wait for it may replace some of what it has.
//
//   on the disk   1 2 3 4 5 6      waiting   [4 5]      saved_ = 3
void RaftDriver::note_saved(const AppendJob& job) {
  if (job.received != nullptr) saved_ = job.received->index;
  if (!job.entries.empty()) saved_ = job.entries.back().index;
  for (const raft::Message& waiting : appends_) {
    if (!waiting.entries.empty()) saved_ = std::min(saved_, Index(waiting.entries.front().index - 1));
  }
  node_.commits().on_saved();
}

void RaftDriver::count_append(const AppendJob& job) {
  Metrics& metrics = node_.metrics();
  metrics.wal_write_duration.observe_ns(job.write_took.count());
  metrics.wal_write_bytes.add(static_cast<double>(job.batch.bytes()));
  if (!job.batch.must_sync()) return;
  metrics.wal_fsync_duration.observe_ns(job.sync_took.count());
  if (job.sync_took > kSlowSync) {
    base::log::warn("slow fdatasync", {base::log::Field::duration("took", job.sync_took.count()),
                                       base::log::Field::duration("expected-duration", base::Duration(kSlowSync).count())});
  }
}

// Up to the snapshot that the log knows of now: there may be a newer one that waits for the next batch.
void RaftDriver::release_segments(const AppendJob& job) {
  auto first_locked = std::make_shared<uint64_t>(0);
  environment_.disk.submit(
      [this, first_locked, index = job.snapshot->index, received = job.received != nullptr] {
        const Status released = wal_->release_to(index);
        if (received) FAILPOINT(raftAfterWALRelease);
        if (!released.ok()) base::log::warn("failed to release WAL files", {{"error", released}});
        *first_locked = wal_->first_locked();
      },
      [this, first_locked] {
        if (config_.max_wals == 0) return;
        // Beside the log's thread: it takes as long as many syncs.
        const auto purge = [this, first_locked, keep = config_.max_wals, unread = snapshots_->read_to()] {
          const std::string dir = config_.effective_wal_dir();
          const Status purged = storage::Wal::purge(environment_.files, dir, keep, *first_locked, unread).status();
          if (!purged.ok()) base::log::warn("failed to purge WAL files", {{"error", purged}});
        };
        environment_.helper.submit(purge, [] {});
      });
}

// While no batch waits, the log is zero-filled ahead, one slice a time.
void RaftDriver::prepare_log() {
  if (preparing_) return;
  preparing_ = true;
  auto more = std::make_shared<base::Result<bool>>(false);
  environment_.disk.submit([this, more] { *more = wal_->prepare(); },
                           [this, more] {
                             preparing_ = false;
                             if (!more->ok()) base::fatal("raft log: cannot prepare space: " + more->status().to_string());
                             if (**more && !disk_busy_) prepare_log();
                           });
}

void RaftDriver::apply_some() {
  if (node_.installing() || before_entry_.closed() || before_conf_change_.closed()) return;
  // An entry with more effects than memory should hold goes on as the engine takes them: while that writes a part, the next is
  // made.
  const bool is_ahead = node_.backend().pending_bytes() >= 2 * storage::BackendOptions().commit_bytes_max;
  if (mid_entry_ && is_ahead && node_.backend().commit_running()) return;
  if (!to_apply_.empty()) {
    (void)applying_.resume();
    mid_entry_ = in_entry_;
    if (mid_entry_) return wake();
    if (!batch_done_) return;
  }
  if (raft_->has_ready() || (!to_apply_.empty() && !node_.backend().must_wait())) wake();
  snapshots_->look();
}

void RaftDriver::apply_turns() {
  for (;;) {
    batch_done_ = apply_batch();
    base::Fiber::pause();
  }
}

// What is left of an entry that was begun, without pauses.
void RaftDriver::finish_entry() {
  if (!std::exchange(mid_entry_, false)) return;
  (void)applying_.hurry();
  VERIFY(!in_entry_);
}

// False: something holds up what comes next.
bool RaftDriver::apply_batch() {
  const base::Clock& clock = environment_.loop.clock();
  const base::Instant end = clock.now() + kApplyTurn;
  size_t budget = kApplyEntriesPerTurn;
  while (!to_apply_.empty() && budget > 0 && !node_.backend().must_wait()) {
    ApplyJob& job = to_apply_.front();
    for (; job.next < job.entries.size() && budget > 0; ++job.next, --budget) {
      if (!may_apply(job.entries[job.next])) return false;
      apply_entry(job.entries[job.next]);
      if (budget % 16 == 0 && clock.now() >= end) budget = 1;
    }
    if (job.next < job.entries.size()) break;
    std::vector<raft::Message> responses = std::move(job.responses);
    to_apply_.pop_front();
    for (raft::Message& response : responses) step_own(std::move(response));
  }
  return true;
}

// False while a failpoint holds up what comes next.
bool RaftDriver::may_apply(const raft::Entry& entry) {
  base::Loop& loop = environment_.loop;
  if (entry.type == raft::EntryType::kConfChange) {
    return FAILPOINT_PASS(beforeApplyOneConfChange, before_conf_change_, loop, [this] { wake(); });
  }
  return FAILPOINT_PASS(beforeApplyOneEntryNormal, before_entry_, loop, [this] { wake(); });
}

void RaftDriver::apply_entry(const raft::Entry& entry) {
  VERIFY(entry.index == applied_ + 1);
  applied_ = entry.index;
  applied_term_ = entry.term;
  snapshots_->on_applied(entry.payload().size());
  committed_ = std::max(committed_, entry.index);
  if (entry.type == raft::EntryType::kConfChange) return apply_conf_change(entry);
  VERIFY(entry.type == raft::EntryType::kNormal);  // Nobody writes the other kind (wire-and-disk 4.9).
  in_entry_ = true;
  node_.applier().apply(entry.index, entry.term, entry.data);
  in_entry_ = false;
}

void RaftDriver::apply_conf_change(const raft::Entry& entry) {
  raft::ConfChange change = node_.applier().apply_conf_change(entry.index, entry.term, entry.data);
  if (raft_->raft().log().pending_snapshot() == nullptr) {
    conf_state_ = raft_->apply_conf_change(change);
    others_knew_ = raft_->raft().log().committed();
  } else {
    // Raft already has the configuration of a received snapshot, which is newer. The store has not: until the snapshot is
    // installed, its row tells who was in the group at this entry.
    //   entries   ... add 4   remove 4 ... snapshot        raft: (1 2 3), of the snapshot
    //                 ^ applied now                        store: (1 2 3 4), and then that of the snapshot
    base::Result<raft::ConfState> changed = raft::changed(conf_state_, raft::as_v2(change));
    if (!changed.ok()) base::fatal("cannot apply a committed change of the members: " + changed.status().to_string());
    conf_state_ = std::move(*changed);
  }
  node_.applier().save_conf_state(conf_state_);
  sync_peers();
}

// --- the other members ------------------------------------------------------------------------------------------------------

void RaftDriver::start_peers() {
  if (environment_.peers == nullptr) return;
  environment_.peers->start(*this);
  sync_peers();
  elections_->start(founding_);
}

void RaftDriver::sync_peers() {
  if (environment_.peers == nullptr) return;
  const cluster::Membership& membership = node_.membership();
  if (membership.find(node_.id()) == nullptr && !membership.is_removed(node_.id())) {
    // A newcomer whom the log has not told yet: those who told us of the cluster.
    for (const cluster::Member& member : existing_members_) {
      if (member.id == node_.id() || known_peers_.contains(member.id)) continue;
      environment_.peers->add_peer(member.id, member.peer_urls);
      known_peers_[member.id] = member.peer_urls;
    }
    return;
  }
  const std::string self = base::hex(node_.id().value());
  for (auto known = known_peers_.begin(); known != known_peers_.end();) {
    if (membership.find(known->first) != nullptr) {
      ++known;
      continue;
    }
    environment_.peers->remove_peer(known->first, membership.is_removed(known->first));
    node_.metrics().known_peers.with({self, base::hex(known->first.value())}).set(0);
    known = known_peers_.erase(known);
  }
  for (const auto& [id, member] : membership.members()) {
    if (id == node_.id() || member.peer_urls.empty()) continue;
    const auto known = known_peers_.find(id);
    if (known != known_peers_.end() && known->second == member.peer_urls) continue;
    environment_.peers->add_peer(id, member.peer_urls);
    node_.metrics().known_peers.with({self, base::hex(id.value())}).set(1);
    known_peers_[id] = member.peer_urls;
  }
  for (const NodeId id : membership.removed()) environment_.peers->remove_peer(id, true);
}

void RaftDriver::send(raft::Message message) {
  if (environment_.peers == nullptr) return;
  outbox_.push_back(to_wire(std::move(message)));
}

void RaftDriver::flush_outbox() {
  if (!outbox_.empty()) environment_.peers->send(std::exchange(outbox_, {}));
}

Status RaftDriver::step(raft::Message message) {
  Status stepped = raft_->step(std::move(message));
  wake();
  return stepped;
}

base::Result<bool> RaftDriver::step_snapshot(raft::Message message) {
  const Index index = message.snapshot->index;
  if (Status stepped = step(std::move(message)); !stepped.ok()) return stepped;
  const raft::SnapshotPtr pending = raft_->raft().log().pending_snapshot();
  return (pending != nullptr && pending->index == index) || node_.installs(index);
}

void RaftDriver::on_messages(std::vector<wire::RaftMessage> messages) {
  put_appends_in_order(messages);
  for (wire::RaftMessage& wire_message : messages) {
    if (wire_message.to != node_.id() || FAILPOINT_RETURNS(raftDropHeartbeat)) continue;
    std::optional<raft::Message> message = from_wire(std::move(wire_message));
    if (!message) continue;
    if (message->type == raft::MessageType::kProp &&
        !std::all_of(message->entries.begin(), message->entries.end(), can_apply)) {
      base::log::warn("dropped a proposal of another member that no member could apply",
                      {{"from", base::hex(message->from.value())}});
      continue;
    }
    const bool is_proposal = message->type == raft::MessageType::kProp;
    if (const auto change = is_proposal ? change_among(message->entries) : std::nullopt) {
      propose_or_hold_change(foreign(std::move(*message)), *change);
      continue;
    }
    if (is_proposal && !takes_proposals()) {
      held_proposals_.add(foreign(std::move(*message)));
      continue;
    }
    if (comes_early(*message)) {
      hold_early(std::move(*message));
      continue;
    }
    // What is refused (a stranger's answer) has nobody to tell.
    (void)raft_->step(std::move(*message));
    step_early(raft_->raft().log().last_index());
  }
  // The last ones of a quorum's answers change nothing.
  if (raft_->has_ready()) wake();
}

bool RaftDriver::comes_early(const raft::Message& message) const {
  const raft::Raft& raft = raft_->raft();
  return message.type == raft::MessageType::kApp && message.from == raft.leader() && message.term == raft.term() &&
         message.index > raft.log().last_index() && !early_appends_.full();
}

void RaftDriver::hold_early(raft::Message message) {
  if (early_appends_.empty()) {
    early_appends_end_ = environment_.loop.after(kEarlyAppendWait, [this] {
      step_early(Index(UINT64_MAX));  // Raft says what is missing.
      wake();
    });
  }
  early_appends_.hold(std::move(message));
}

void RaftDriver::step_early(Index last) {
  if (early_appends_.empty()) return;
  while (std::optional<raft::Message> append = early_appends_.take(last)) {
    (void)raft_->step(std::move(*append));
    last = std::max(last, raft_->raft().log().last_index());
  }
  if (early_appends_.empty()) environment_.loop.cancel(early_appends_end_);
}

void RaftDriver::on_unreachable(NodeId id) {
  raft_->report_unreachable(id);
  wake();
}

void RaftDriver::on_snapshot_sent(NodeId id, bool sent) {
  if (sent) {
    base::log::info("sent merged snapshot", {{"from", base::hex(node_.id().value())}, {"to", base::hex(id.value())}});
  }
  snapshots_->end_sending(sent);
  raft_->report_snapshot(id, !sent);
  wake();
}

void RaftDriver::on_gone(NodeId id) { elections_->on_gone(id); }
void RaftDriver::on_self_removed() { node_.on_removed(base::Duration(0)); }

void RaftDriver::transfer_leader(NodeId to) {
  raft_->transfer_leader(to);
  wake();
}

NodeId RaftDriver::successor() const {
  using Worth = std::tuple<bool, Index>;  // heard of lately; what it has
  std::optional<Worth> best;
  NodeId next = base::kNoNode;
  for (const auto& [id, progress] : raft_->raft().group().progress()) {
    if (id == node_.id() || progress.is_learner || environment_.peers == nullptr || !environment_.peers->reaches(id)) continue;
    const Worth worth{progress.recent_active, progress.match};
    if (best && worth <= *best) continue;
    best = worth;
    next = id;
  }
  return next;
}

void RaftDriver::on_durable(Index index, Term term) {
  snapshots_->set_durable(index, term);
  snapshots_->look();
  wake();  // Applying may have waited for the engine.
}

// Raft's snapshot only says that the log does not reach back far enough: the store as it is now goes out, and its index.
void RaftDriver::send_snapshot(raft::Message message) {
  const NodeId to = message.to;
  base::Result<std::unique_ptr<peer::SnapshotBody>> body = Status(base::Code::kResourceExhausted, "too many under way");
  if (environment_.peers != nullptr && snapshots_->may_send() && !node_.installing() && !mid_entry_) {
    body = open_snapshot_body(node_);
  }
  if (!body.ok()) {
    base::log::warn("cannot send a database snapshot", {{"to", base::hex(to.value())}, {"error", body.status()}});
    return environment_.loop.post([this, to] { raft_->report_snapshot(to, true); });
  }
  auto snapshot = std::make_shared<raft::Snapshot>();
  snapshot->index = applied_;
  snapshot->term = applied_term_;
  snapshot->conf_state = conf_state_;
  snapshot->data = cluster::v2_store_json(node_.membership());
  message.snapshot = std::move(snapshot);
  snapshots_->begin_sending();
  base::log::info(
      "sending merged snapshot",
      {{"from", base::hex(node_.id().value())}, {"to", base::hex(to.value())}, {"snapshot-index", applied_.value()}});
  environment_.peers->send_snapshot(to_wire(std::move(message)), std::move(*body));
}

// The snapshot is in the log. What was committed before it is applied first, because its proposers wait for it.
void RaftDriver::install(raft::SnapshotPtr snapshot, std::vector<raft::Message> responses) {
  finish_entry();
  while (!to_apply_.empty()) {
    ApplyJob job = std::move(to_apply_.front());
    to_apply_.pop_front();
    for (; job.next < job.entries.size(); ++job.next) apply_entry(job.entries[job.next]);
    for (raft::Message& response : job.responses) step_own(std::move(response));
  }
  VERIFY(snapshot->index > applied_);
  auto answers = std::make_shared<std::vector<raft::Message>>(std::move(responses));
  node_.install_snapshot(snapshot->index, snapshot->term, datadir::received_database_path(config_.snap_dir(), snapshot->index),
                         [this, snapshot, answers] {
                           applied_ = snapshot->index;
                           applied_term_ = snapshot->term;
                           snapshots_->set_durable(applied_, applied_term_);
                           committed_ = std::max(committed_, snapshot->index);
                           conf_state_ = snapshot->conf_state;
                           node_.applier().save_conf_state(conf_state_);
                           disk_busy_ = false;
                           for (raft::Message& answer : *answers) step_own(std::move(answer));
                           flush_outbox();
                           sync_peers();
                           wake();
                         });
}

void RaftDriver::log_leader(NodeId from, NodeId to) {
  const std::string self = base::hex(node_.id().value()), term_text = std::to_string(term().value());
  std::string text = "raft.node: " + self;
  if (to == base::kNoNode)
    text += " lost leader " + base::hex(from.value());
  else if (from == base::kNoNode)
    text += " elected leader " + base::hex(to.value());
  else
    text += " changed leader from " + base::hex(from.value()) + " to " + base::hex(to.value());
  logger_->write(raft::LogLevel::kInfo, text + " at term " + term_text);
}

}  // namespace member
