#include "member/node.h"

#include <google/protobuf/message.h>

#include <algorithm>
#include <span>
#include <thread>

#include "base/bytes.h"
#include "base/failpoint/failpoint.h"
#include "base/log.h"
#include "base/metrics.h"
#include "base/text/utf8.h"
#include "base/verify.h"
#include "cluster/conf_state_json.h"
#include "cluster/memory_plan.h"
#include "cluster/v2_store.h"
#include "datadir/force_new_cluster.h"
#include "datadir/member_database.h"
#include "datadir/takeover/downgrade_guard.h"
#include "datadir/takeover/member_rows.h"
#include "member/access/access.h"
#include "member/admission/admission.h"
#include "member/errors.h"
#include "member/integrity/copy_remover.h"
#include "member/integrity/corruption_checker.h"
#include "member/integrity/disk_liveness.h"
#include "member/integrity/go_comparison.h"
#include "member/integrity/lineage_keeper.h"
#include "member/integrity/self_repair.h"
#include "member/leases.h"
#include "member/maintenance/auto_compactor.h"
#include "member/maintenance/defragmenter.h"
#include "member/maintenance/index_keeper.h"
#include "member/metrics.h"
#include "member/operations/fitness_check.h"
#include "member/operations/leader_placement.h"
#include "member/quota/quota_check.h"
#include "member/quota/quota_report.h"
#include "member/replication/raft_driver.h"
#include "member/replication/reconfiguration.h"
#include "member/space/space_limit.h"
#include "member/versions/release_monitor.h"
#include "member/versions/version_monitor.h"
#include "member/watch/leader_guard.h"
#include "member/watch/watchers.h"
#include "membership.pb.h"
#include "mvcc/task.h"
#include "raft/membership.h"
#include "storage/keyspace.h"
#include "storage/leveldb/seal.h"
#include "storage/recovery_advice.h"
#include "wire/canonical_check.h"

namespace member {
namespace {

using base::Index;
using base::LeaseId;
using base::NodeId;
using base::Status;
using base::Term;
using storage::Bucket;

// The row's key, LevelDB's sequence number and lengths, and its share of filter and index.
constexpr uint64_t kEngineBytesPerRow = 18 + 8 + 4 + 2;
constexpr uint64_t kEngineBytesPerLease = 9 + 14 + 8 + 4 + 2;  // the same with the row's value
constexpr uint64_t kSmallBucketsBytes = 4096;          // members, versions, the applied index: used even by an empty store
constexpr uint64_t kLeaseBytesParallelMin = 1u << 20;  // above this, reading leases on a second thread is faster
constexpr base::Duration kPublishRetry = std::chrono::seconds(1);
constexpr base::Duration kVerifyStoreDelay = std::chrono::milliseconds(500);  // so that the start itself is not delayed

// Adapters for callbacks, used off the hot path.
class CallbackWaiter final : public Waiter {
 public:
  explicit CallbackWaiter(std::function<void(const Status&)> done) : done_(std::move(done)) {}
  void done(Outcome outcome) override { done_(outcome.status); }

 private:
  std::function<void(const Status&)> done_;
};

class CallbackReader final : public Reader {
 public:
  CallbackReader(std::function<void(const Status&)> done, bool needs_quorum, bool needs_state = true)
      : done_(std::move(done)), needs_quorum_(needs_quorum), needs_state_(needs_state) {}
  void read(const Status& status) override { done_(status); }
  bool needs_quorum() const override { return needs_quorum_; }
  bool needs_state() const override { return needs_state_; }

 private:
  std::function<void(const Status&)> done_;
  const bool needs_quorum_, needs_state_;
};

// Requests that members make about themselves. They are exempt from the size limit, or a member could never become ready.
bool is_cluster_metadata(wire::Op op) {
  return op == wire::Op::kClusterMemberAttrSet || op == wire::Op::kClusterVersionSet || op == wire::Op::kDowngradeInfoSet;
}

void log_recovered(const cluster::Membership& membership, NodeId self) {
  for (const auto& [id, member] : membership.members()) {
    base::log::info("recovered/added member from store", {{"cluster-id", base::hex(membership.cluster_id())},
                                                          {"local-member-id", base::hex(self.value())},
                                                          {"recovered-remote-peer-id", base::hex(id.value())},
                                                          {"recovered-remote-peer-urls", member.peer_urls},
                                                          {"recovered-remote-peer-is-learner", member.is_learner}});
  }
  const std::string& version = membership.cluster_version();
  if (!version.empty()) {
    base::log::info("set cluster version from store", {{"cluster-version", version.substr(0, version.rfind('.'))}});
  }
}

// Raft's configuration as of the entry `applied`, according to the log. Empty if a change cannot be read.
raft::ConfState logged_members(const datadir::DataDir& data, Index applied) {
  const auto entries =
      std::span(data.log.entries).first(std::min<size_t>(applied - data.snapshot.index, data.log.entries.size()));
  const base::Result<raft::ConfState> state = datadir::conf_state_after(data.snapshot.conf_state, data.snapshot.index, entries);
  return state.ok() ? raft::sorted(*state) : raft::ConfState();
}

void set_alarm_gauges(const Alarms& alarms, Metrics& metrics, bool active) {
  for (const Alarm& alarm : alarms.all()) {
    metrics.set_alarm(base::hex(alarm.member.value()), std::string(alarm_name(alarm.type)), active);
  }
}

}  // namespace

Node::~Node() = default;

base::Result<std::unique_ptr<Node>> Node::open(const cluster::Config& config, Environment environment, datadir::DataDir data) {
  std::unique_ptr<Node> node(new Node(config, environment, data));
  if (Status recovered = node->recover(data); !recovered.ok()) return recovered;
  return node;
}

// Raft's configuration as of the last applied entry.
base::Result<raft::ConfState> Node::recover_members(const datadir::DataDir& data) {
  base::Result<std::optional<std::string>> row = storage::read_row(backend_, Bucket::kMeta, "confState");
  if (!row.ok()) return row.status();
  if (Status status = membership_.recover(); !status.ok()) return status;
  log_recovered(membership_, data.self);
  raft::ConfState state;
  if (row->has_value()) {
    base::Result<raft::ConfState> parsed = cluster::parse_conf_state(**row);
    if (!parsed.ok()) return parsed.status();
    state = std::move(*parsed);
    // Go's etcdutl rewrites the members during a restore, but not this row, which still describes the original cluster.
    const raft::ConfState members = membership_.conf_state();
    const auto ids = [](const raft::ConfState& of) {
      std::set<NodeId> all(of.voters.begin(), of.voters.end());
      all.insert(of.learners.begin(), of.learners.end());
      return all;
    };
    if (!membership_.members().empty() && ids(state) != ids(members)) {
      base::log::warn("the store's confState is from another cluster; using the stored members instead", {{"was", **row}});
      state = members;
      storage::put_row(backend_, Bucket::kMeta, "confState", cluster::conf_state_json(state));
    } else if (state.learners.size() > members.learners.size() && logged_members(data, commits_.index()) == members) {
      // Go etcd sets this row back while it replays its log, so the row may lack a promotion (wire-and-disk 11.2).
      state = members;
      storage::put_row(backend_, Bucket::kMeta, "confState", cluster::conf_state_json(state));
    }
  } else {
    // A received database of an old version has no such row, and ours may not be durable yet.
    state.voters = data.snapshot.conf_state.voters;
    state.learners = data.snapshot.conf_state.learners;
  }
  if (state.voters.empty() && commits_.index() > Index(0)) {
    // An etcd 3.4 database without a snapshot in its log. Its member rows reflect the applied entry.
    state = membership_.conf_state();
  }
  return state;
}

Status Node::recover_store() {
  create_store();
  base::Result<std::unique_ptr<lease::LessorImage>> leases = Status(base::Code::kInternal, "not read");
  std::unique_ptr<mvcc::StoreImage> image;
  {
    const int64_t ttl_min_s = leases_->lessor().ttl_seconds_min();
    const auto read_leases = [&, view = backend_.view()] { leases = lease::LessorImage::read(*view, ttl_min_s); };
    const uint64_t bytes = engine_->range_bytes(storage::row_key(Bucket::kLease, ""), storage::bucket_end(Bucket::kLease));
    std::optional<std::jthread> reader;
    if (bytes >= kLeaseBytesParallelMin) {
      reader.emplace(read_leases);
    } else {
      read_leases();
    }
    image = index_->load();
  }
  // Leases come first: the keys that the store finds are attached to them.
  if (!leases.ok()) return leases.status();
  leases_->restart(std::move(*leases));
  if (image != nullptr) {
    store_->restart(std::move(image));
  } else if (Status status = store_->recover(); !status.ok()) {
    return status;
  }
  base::log::info("kvstore restored", {{"current-rev", store_->current_revision()}});
  if (const uint64_t needed = cluster::memory_limit_needed(config_, store_->index_bytes());
      needed > config_.memory_limit_bytes) {
    base::log::warn("the memory limit is too small for the keys; the member may be killed under load",
                    {{"memory-limit-bytes", config_.memory_limit_bytes},
                     {"needed-memory-limit-bytes", needed},
                     {"keys", store_->keys()},
                     {"key-index-bytes", store_->index_bytes()}});
  }
  return {};
}

Status Node::recover(datadir::DataDir& data) {
  // 1. The applied index. It may lag the log, but never the snapshot that the log begins with.
  if (Status applied = commits_.recover(); !applied.ok()) return applied;
  const Index applied = commits_.index();
  base::log::info("restore consistentIndex", {{"index", applied.value()}});
  if (applied < data.snapshot.index) {
    return Status(base::Code::kDataLoss, "the store of " + config_.member_dir() + " ends at entry " +
                                             std::to_string(applied.value()) + ", before the snapshot of the log at " +
                                             std::to_string(data.snapshot.index.value()) +
                                             ": the store was damaged or replaced; " + std::string(storage::kRecoveryAdvice));
  }
  // Go etcd may commit an index with the term of the entry before it (wire-and-disk 11.2).
  if (const size_t count = applied - data.snapshot.index; count > 0 && count <= data.log.entries.size()) {
    const Term logged = data.log.entries[count - 1].term;
    if (logged != commits_.term()) commits_.set_applied(applied, logged, nullptr);
  }

  // 2. Membership, versions, alarms and auth.
  base::Result<raft::ConfState> members = recover_members(data);
  if (!members.ok()) return members.status();
  if (Status status = versions_->recover(); !status.ok()) return status;
  if (Status status = alarms_.recover(); !status.ok()) return status;
  if (Status status = v2_store_->recover(); !status.ok()) return status;
  if (Status status = access_->recover(applied); !status.ok()) return status;
  if (!membership_.cluster_version().empty()) {
    base::log::info("enabled capabilities for version", {{"cluster-version", membership_.cluster_version()}});
  }
  if (!membership_.downgrade_target().empty()) {
    base::log::info("cluster is downgrading to target version", {{"target-cluster-version", membership_.downgrade_target()},
                                                                 {"current-server-version", std::string(cluster::kVersion)}});
  }

  // 3. Keys and leases.
  if (Status status = recover_store(); !status.ok()) return status;
  create_applier();
  create_maintenance(data);
  if (Status status = prefix_quotas_->recover(); !status.ok()) return status;
  if (Status status = lineage_->recover(data, *engine_); !status.ok()) return status;
  create_repair(data);

  // 4. The log: entries after the applied index are applied again.
  create_replication();
  list_components();
  return driver_->start(data, applied, commits_.term(), *members);
}

void Node::start(std::function<void()> on_ready) {
  on_ready_ = std::move(on_ready);
  base::log::info(
      "starting etcd server",
      {{"local-member-id", base::hex(id().value())},
       {"local-server-version", std::string(cluster::kVersion)},
       {"cluster-id", base::hex(membership_.cluster_id())},
       {"cluster-version", membership_.cluster_version().empty() ? "to_be_decided" : membership_.cluster_version()}});
  environment_.metrics.set_server_id(base::hex(id().value()));
  set_alarm_gauges(alarms_, metrics(), true);
  const datadir::MemberDatabase database(environment_.files, config_.member_dir());
  if (config_.db_file_interval.count() > 0) {
    database.set_aside_unless_own(id(), driver_->log().last_index());
  } else if (database.set_aside() && driver_->log().first_index() > Index(1)) {
    // Without a database, an older etcd can start only on a log that begins at the first entry.
    datadir::guard_before_snapshot(environment_.files, config_, membership_);
  }
  next_tick_ = environment_.loop.clock().now();
  maintainer_->start();
  std::string seal;
  const base::Result<bool> is_sealed = engine_->get(storage::kSealKey, &seal);
  if (engine_->apart_bytes() > 0 || !is_sealed.ok() || *is_sealed) {
    environment_.loop.after(kVerifyStoreDelay, [this] {
      // Startup reads no value files, and no rows if there is a saved index. The engine reports what this hash cannot read.
      if (!stopping_) maintainer_->hash_kv(0, [](const base::Result<HashAnswer>&) {});
    });
  }
  defragmenter_->run_at_start();
  value_log_gc_.start();
  index_->schedule_work();
  versions_->start();
  auto_compactor_->start();
  corruption_checker_->start();
  lineage_->start();
  divergence_->start();
  releases_->start();
  go_comparison_->start();
  repair_->start();
  driver_->start_peers();
  tick();
}

// Ticks Raft's clock once per heartbeat interval. Missed ticks are not made up for.
void Node::tick() {
  const base::Instant now = environment_.loop.clock().now();
  const base::Duration interval = std::chrono::milliseconds(config_.heartbeat_ms);
  next_tick_ = std::max(next_tick_ + interval, now);
  tick_timer_ = environment_.loop.at(next_tick_, [this] { tick(); });
  driver_->tick();
  disk_liveness_->measure();
  leader_placement_->tick();
  expire_waits(now);
  admission_->tick();
  access_->tick(now);
  if (driver_->paused_by_failpoint()) leases_->on_stall(now);
  leases_->tick(now);
  leader_guard_->tick(now, !is_leaderless());
  quota_->tick(now);
  repair_->tick(now);
  if (alarms_.any(AlarmType::kNoSpace)) auto_compactor_->compact_urgently();
  if (!lineage_->is_outvoted()) health_.resume();
}

base::Duration Node::request_timeout() const {
  return std::chrono::seconds(5) + 2 * std::chrono::milliseconds(config_.election_ms);
}

// etcd's timeout errors by cause: there was no leader, the leader had just changed, or it was unreachable.
Status Node::timeout_reason(base::Instant deadline) const {
  const base::Instant began = deadline - request_timeout();
  if (leader() == base::kNoNode && began >= lost_leader_at_) return errors::deadline_exceeded();
  if (began > leader_since_ - 2 * std::chrono::milliseconds(config_.election_ms) && began < leader_since_) {
    return errors::timeout_leader_fail();
  }
  if (leader() == base::kNoNode || environment_.peers == nullptr) return errors::timeout();
  const auto connected = [&](NodeId id) {
    const std::optional<base::Instant> since = environment_.peers->active_since(id);
    return id == this->id() || (since.has_value() && *since < began);
  };
  if (!is_leader()) return connected(leader()) ? errors::timeout() : errors::timeout_connection_lost();
  const auto& members = membership_.members();
  const auto count = static_cast<size_t>(
      std::count_if(members.begin(), members.end(), [&](const auto& member) { return connected(member.first); }));
  return count > members.size() / 2 ? errors::timeout() : errors::timeout_connection_lost();
}

// Fails lost proposals without waiting for their timeout. Kubernetes controllers, for example, lose their own leader elections
// when a request takes that long.
void Node::fail_lost_proposals(const std::vector<uint64_t>& lost) {
  for (const uint64_t id : lost) {
    std::unique_ptr<Waiter> waiter = waiters_.take(id);
    if (waiter == nullptr) waiter = conf_change_waiters_.take(id);
    if (waiter == nullptr) continue;
    environment_.metrics.proposals_failed.add();
    waiter->done({errors::timeout_leader_fail(), 0, {}});
  }
}

void Node::expire_waits(base::Instant now) {
  waiters_.expire(now, [this](base::Instant deadline) {
    environment_.metrics.proposals_failed.add();
    return timeout_reason(deadline);
  });
  const auto reason = [](base::Instant) { return errors::timeout(); };
  conf_change_waiters_.expire(now, reason);
  conf_change_waiters_.drop_abandoned(errors::timeout());
  if (is_leaderless()) reads_.run_without_quorum();
  reads_.expire(now, errors::timeout());
  driver_->drop_expired_proposals();
}

void Node::propose_own(wire::Op op, std::string_view body, std::unique_ptr<Waiter> waiter) {
  propose(access_->own_identity(), op, body, std::move(waiter));
}

void Node::propose(const auth::Identity& who, wire::Op op, std::string_view body, std::unique_ptr<Waiter> waiter) {
  submit({.who = who, .op = op, .body = body}, std::move(waiter));
}

void Node::propose_encoded(const auth::Identity& who, wire::Op op, std::string_view body, int64_t cost,
                           std::unique_ptr<Waiter> waiter) {
  submit({.who = who, .op = op, .body = body, .cost = cost}, std::move(waiter));
}

void Node::propose_in_term(wire::Op op, const google::protobuf::Message& message, Done done) {
  submit({.who = access_->own_identity(), .op = op, .body = message.SerializeAsString(), .is_for_this_term = true},
         std::make_unique<CallbackWaiter>(std::move(done)));
}

void Node::submit(const Proposal& proposal, std::unique_ptr<Waiter> waiter) {
  const wire::Op op = proposal.op;
  const auto refuse = [&waiter](Status status) { waiter->done({std::move(status), 0, {}}); };
  if (stopping_) return refuse(errors::stopped());
  const bool priority = op == wire::Op::kLeaseRevoke && config_.feature_gates.enabled(cluster::Feature::kPriorityRequest);
  const uint64_t gap_max = priority ? 2 * kCommitApplyGapMax : kCommitApplyGapMax;
  if (driver_->committed() - driver_->applied() > gap_max || waiters_.size() >= kProposalsMax || driver_->full()) {
    return refuse(errors::too_many_requests());
  }
  wire::InternalRequest request;
  request.op = op;
  request.body = proposal.body;
  request.header.id = request_ids_.next();
  if (op != wire::Op::kAuthenticate) {  // etcd logs a login without an identity.
    request.header.username = proposal.who.user;
    request.header.auth_revision = proposal.who.revision;
  }
  if (!base::valid_utf8(request.header.username)) return refuse(errors::unmarshal());

  // Every decoder in the cluster must read the entry alike, so a client's encoding never enters the log.
  std::optional<std::string> canonical;
  if (!proposal.cost && !is_cluster_metadata(op) && op != wire::Op::kV2 && !wire::is_canonical_request(op, request.body)) {
    canonical = wire::canonical_request(op, request.body, loggable_unknown_fields());
    if (!canonical) return refuse(errors::unmarshal());
    request.body = *canonical;
  }
  if (!is_cluster_metadata(op) && op != wire::Op::kV2 &&
      wire::internal_request_size(request.header, op, request.body.size()) > config_.max_request_bytes) {
    environment_.metrics.record_request(op_name(op), true, base::Duration(0));  // As etcd counts it.
    return refuse(errors::request_too_large());
  }

  // The remaining refusals depend on replicated state, of which this member may have an old copy.
  const bool is_final = proposal.has_caught_up || proposal.is_for_this_term;
  const auto refuse_if_final = [&](Status status) {
    is_final ? refuse(std::move(status)) : submit_after_catching_up(proposal, std::move(waiter));
  };
  if (Status safe = check_for_older_members(request); !safe.ok()) return refuse_if_final(std::move(safe));

  // Prefix quotas come first: a write that they refuse must not raise the alarm of the whole store.
  if (!prefix_quotas_->all().empty()) {
    const auto permitted = [&] { return check_permissions(request).ok(); };
    Status admitted = admit_to_quotas(*prefix_quotas_, op, request.body, permitted, is_final, waiter);
    if (!admitted.ok()) return refuse_if_final(std::move(admitted));
  }

  // The writes in flight count against the quota too. One without permission will fail at apply, and must not raise the alarm.
  const auto cost = static_cast<uint64_t>(proposal.cost ? *proposal.cost : mvcc::request_cost(op, request.body));
  if (cost > 0 && !quota_->has_room_for(waiters_.total_cost() + cost) && check_permissions(request).ok()) {
    return is_final ? quota_->refuse(cost, std::move(waiter)) : submit_after_catching_up(proposal, std::move(waiter));
  }

  auto data = std::make_shared<const std::string>(wire::encode_internal_request(request.header, op, request.body));
  const uint64_t id = request.header.id;
  if (!proposal.is_for_this_term) {
    driver_->propose_or_hold(id, std::move(data), [this, id] { return is_awaited(waiters_, id); });
  } else if (Status status = driver_->leads() ? driver_->propose(std::move(data)) : errors::not_leader(); !status.ok()) {
    return refuse(std::move(status));
  }
  waiters_.add(id, std::move(waiter), environment_.loop.clock().now() + request_timeout(), cost);
  environment_.metrics.proposals_pending.set(static_cast<double>(waiters_.size()));
}

void Node::submit_after_catching_up(const Proposal& proposal, std::unique_ptr<Waiter> waiter) {
  catch_up([this, who = proposal.who, op = proposal.op, body = std::string(proposal.body), cost = proposal.cost,
            waiting = std::make_shared<std::unique_ptr<Waiter>>(std::move(waiter))](const Status& status) {
    if (!status.ok()) return (*waiting)->done({status, 0, {}});
    submit({.who = who, .op = op, .body = body, .cost = cost, .has_caught_up = true}, std::move(*waiting));
  });
}

// Asked just before a proposal enters Raft. If its client has gone, the driver drops it and the waiter is failed.
bool Node::is_awaited(Waiters& waiters, uint64_t id) {
  const Waiter* waiter = waiters.find(id);
  if (waiter == nullptr || !waiter->abandoned()) return waiter != nullptr;
  environment_.loop.post([this, &waiters, id] {  // Posted, because a waiter may propose again.
    const std::unique_ptr<Waiter> abandoned = waiters.take(id);
    if (abandoned == nullptr) return;
    environment_.metrics.proposals_failed.add();
    abandoned->done({errors::cancelled(), 0, {}});
  });
  return false;
}

wire::UnknownFields Node::loggable_unknown_fields() const {
  const bool shares_log_with_3_6 = !membership_.downgrade_target().empty() || rules_of(membership_) == mvcc::Rules::kUpTo36;
  return shares_log_with_3_6 ? wire::UnknownFields::kKeepUnlessMistyped : wire::UnknownFields::kKeep;
}

void Node::propose_conf_change(raft::ConfChange change, std::unique_ptr<Waiter> waiter) {
  if (stopping_) return waiter->done({errors::stopped(), 0, {}});
  if (conf_change_waiters_.size() >= kProposalsMax) return waiter->done({errors::too_many_requests(), 0, {}});
  change.id = request_ids_.next();
  conf_change_waiters_.add(change.id, std::move(waiter), environment_.loop.clock().now() + kConfChangeWaitMax);
  const uint64_t id = change.id;
  driver_->propose_or_hold(change, [this, id] { return is_awaited(conf_change_waiters_, id); });
}

void Node::on_removed(base::Duration delay) {
  if (stopping_ || on_removed_ == nullptr) return;
  environment_.loop.after(delay, [this, removed = std::exchange(on_removed_, nullptr)] {
    if (!stopping_) removed();
  });
}

void Node::linearizable_read(std::unique_ptr<Reader> reader) {
  read_when_confirmed(std::move(reader), driver_->can_skip_read_index());
}

// Never completes inline unless it fails, so callers need not be reentrant.
void Node::linearizable_barrier(std::function<void(const Status&)> done) {
  read_when_confirmed(std::make_unique<CallbackReader>(std::move(done), /*needs_quorum=*/true), false);
}

void Node::confirm_leader(Done done) {
  read_when_confirmed(std::make_unique<CallbackReader>(std::move(done), /*needs_quorum=*/true, /*needs_state=*/false), false);
}

void Node::catch_up(Done done) {
  read_when_confirmed(std::make_unique<CallbackReader>(std::move(done), /*needs_quorum=*/false),
                      driver_->can_skip_read_index() || is_leaderless());
}

void Node::after_promise(std::function<void()> resume) { driver_->after_promise(std::move(resume)); }

void Node::read_when_confirmed(std::unique_ptr<Reader> reader, bool is_confirmed) {
  if (stopping_) return reader->read(errors::stopped());
  if (reads_.size() >= kReadsMax) return reader->read(errors::too_many_requests());
  if (is_confirmed) return reader->read(Status());
  reads_.add(std::move(reader), environment_.loop.clock().now() + request_timeout());
  driver_->wake();
}

// Ends each turn of the driver: runs confirmed reads, starts the next ReadIndex round, and schedules the next commit.
void Node::after_turn() {
  // A single voter need not wait for an election timeout.
  if (leader() == base::kNoNode && !stopping_) driver_->campaign_if_alone();
  driver_->release_proposals();
  reads_.run(driver_->applied());
  leases_->on_applied();
  std::string context = reads_.take_request(environment_.loop.clock().now());
  if (!context.empty()) driver_->request_read_index(std::move(context));
  // No peer has a sole voter's entries, and a zeroed end of the WAL looks like a torn write. Only the store can tell.
  if (driver_->alone()) backend_.hurry();
  commits_.schedule();
  if (stopping_ && driver_->idle() && !backend_.commit_running() && !installing()) continue_shutdown();
}

wire::ResponseHeader Node::header(int64_t revision) const {
  // A candidate's term is not shown before it is saved: on a stalled disk, the cluster never gets there.
  const raft::Raft& raft = driver_->raft();
  const bool is_unsaved = raft.role() == raft::Role::kCandidate && raft.has_unsaved();
  return {membership_.cluster_id(), id().value(), revision, term().value() - (is_unsaved ? 1 : 0)};
}

LeaseId Node::new_lease_id() {
  for (;;) {
    const LeaseId id(static_cast<int64_t>(lease_ids_.next() & INT64_MAX));
    if (id != LeaseId(0) && !leases_->lessor().exists(id)) return id;
  }
}

NodeId Node::leader() const { return driver_->leader(); }
bool Node::is_leaderless() const { return driver_->is_leaderless(); }
Term Node::term() const { return driver_->term(); }
Index Node::committed_index() const { return driver_->committed(); }
bool Node::has_open_promise() const { return driver_->has_open_promise(); }
Index Node::applied_index() const { return driver_->applied(); }

// --- the engine's commits ---------------------------------------------------------------------------------------------------

void Node::on_committed(Index index, Term term) {
  ++engine_writes_;
  maintainer_->on_commit();
  value_log_gc_.on_commit();
  index_->schedule_work();
  if (installing()) return installation_.on_commit_finished();
  driver_->on_durable(index, term);
  stopping_ ? continue_shutdown() : commits_.schedule();
}

void Node::on_written_ahead() {
  ++engine_writes_;
  if (installing()) return installation_.on_commit_finished();
  driver_->wake();
  stopping_ ? continue_shutdown() : commits_.schedule();
}

// Shutdown completes once everything applied is durable.
void Node::continue_shutdown() {
  if (is_mid_entry()) return;  // The driver's next turn calls this again.
  if (commits_.begin() || !on_stopped_) return;
  // Nothing is applied any more: peers have been stopped, and so have proposals.
  // The empty job waits for a step of the index keeper that may still be running.
  environment_.helper.submit([] {},
                             [this, done = std::exchange(on_stopped_, nullptr)] {
                               environment_.engine_writer().submit([this] { index_->finish(); }, done);
                             });
}

bool Node::is_mid_entry() const { return driver_ != nullptr && driver_->is_mid_entry(); }

// --- a received snapshot ----------------------------------------------------------------------------------------------------

void Node::install_snapshot(const raft::Snapshot& snapshot, std::string path, std::function<void()> done) {
  VERIFY(snapshot.index > commits_.index());
  base::log::info("applying snapshot", {{"current-snapshot-index", commits_.index().value()},
                                        {"current-applied-index", commits_.index().value()},
                                        {"incoming-leader-snapshot-index", snapshot.index.value()},
                                        {"incoming-leader-snapshot-term", snapshot.term.value()}});
  divergence_->on_snapshot_received();
  installation_.start(snapshot.index, snapshot.term, std::move(path), std::move(done));
}

base::Result<StorePosition> Node::swap_images(Images& images) {
  const int64_t revision_before = store_->current_revision();
  maintainer_->give_up();
  if (images.store != nullptr) index_->discard();
  turns_.cancel_long();
  store_->pin_readers(revision_before);
  backend_.thaw();
  Status status = commits_.recover();
  if (status.ok()) status = datadir::complete_member_rows(backend_, environment_.files, config_.snap_dir());
  if (status.ok()) status = membership_.recover();
  if (status.ok()) status = versions_->recover();
  set_alarm_gauges(alarms_, metrics(), false);
  if (status.ok()) status = alarms_.recover();
  set_alarm_gauges(alarms_, metrics(), true);
  if (status.ok()) status = v2_store_->recover();
  if (!status.ok()) return status;
  log_recovered(membership_, id());
  base::Result<std::unique_ptr<auth::Image>> access = access_->restart(std::move(images.access), commits_.index());
  if (!access.ok()) return access.status();
  images.access = std::move(*access);
  images.leases = leases_->restart(std::move(images.leases));
  if (images.store == nullptr) {
    store_->restart(std::make_unique<mvcc::StoreImage>()).reset();  // The new index takes the memory of the old one.
    images.store = index_->finish_replacement();
  }
  if (images.store == nullptr) {
    base::Result<std::unique_ptr<mvcc::StoreImage>> scanned = mvcc::StoreImage::read(*backend_.view());
    if (!scanned.ok()) return scanned.status();
    images.store = std::move(*scanned);
  }
  images.store = store_->restart(std::move(images.store));
  if (Status reloaded = prefix_quotas_->reload(); !reloaded.ok()) return reloaded;
  if (!membership_.cluster_version().empty()) {
    leases_->on_cluster_version();
    report_if_ready();
  }
  commits_.on_store_replaced();
  lineage_->on_store_replaced();
  watchers_->on_restart(revision_before);
  return StorePosition{commits_.index(), store_->current_revision()};
}

void Node::on_installed() {
  if (publishing_ && !published_) {
    // Our proposal may be inside the snapshot, in which case its waiter would never be answered.
    publishing_ = false;
    publish();
  }
  datadir::guard_before_snapshot(environment_.files, config_, membership_);
  maintainer_->resume();
  quota_->on_space_freed();
  divergence_->on_store_replaced();
  commits_.schedule();
}

// --- the cluster ------------------------------------------------------------------------------------------------------------

void Node::propose_message(wire::Op op, const google::protobuf::Message& message, std::function<void(const Status&)> done) {
  propose_own(op, message.SerializeAsString(), std::make_unique<CallbackWaiter>(std::move(done)));
}

void Node::on_leader_change(NodeId from, NodeId to) {
  Metrics& metrics = environment_.metrics;
  metrics.has_leader.set(to == base::kNoNode ? 0 : 1);
  metrics.is_leader.set(to == id() ? 1 : 0);
  if (to != base::kNoNode) {
    metrics.leader_changes_seen.add();
    leader_since_ = environment_.loop.clock().now();
  }
  if (from != base::kNoNode) lost_leader_at_ = environment_.loop.clock().now();
  if (to != id()) leases_->on_following();
  if (to == base::kNoNode) return;
  sent_to_old_leader_ = waiters_.ids();
  std::ranges::copy(conf_change_waiters_.ids(), std::back_inserter(sent_to_old_leader_));
  std::erase_if(sent_to_old_leader_, [held = driver_->held_requests()](uint64_t id) { return held.contains(id); });
  publish();
}

// Clients are served only after this process has published its name and URLs through the log.
void Node::publish() {
  if (publishing_ || stopping_ || on_ready_ == nullptr) return;
  publishing_ = true;
  FAILPOINT(beforePublishing);
  membershippb::ClusterMemberAttrSetRequest request;
  request.set_member_id(id().value());
  request.mutable_member_attributes()->set_name(config_.name);
  for (const net::Url& url : config_.advertise_client_urls) request.mutable_member_attributes()->add_client_urls(url.text);
  propose_message(wire::Op::kClusterMemberAttrSet, request, [this](const Status& published) {
    if (stopping_ || published_) return;
    publishing_ = false;
    if (!published.ok()) {
      base::log::warn("failed to publish local member to cluster through raft",
                      {{"local-member-id", base::hex(id().value())}, {"error", published}});
      environment_.loop.after(kPublishRetry, [this] { publish(); });
      return;
    }
    std::string attributes = "{Name:" + config_.name + " ClientURLs:[";
    for (size_t i = 0; i < config_.advertise_client_urls.size(); ++i) {
      attributes += (i > 0 ? " " : "") + config_.advertise_client_urls[i].text;
    }
    base::log::info("published local member to cluster through raft",
                    {{"local-member-id", base::hex(id().value())},
                     {"local-member-attributes", attributes + "]}"},
                     {"cluster-id", base::hex(membership_.cluster_id())},
                     base::log::Field::duration("publish-timeout", request_timeout().count())});
    published_ = true;
    access_->on_caught_up();
    report_if_ready();
    quota_->on_space_freed();
  });
}

// Until the cluster has a version, every call would be refused.
void Node::report_if_ready() {
  if (published_ && on_ready_ != nullptr && !membership_.cluster_version().empty()) std::exchange(on_ready_, nullptr)();
}

// --- maintenance ---

void Node::on_diverged() {
  lineage_->when_replaceable([this] { repair_->on_diverged(divergence_->state().index); });
  health_.fail(errors::diverged());
}

// A member that is not ready yet serves nobody, and becomes ready if the members of its own history return.
void Node::on_outvoted() {
  if (published_) health_.suspend(errors::other_history());
}

void Node::on_compacted() {
  quota_->on_space_freed();
  defragmenter_->run_if_worthwhile(!quota_->disk().has_room_for(kDeadBytesMax));
  value_log_gc_.on_rows_erased();
  repair_->on_compacted();
}

uint64_t Node::db_size_bytes() const { return engine_->size_bytes() + backend_.pending_row_bytes(); }
// Estimates the size after a defragmentation from the index. The rest is garbage that LevelDB has not dropped yet.
uint64_t Node::db_size_in_use_bytes() const {
  return std::min(db_size_bytes(), kSmallBucketsBytes + store_->row_bytes() + store_->versions() * kEngineBytesPerRow +
                                       leases_->lessor().size() * kEngineBytesPerLease);
}

// --- shutdown ---------------------------------------------------------------------------------------------------------------

void Node::stop(std::function<void()> done) {
  VERIFY(!stopping_);
  stopping_ = true;
  on_stopped_ = std::move(done);
  environment_.loop.cancel(tick_timer_);
  commits_.stop();
  maintainer_->stop();
  defragmenter_->stop();
  value_log_gc_.stop();
  versions_->stop();
  auto_compactor_->stop();
  prefix_quotas_->stop();
  corruption_checker_->stop();
  divergence_->stop();
  releases_->stop();
  go_comparison_->stop();
  fitness_->stop();
  repair_->stop();
  admission_->stop();
  access_->stop();
  watchers_->stop();
  leases_->stop();
  waiters_.fail_all(errors::stopped());
  conf_change_waiters_.fail_all(errors::stopped());
  reads_.fail_all(errors::stopped());
  driver_->wake();
}

std::string Node::metrics_text() {
  Metrics& metrics = environment_.metrics;
  const mvcc::Statistics& statistics = store_->statistics();
  metrics.range_total.set_total(statistics.ranges);
  metrics.txn_total.set_total(statistics.txns);
  metrics.put_total.set_total(statistics.puts);
  metrics.delete_total.set_total(statistics.deletes);
  metrics.total_put_size.set(static_cast<double>(statistics.put_bytes));
  metrics.keys_total.set(static_cast<double>(store_->keys()));
  metrics.current_revision.set(static_cast<double>(store_->current_revision()));
  metrics.compact_revision.set(static_cast<double>(store_->compact_revision()));
  metrics.db_total_size.set(static_cast<double>(db_size_bytes()));
  metrics.db_total_size_in_use.set(static_cast<double>(db_size_in_use_bytes()));
  const size_t long_reads = read_slots_.usage_scans + read_slots_.reads.used() + read_slots_.open_responses;
  metrics.db_open_read_transactions.set(static_cast<double>(1 + long_reads));  // As in etcd, one is always open.
  watchers_->refresh_metrics();
  admission_->refresh_metrics();
  metrics.known_peers.clear();
  for (const auto& [member, ignored] : membership_.members()) {
    metrics.known_peers.with({base::hex(id().value()), base::hex(member.value())}).set(1);
  }
  for (const NodeId removed : membership_.removed()) {
    for (const AlarmType type : {AlarmType::kNoSpace, AlarmType::kCorrupt}) {
      if (alarms_.all().contains({removed, type})) continue;
      metrics.alarms.remove({base::hex(removed.value()), std::string(alarm_name(type))});
    }
  }
  metrics.is_learner.set(is_learner() ? 1 : 0);
  metrics.quota_backend_bytes.set(static_cast<double>(quota_->limit_bytes()));
  refresh_quota_metrics(*prefix_quotas_, access_->enabled(), metrics);
  metrics.proposals_committed.set(static_cast<double>(committed_index().value()));
  metrics.proposals_applied.set(static_cast<double>(applied_index().value()));
  metrics.proposals_pending.set(static_cast<double>(waiters_.size()));
  metrics.slow_read_indexes.set_total(reads_.slow());
  metrics.read_indexes_failed.set_total(reads_.failed());
  return metrics.expose();
}

}  // namespace member
