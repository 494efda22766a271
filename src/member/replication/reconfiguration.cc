#include "member/replication/reconfiguration.h"

#include <array>

#include "base/bytes.h"
#include "base/log.h"
#include "cluster/member_client.h"
#include "cluster/membership_errors.h"
#include "member/errors.h"
#include "member/metrics.h"
#include "member/replication/raft_driver.h"
#include "peer/transport.h"

namespace member {
namespace {

using base::Code;
using base::NodeId;
using base::Result;
using base::Status;

constexpr base::Duration kPromoteRetry = std::chrono::milliseconds(50);

struct Counted {
  size_t members = 0;
  size_t started = 0;
};

Counted count_voters(const cluster::Membership& membership, NodeId except = base::kNoNode) {
  Counted out;
  for (const auto& [id, member] : membership.members()) {
    if (member.is_learner || id == except) continue;
    ++out.members;
    if (!member.name.empty()) ++out.started;
  }
  return out;
}

size_t quorum(size_t members) { return members / 2 + 1; }

bool enough(const cluster::Membership& membership, const Counted& counted, const char* what) {
  if (counted.started >= quorum(counted.members)) return true;
  base::log::warn(what, {{"number-of-started-member", counted.started},
                         {"quorum", quorum(counted.members)},
                         {"cluster-id", base::hex(membership.cluster_id())},
                         {"local-member-id", base::hex(membership.self().value())}});
  return false;
}

// Maps the membership's errors to the ones that clients know.
Status on_the_wire(const Status& status) {
  namespace refusals = cluster::membership_errors;
  if (status == refusals::id_removed() || status == refusals::id_not_found()) return errors::member_not_found();
  if (status == refusals::id_exists()) return errors::member_exists();
  if (status == refusals::peer_url_exists()) return errors::peer_urls_exist();
  if (status == refusals::not_learner()) return errors::member_not_learner();
  if (status == refusals::too_many_learners()) return errors::too_many_learners();
  return status;
}

std::string_view type_text(raft::ConfChangeType type) {
  constexpr std::array kNames = {"ConfChangeAddNode", "ConfChangeRemoveNode", "ConfChangeUpdateNode",
                                 "ConfChangeAddLearnerNode"};
  return kNames.at(static_cast<size_t>(type));
}

// Waits for the result of a conf change.
class ChangeWaiter final : public Waiter {
 public:
  ChangeWaiter(base::Loop& loop, NodeId self, raft::ConfChange change, Reconfiguration::Done done, Reconfiguration::Gone gone)
      : loop_(loop), self_(self), change_(std::move(change)), done_(std::move(done)), gone_(std::move(gone)) {}
  bool abandoned() const override { return gone_ && gone_(); }
  void done(Outcome outcome) override {
    // After this turn: by then Raft has the change, too.
    loop_.post(
        [self = self_, change = std::move(change_), status = std::move(outcome.status), done = std::move(done_)] {
          if (status.code() != Code::kUnavailable) {  // The outcome is known.
            base::log::info("applied a configuration change through raft",
                            {{"local-member-id", base::hex(self.value())},
                             {"raft-conf-change", type_text(change.type)},
                             {"raft-conf-change-node-id", base::hex(change.node_id.value())}});
          }
          done(on_the_wire(status));
        });
  }

 private:
  base::Loop& loop_;
  NodeId self_;
  raft::ConfChange change_;
  Reconfiguration::Done done_;
  Reconfiguration::Gone gone_;
};

}  // namespace

bool may_add_voter(const cluster::Membership& membership) {
  Counted counted = count_voters(membership);
  ++counted.members;
  if (counted.started == 1 && counted.members == 2) return true;  // a single member may always grow
  return enough(membership, counted, "rejecting member add; started member will be less than quorum");
}

bool may_remove_voter(const cluster::Membership& membership, NodeId id) {
  return enough(membership, count_voters(membership, id), "rejecting member remove; started member will be less than quorum");
}

bool may_promote(const cluster::Membership& membership) {
  Counted counted = count_voters(membership);
  ++counted.members;
  ++counted.started;
  return enough(membership, counted, "rejecting member promote; started member will be less than quorum");
}

bool may_make(const cluster::Membership& membership, const raft::ConfChange& change) {
  if (change.type == raft::ConfChangeType::kRemoveNode) {
    return membership.is_learner(change.node_id) || may_remove_voter(membership, change.node_id);
  }
  if (change.type != raft::ConfChangeType::kAddNode) return true;
  const Result<cluster::ConfChangeContext> context = cluster::parse_conf_change_context(change.context);
  return context.ok() && context->is_promote ? may_promote(membership) : may_add_voter(membership);
}

// Voters that have been connected for kHealthInterval, including this member.
size_t Reconfiguration::connected_voters() const {
  const base::Instant since = parts_.environment.loop.clock().now() - kHealthInterval;
  size_t connected = 0;
  for (const auto& [id, member] : parts_.membership.members()) {
    if (member.is_learner) continue;
    if (id == parts_.membership.self()) {
      ++connected;
      continue;
    }
    if (parts_.environment.peers == nullptr) continue;
    const std::optional<base::Instant> active = parts_.environment.peers->active_since(id);
    if (active && *active < since && parts_.environment.peers->is_linked(id)) ++connected;
  }
  return connected;
}

void Reconfiguration::propose(raft::ConfChange change, Done done, Gone gone) {
  auto waiter = std::make_unique<ChangeWaiter>(parts_.environment.loop, parts_.membership.self(), change, std::move(done),
                                               std::move(gone));
  parts_.consensus.propose_conf_change(std::move(change), std::move(waiter));
}

// --- add, remove, update ----------------------------------------------------------------------------------------------------

Status Reconfiguration::check_add(const cluster::Member& member) const {
  if (!parts_.config.strict_reconfig_check) return {};
  const std::string self = base::hex(parts_.membership.self().value());
  if (!member.is_learner && !may_add_voter(parts_.membership)) {
    base::log::warn("rejecting member add request; not enough healthy members",
                    {{"local-member-id", self},
                     {"requested-member-add", cluster::go_text(member)},
                     {"error", errors::not_enough_started_members()}});
    return errors::not_enough_started_members();
  }
  const size_t voters = parts_.membership.voter_count();
  if (voters > 1 && connected_voters() < quorum(voters + 1)) {
    base::log::warn(
        "rejecting member add request; local member has not been connected to majority peers, reconfigure breaks "
        "active quorum",
        {{"local-member-id", self}, {"requested-member-add", cluster::go_text(member)}, {"error", errors::unhealthy()}});
    return errors::unhealthy();
  }
  return {};
}

void Reconfiguration::add(const cluster::Member& member, Done done, Gone gone) {
  if (Status allowed = check_add(member); !allowed.ok()) return done(allowed);
  const auto type = member.is_learner ? raft::ConfChangeType::kAddLearnerNode : raft::ConfChangeType::kAddNode;
  std::optional<int64_t> learners_max;
  if (member.is_learner) learners_max = std::max<int64_t>(parts_.config.max_learners, 0);
  std::string context = cluster::member_json(member, learners_max);
  propose({0, type, member.id, std::move(context)}, std::move(done), std::move(gone));
}

Status Reconfiguration::check_remove(NodeId id) const {
  if (!parts_.config.strict_reconfig_check || parts_.membership.is_learner(id)) return {};
  const std::string self = base::hex(parts_.membership.self().value()), target = base::hex(id.value());
  if (!may_remove_voter(parts_.membership, id)) {
    base::log::warn(
        "rejecting member remove request; not enough healthy members",
        {{"local-member-id", self}, {"requested-member-remove-id", target}, {"error", errors::not_enough_started_members()}});
    return errors::not_enough_started_members();
  }
  peer::Transport* peers = parts_.environment.peers;
  const bool is_down =
      id != parts_.membership.self() && (peers == nullptr || !peers->active_since(id) || !peers->is_linked(id));
  if (is_down) return {};  // it is not part of the active quorum
  const size_t active = connected_voters();
  if (active < 2 + (parts_.membership.voter_count() - 1) / 2) {
    base::log::warn(
        "rejecting member remove request; local member has not been connected to all peers, reconfigure breaks "
        "active quorum",
        {{"local-member-id", self},
         {"requested-member-remove", target},
         {"active-peers", active},
         {"error", errors::unhealthy()}});
    return errors::unhealthy();
  }
  return {};
}

void Reconfiguration::remove(NodeId id, Done done, Gone gone) {
  if (Status allowed = check_remove(id); !allowed.ok()) return done(allowed);
  propose({0, raft::ConfChangeType::kRemoveNode, id, ""}, std::move(done), std::move(gone));
}

void Reconfiguration::update(NodeId id, const std::vector<std::string>& peer_urls, Done done, Gone gone) {
  cluster::Member member;
  member.id = id;
  member.peer_urls = peer_urls;
  // Without this field, etcd up to 3.5 would turn a learner into a voter.
  member.is_learner = parts_.membership.is_learner(id);
  propose({0, raft::ConfChangeType::kUpdateNode, id, cluster::member_json(member)}, std::move(done), std::move(gone));
}

// --- promotion --------------------------------------------------------------------------------------------------------------

Status Reconfiguration::check_promote(NodeId id) const {
  const raft::Raft& raft = parts_.driver.raft();
  const std::optional<raft::PeerStatus> learner = raft.peer(id);
  if (!learner && id != raft.id()) return errors::member_not_found();
  const base::Index match = learner ? learner->match : raft.saved();
  const double ready = static_cast<double>(match.value()) / static_cast<double>(std::max<uint64_t>(raft.saved().value(), 1));
  if (ready < kLearnerReadyPart) {
    base::log::error("rejecting promote learner: learner is not ready",
                     {{"learner-ready-percent", ready}, {"ready-percent-threshold", kLearnerReadyPart}});
    return errors::learner_not_ready();
  }
  if (parts_.config.strict_reconfig_check && !may_promote(parts_.membership)) {
    base::log::warn("rejecting member promote request; not enough healthy members",
                    {{"local-member-id", base::hex(parts_.membership.self().value())},
                     {"requested-member-remove-id", base::hex(id.value())},
                     {"error", errors::not_enough_started_members()}});
    return errors::not_enough_started_members();
  }
  return {};
}

void Reconfiguration::promote_as_leader(NodeId id, base::Instant deadline, Done done) {
  if (!parts_.consensus.is_leader()) return done(errors::not_leader());
  done = [&metrics = parts_.environment.metrics, report = std::move(done)](const Status& result) {
    result.ok() ? metrics.learner_promote_successes.add()
                : metrics.learner_promote_failures.with({std::string(result.text())}).add();
    report(result);
  };
  if (Status allowed = check_promote(id); !allowed.ok()) return done(allowed);
  const std::string context = cluster::promotion_json(id);
  const base::Clock& clock = parts_.environment.loop.clock();
  propose({0, raft::ConfChangeType::kAddNode, id, context}, std::move(done),
          [&clock, deadline] { return clock.now() >= deadline; });
}

// A promotion that is forwarded to the leader.
struct Reconfiguration::Promotion {
  NodeId id;
  std::string token;
  base::Instant deadline;
  Done done;
};

void Reconfiguration::promote(NodeId id, const std::string& token, Done done) {
  const base::Instant deadline = parts_.environment.loop.clock().now() + parts_.consensus.request_timeout();
  ask_leader(std::make_shared<Promotion>(Promotion{id, token, deadline, std::move(done)}));
}

void Reconfiguration::ask_leader_again(std::shared_ptr<Promotion> promotion) {
  parts_.environment.loop.after(kPromoteRetry, [this, promotion = std::move(promotion)] { ask_leader(promotion); });
}

void Reconfiguration::ask_leader(std::shared_ptr<Promotion> promotion) {
  const base::Instant now = parts_.environment.loop.clock().now();
  if (parts_.consensus.stopping()) return promotion->done(errors::stopped());
  if (now >= promotion->deadline) {
    return promotion->done(parts_.consensus.leader() == base::kNoNode ? errors::no_leader() : errors::timeout());
  }
  if (parts_.consensus.is_leader()) return promote_as_leader(promotion->id, promotion->deadline, promotion->done);
  const cluster::Member* leader = parts_.membership.find(parts_.consensus.leader());
  if (leader == nullptr || parts_.environment.members == nullptr) return ask_leader_again(std::move(promotion));
  peer::Question question;
  question.method = "POST";
  question.target = "/members/promote/" + std::to_string(promotion->id.value());
  if (!promotion->token.empty()) question.fields.emplace_back("Authorization", promotion->token);
  parts_.environment.members->ask(
      *leader, std::move(question), promotion->deadline - now, [this, promotion](const Result<peer::Answer>& answer) {
        if (!answer.ok()) return ask_leader_again(promotion);
        const auto says = [&](const Status& status) { return answer->body.find(status.text()) != std::string::npos; };
        if (answer->status == 200) return promotion->done(Status());
        if (answer->status == 404) return promotion->done(errors::member_not_found());
        if (answer->status == 412 && says(errors::learner_not_ready())) return promotion->done(errors::learner_not_ready());
        if (answer->status == 412 && says(errors::member_not_learner_inside()))
          return promotion->done(errors::member_not_learner());
        ask_leader_again(promotion);
      });
}

// --- leadership -------------------------------------------------------------------------------------------------------------

void Reconfiguration::move_leader(NodeId to, base::Duration timeout, Done done) {
  if (!parts_.consensus.is_leader()) return done(errors::not_leader());
  const cluster::Member* member = parts_.membership.find(to);
  if (member == nullptr || member->is_learner) return done(errors::bad_leader_transferee());
  transfer(to, timeout, false, std::move(done));
}

// A leadership transfer in progress.
struct Reconfiguration::Transfer {
  NodeId to;
  base::Instant began, deadline;
  bool leaving;  // this member stops when it is done
  Done done;
};

void Reconfiguration::transfer(NodeId to, base::Duration timeout, bool leaving, Done done) {
  base::log::info("leadership transfer starting", {{"local-member-id", base::hex(parts_.membership.self().value())},
                                                   {"current-leader-member-id", base::hex(parts_.consensus.leader().value())},
                                                   {"transferee-member-id", base::hex(to.value())}});
  const base::Instant now = parts_.environment.loop.clock().now();
  parts_.driver.transfer_leader(to);
  wait_for_leader(std::make_shared<Transfer>(Transfer{to, now, now + timeout, leaving, std::move(done)}));
}

void Reconfiguration::wait_for_leader(std::shared_ptr<Transfer> transfer) {
  base::Loop& loop = parts_.environment.loop;
  const NodeId leader = parts_.consensus.leader();
  const bool another = leader != base::kNoNode && leader != parts_.membership.self();
  if (leader == transfer->to || (transfer->leaving && another)) {
    const base::Duration took = loop.clock().now() - transfer->began;
    base::log::info("leadership transfer finished", {{"local-member-id", base::hex(parts_.membership.self().value())},
                                                     {"old-leader-member-id", base::hex(parts_.membership.self().value())},
                                                     {"new-leader-member-id", base::hex(leader.value())},
                                                     base::log::Field::duration("took", took.count())});
    return transfer->done(Status());
  }
  if (loop.clock().now() >= transfer->deadline) return transfer->done(errors::timeout_leader_transfer());
  // Raft has aborted the transfer, because the successor hangs or could not campaign.
  if (transfer->leaving && parts_.driver.leads()) {
    const NodeId next = parts_.driver.successor();
    if (next != base::kNoNode) parts_.driver.transfer_leader(transfer->to = next);
  }
  if (transfer->leaving && !parts_.environment.peers->reaches(transfer->to)) return transfer->done(errors::unhealthy());
  // A transfer takes about one round trip. Polling every millisecond lasts a few seconds at most.
  loop.after(std::chrono::milliseconds(1),
             [this, transfer = std::move(transfer)]() mutable { wait_for_leader(std::move(transfer)); });
}

void Reconfiguration::hand_over(Done done) {
  leaving_ = true;
  const auto skip = [&](const char* why) {
    base::log::info(why, {{"local-member-id", base::hex(parts_.membership.self().value())},
                          {"current-leader-member-id", base::hex(parts_.consensus.leader().value())}});
    done(Status());
  };
  if (!parts_.consensus.is_leader()) return skip("skipped leadership transfer; local server is not leader");
  if (parts_.membership.voter_count() <= 1) return skip("skipped leadership transfer for single voting member cluster");
  const NodeId next = parts_.driver.successor();
  if (next == base::kNoNode) return done(errors::unhealthy());
  transfer(next, parts_.consensus.request_timeout(), true, std::move(done));
}

}  // namespace member
