#include "member/request_path.h"

#include <google/protobuf/message.h>

#include <algorithm>

#include "base/text/utf8.h"
#include "member/access/access.h"
#include "member/applier.h"
#include "member/decide_again.h"
#include "member/errors.h"
#include "member/leases.h"
#include "member/metrics.h"
#include "member/quota/quota_check.h"
#include "member/replication/raft_driver.h"
#include "member/space/space_limit.h"
#include "member/versions/release_monitor.h"
#include "mvcc/request.h"
#include "wire/canonical_check.h"
#include "wire/key_writes.h"

namespace member {
namespace {

using base::NodeId;
using base::Status;

// Adapters for callbacks, used off the hot path.
class CallbackWaiter final : public Waiter {
 public:
  explicit CallbackWaiter(Consensus::Done done) : done_(std::move(done)) {}
  void done(Outcome outcome) override { done_(outcome.status); }

 private:
  Consensus::Done done_;
};

class CallbackReader final : public Reader {
 public:
  CallbackReader(Consensus::Done done, bool needs_quorum, bool needs_state = true)
      : done_(std::move(done)), needs_quorum_(needs_quorum), needs_state_(needs_state) {}
  void read(const Status& status) override { done_(status); }
  bool needs_quorum() const override { return needs_quorum_; }
  bool needs_state() const override { return needs_state_; }

 private:
  Consensus::Done done_;
  const bool needs_quorum_, needs_state_;
};

// Requests that members make about themselves. They are exempt from the size limit, or a member could never become ready.
bool is_cluster_metadata(wire::Op op) {
  return op == wire::Op::kClusterMemberAttrSet || op == wire::Op::kClusterVersionSet || op == wire::Op::kDowngradeInfoSet;
}

}  // namespace

// --- proposals ---

void RequestPath::propose_own(wire::Op op, std::string_view body, std::unique_ptr<Waiter> waiter) {
  propose(parts_.access->own_identity(), op, body, std::move(waiter));
}

void RequestPath::propose_message(wire::Op op, const google::protobuf::Message& message, Done done) {
  propose_own(op, message.SerializeAsString(), std::make_unique<CallbackWaiter>(std::move(done)));
}

void RequestPath::propose(const auth::Identity& who, wire::Op op, std::string_view body, std::unique_ptr<Waiter> waiter) {
  submit({.who = who, .op = op, .body = body}, std::move(waiter));
}

void RequestPath::propose_encoded(const auth::Identity& who, wire::Op op, std::string_view body, int64_t cost,
                                  std::unique_ptr<Waiter> waiter) {
  submit({.who = who, .op = op, .body = body, .cost = cost}, std::move(waiter));
}

void RequestPath::propose_in_term(wire::Op op, const google::protobuf::Message& message, Done done) {
  auth::Identity who = parts_.access->own_identity();
  if (op == wire::Op::kLeaseRevoke) who.author_kind = wire::AuthorKind::kLeaseExpiry;
  submit({.who = who, .op = op, .body = message.SerializeAsString(), .is_for_this_term = true},
         std::make_unique<CallbackWaiter>(std::move(done)));
}

void RequestPath::submit(const Proposal& proposal, std::unique_ptr<Waiter> waiter) {
  const wire::Op op = proposal.op;
  const auto refuse = [&waiter](Status status) { waiter->done({std::move(status), 0, {}}); };
  if (stopping_) return refuse(errors::stopped());
  const bool priority = op == wire::Op::kLeaseRevoke && config_.feature_gates.enabled(cluster::Feature::kPriorityRequest);
  const uint64_t gap_max = priority ? 2 * kCommitApplyGapMax : kCommitApplyGapMax;
  if (driver_->committed() - driver_->applied() > gap_max || queues_.waiters.size() >= kProposalsMax || driver_->full()) {
    return refuse(errors::too_many_requests());
  }
  wire::InternalRequest request;
  request.op = op;
  request.body = proposal.body;
  request.header.id = queues_.request_ids.next();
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
  const bool is_final = proposal.is_final || proposal.is_for_this_term;
  const auto refuse_if_final = [&](Status status) {
    is_final ? refuse(std::move(status)) : submit_again(proposal, std::move(waiter));
  };
  if (Status safe = check_for_older_members(request); !safe.ok()) return refuse_if_final(std::move(safe));

  // Prefix quotas come first: a write that they refuse must not raise the alarm of the whole store.
  if (!parts_.prefix_quotas->all().empty()) {
    const auto permitted = [&] { return parts_.access->check_entry(request).ok(); };
    Status admitted = admit_to_quotas(*parts_.prefix_quotas, op, request.body, permitted, is_final, waiter);
    if (!admitted.ok()) return refuse_if_final(std::move(admitted));
  }

  // The writes in flight count against the quota too. One without permission will fail at apply, and must not raise the alarm.
  const auto cost = static_cast<uint64_t>(proposal.cost ? *proposal.cost : mvcc::request_cost(op, request.body));
  if (cost > 0 && !parts_.quota->has_room_for(queues_.waiters.total_cost() + cost) &&
      parts_.access->check_entry(request).ok()) {
    return is_final ? parts_.quota->refuse(cost, std::move(waiter)) : submit_again(proposal, std::move(waiter));
  }

  // The stamp comes last, so that it does not count against --max-request-bytes.
  if (wire::may_write_keys(op)) {
    const std::chrono::nanoseconds now(environment_.loop.clock().unix_ns());
    request.header.stamp = {std::chrono::floor<std::chrono::milliseconds>(now).count(), proposal.who.author_kind,
                            proposal.who.author};
  }
  auto data = std::make_shared<const std::string>(wire::encode_internal_request(request.header, op, request.body));
  const uint64_t id = request.header.id;
  if (!proposal.is_for_this_term) {
    driver_->propose_or_hold(id, std::move(data), [this, id] { return is_awaited(queues_.waiters, id); });
  } else if (Status status = driver_->leads() ? driver_->propose(std::move(data)) : errors::not_leader(); !status.ok()) {
    return refuse(std::move(status));
  }
  queues_.waiters.add(id, std::move(waiter), environment_.loop.clock().now() + request_timeout(), cost);
  environment_.metrics.proposals_pending.set(static_cast<double>(queues_.waiters.size()));
}

void RequestPath::submit_again(const Proposal& proposal, std::unique_ptr<Waiter> waiter) {
  auto decide = [this, who = proposal.who, op = proposal.op, body = std::string(proposal.body),
                 cost = proposal.cost](std::unique_ptr<Waiter> held) {
    submit({.who = who, .op = op, .body = body, .cost = cost, .is_final = true}, std::move(held));
  };
  const auto fail = [](const std::unique_ptr<Waiter>& held, const Status& status) { held->done({status, 0, {}}); };
  decide_again(*this, std::move(waiter), std::move(decide), fail);
}

// An incompatible member may apply an entry that we refuse, so such a request must not reach the log.
Status RequestPath::check_for_older_members(const wire::InternalRequest& request) const {
  if (request.op == wire::Op::kV2) return parts_.releases->check_v2_write();
  if (!parts_.releases->has_problem()) return {};
  const Status allowed = parts_.applier->check_alarms(request);
  return allowed.ok() ? parts_.access->check_entry(request) : allowed;
}

// Asked just before a proposal enters Raft. If its client has gone, the driver drops it and the waiter is failed.
bool RequestPath::is_awaited(Waiters& waiters, uint64_t id) {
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

wire::UnknownFields RequestPath::loggable_unknown_fields() const {
  const bool shares_log_with_3_6 =
      !parts_.membership.downgrade_target().empty() || rules_of(parts_.membership) == mvcc::Rules::kUpTo36;
  return shares_log_with_3_6 ? wire::UnknownFields::kKeepUnlessMistyped : wire::UnknownFields::kKeep;
}

void RequestPath::propose_conf_change(raft::ConfChange change, std::unique_ptr<Waiter> waiter) {
  if (stopping_) return waiter->done({errors::stopped(), 0, {}});
  if (queues_.conf_change_waiters.size() >= kProposalsMax) return waiter->done({errors::too_many_requests(), 0, {}});
  change.id = queues_.request_ids.next();
  queues_.conf_change_waiters.add(change.id, std::move(waiter), environment_.loop.clock().now() + kConfChangeWaitMax);
  const uint64_t id = change.id;
  driver_->propose_or_hold(change, [this, id] { return is_awaited(queues_.conf_change_waiters, id); });
}

base::LeaseId RequestPath::new_lease_id() {
  for (;;) {
    const base::LeaseId id(static_cast<int64_t>(queues_.lease_ids.next() & INT64_MAX));
    if (id != base::LeaseId(0) && !parts_.leases->lessor().exists(id)) return id;
  }
}

// --- reads ---

void RequestPath::linearizable_read(std::unique_ptr<Reader> reader) {
  read_when_confirmed(std::move(reader), driver_->can_skip_read_index());
}

// Never completes inline unless it fails, so callers need not be reentrant.
void RequestPath::linearizable_barrier(Done done) {
  read_when_confirmed(std::make_unique<CallbackReader>(std::move(done), /*needs_quorum=*/true), false);
}

void RequestPath::confirm_leader(Done done) {
  read_when_confirmed(std::make_unique<CallbackReader>(std::move(done), /*needs_quorum=*/true, /*needs_state=*/false), false);
}

void RequestPath::catch_up(Done done) {
  read_when_confirmed(std::make_unique<CallbackReader>(std::move(done), /*needs_quorum=*/false),
                      driver_->can_skip_read_index() || is_leaderless());
}

void RequestPath::after_promise(std::move_only_function<void()> resume) { driver_->after_promise(std::move(resume)); }

void RequestPath::read_when_confirmed(std::unique_ptr<Reader> reader, bool is_confirmed) {
  if (stopping_) return reader->read(errors::stopped());
  if (queues_.reads.size() >= kReadsMax) return reader->read(errors::too_many_requests());
  if (is_confirmed) return reader->read(Status());
  queues_.reads.add(std::move(reader), environment_.loop.clock().now() + request_timeout());
  driver_->wake();
}

// --- waits that end without an answer ---

base::Duration RequestPath::request_timeout() const {
  return std::chrono::seconds(5) + 2 * std::chrono::milliseconds(config_.election_ms);
}

// etcd's timeout errors by cause: there was no leader, the leader had just changed, or it was unreachable.
Status RequestPath::timeout_reason(base::Instant deadline) const {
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
  const auto& members = parts_.membership.members();
  const auto count = static_cast<size_t>(
      std::count_if(members.begin(), members.end(), [&](const auto& member) { return connected(member.first); }));
  return count > members.size() / 2 ? errors::timeout() : errors::timeout_connection_lost();
}

void RequestPath::expire_waits(base::Instant now) {
  queues_.waiters.expire(now, [this](base::Instant deadline) {
    environment_.metrics.proposals_failed.add();
    return timeout_reason(deadline);
  });
  const auto reason = [](base::Instant) { return errors::timeout(); };
  queues_.conf_change_waiters.expire(now, reason);
  queues_.conf_change_waiters.drop_abandoned(errors::timeout());
  if (is_leaderless()) queues_.reads.run_without_quorum();
  queues_.reads.expire(now, errors::timeout());
  driver_->drop_expired_proposals();
}

void RequestPath::note_leader_change(NodeId from, NodeId to) {
  if (to != base::kNoNode) leader_since_ = environment_.loop.clock().now();
  if (from != base::kNoNode) lost_leader_at_ = environment_.loop.clock().now();
}

void RequestPath::note_proposals_in_flight() {
  sent_to_old_leader_ = queues_.waiters.ids();
  std::ranges::copy(queues_.conf_change_waiters.ids(), std::back_inserter(sent_to_old_leader_));
  std::erase_if(sent_to_old_leader_, [held = driver_->held_requests()](uint64_t id) { return held.contains(id); });
}

void RequestPath::on_empty_entry(base::Term term) {
  if (term == this->term() && !sent_to_old_leader_.empty()) {
    // Whatever an earlier leader left in the log is applied by now. The rest is lost, unless another member still forwards it.
    environment_.loop.after(std::chrono::milliseconds(config_.election_ms),
                            [this, lost = std::exchange(sent_to_old_leader_, {})] { fail_lost_proposals(lost); });
  }
  queues_.reads.ask_again();
}

// Fails lost proposals without waiting for their timeout. Kubernetes controllers, for example, lose their own leader elections
// when a request takes that long.
void RequestPath::fail_lost_proposals(const std::vector<uint64_t>& lost) {
  for (const uint64_t id : lost) {
    std::unique_ptr<Waiter> waiter = queues_.waiters.take(id);
    if (waiter == nullptr) waiter = queues_.conf_change_waiters.take(id);
    if (waiter == nullptr) continue;
    environment_.metrics.proposals_failed.add();
    waiter->done({errors::timeout_leader_fail(), 0, {}});
  }
}

void RequestPath::fail_all() {
  queues_.waiters.fail_all(errors::stopped());
  queues_.conf_change_waiters.fail_all(errors::stopped());
  queues_.reads.fail_all(errors::stopped());
}

// --- state ---

wire::ResponseHeader RequestPath::header(int64_t revision) const {
  // A candidate's term is not shown before it is saved: on a stalled disk, the cluster never gets there.
  const raft::Raft& raft = driver_->raft();
  const bool is_unsaved = raft.role() == raft::Role::kCandidate && raft.has_unsaved();
  return {parts_.membership.cluster_id(), id().value(), revision, term().value() - (is_unsaved ? 1 : 0)};
}

NodeId RequestPath::leader() const { return driver_->leader(); }
bool RequestPath::is_leaderless() const { return driver_->is_leaderless(); }
base::Term RequestPath::term() const { return driver_->term(); }
base::Index RequestPath::committed_index() const { return driver_->committed(); }
bool RequestPath::has_open_promise() const { return driver_->has_open_promise(); }
base::Index RequestPath::applied_index() const { return driver_->applied(); }
bool RequestPath::is_mid_entry() const { return driver_ != nullptr && driver_->is_mid_entry(); }

}  // namespace member
