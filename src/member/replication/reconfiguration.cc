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
    loop_.post([self = self_, change = std::move(change_), status = std::move(outcome.status), done = std::move(done_)] {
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

// --- would a quorum remain? ---

enum class ChangeKind { kAddVoter, kAddLearner, kPromote, kRemoveVoter, kHarmless };

ChangeKind kind_of_change(const cluster::Membership& membership, const raft::ConfChange& change) {
  using Type = raft::ConfChangeType;
  if (change.type == Type::kAddLearnerNode) return ChangeKind::kAddLearner;
  if (change.type == Type::kRemoveNode && !membership.is_learner(change.node_id)) return ChangeKind::kRemoveVoter;
  if (change.type != Type::kAddNode) return ChangeKind::kHarmless;
  const Result<cluster::ConfChangeContext> context = cluster::parse_conf_change_context(change.context);
  return context.ok() && context->is_promote ? ChangeKind::kPromote : ChangeKind::kAddVoter;
}

std::string rejecting(ChangeKind kind) {
  const char* verb = kind == ChangeKind::kPromote ? "promote" : kind == ChangeKind::kRemoveVoter ? "remove" : "add";
  return std::string("rejecting member ") + verb;
}

// The voters after a change, and how many of them could vote.
struct Headcount {
  int usable = 0, voters = 0;
  int quorum() const { return voters / 2 + 1; }
  bool has_quorum() const { return usable >= quorum(); }
};

// Counts the voters that have published a name as usable. nullopt: the change is exempt.
std::optional<Headcount> started_after(const cluster::Membership& membership, ChangeKind kind, NodeId target) {
  int started = 0, voters = 0;
  for (const auto& [id, member] : membership.members()) {
    if (member.is_learner || (kind == ChangeKind::kRemoveVoter && id == target)) continue;
    ++voters;
    if (!member.name.empty()) ++started;
  }
  const bool runs_alone = voters == 1 && started == 1;  // It could never grow without an exemption.
  if (kind == ChangeKind::kAddVoter && !runs_alone) return Headcount{started, voters + 1};
  if (kind == ChangeKind::kPromote) return Headcount{started + 1, voters + 1};
  if (kind == ChangeKind::kRemoveVoter) return Headcount{started, voters};
  return std::nullopt;
}

// Counts this member and the voters that have been connected to it for kHealthInterval. nullopt: the change is exempt.
std::optional<Headcount> connected_after(const Reconfiguration::Parts& parts, ChangeKind kind, NodeId target) {
  const auto up_since = [&](NodeId id) -> std::optional<base::Instant> {
    if (id == parts.membership.self()) return base::Instant::min();
    const peer::Transport* peers = parts.environment.peers;
    return peers != nullptr && peers->is_linked(id) ? peers->active_since(id) : std::nullopt;
  };
  const base::Instant now = parts.environment.loop.clock().now();
  int connected = 0;
  for (const auto& [id, member] : parts.membership.members()) {
    if (!member.is_learner && up_since(id).value_or(now) < now - kHealthInterval) ++connected;
  }
  const int voters = static_cast<int>(parts.membership.voter_count());
  if ((kind == ChangeKind::kAddVoter || kind == ChangeKind::kAddLearner) && voters > 1) return Headcount{connected, voters + 1};
  if (kind == ChangeKind::kRemoveVoter && up_since(target)) return Headcount{connected - 1, voters - 1};
  return std::nullopt;
}

// Applies --strict-reconfig-check to a request. `subject` describes its member in the log.
Status check_remaining_quorum(const Reconfiguration::Parts& parts, const raft::ConfChange& change, const std::string& subject) {
  if (!parts.config.strict_reconfig_check) return {};
  const ChangeKind kind = kind_of_change(parts.membership, change);
  const auto refuse = [&](Status error, const std::string& why, std::vector<base::log::Field> fields) {
    fields.emplace(fields.begin(), "local-member-id", base::hex(parts.membership.self().value()));
    fields.emplace_back("error", error);
    base::log::write_fields(base::log::Level::kWarn, rejecting(kind) + " request; " + why, fields);
    return error;
  };
  if (!may_make(parts.membership, change)) {
    return refuse(errors::not_enough_started_members(), "not enough healthy members",
                  {{kind == ChangeKind::kAddVoter ? "requested-member-add" : "requested-member-remove-id", subject}});
  }
  const std::optional<Headcount> count = connected_after(parts, kind, change.node_id);
  if (!count || count->has_quorum()) return {};
  if (kind == ChangeKind::kRemoveVoter) {
    return refuse(errors::unhealthy(), "local member has not been connected to all peers, reconfigure breaks active quorum",
                  {{"requested-member-remove", subject}, {"active-peers", count->usable + 1}});
  }
  return refuse(errors::unhealthy(), "local member has not been connected to majority peers, reconfigure breaks active quorum",
                {{"requested-member-add", subject}});
}

// A new voter that lacks much of the leader's log would hold up commits.
Status check_caught_up(const raft::Raft& leader, NodeId id) {
  const std::optional<raft::PeerStatus> follower = leader.peer(id);
  if (!follower && id != leader.id()) return errors::member_not_found();
  const base::Index match = id == leader.id() ? leader.saved() : follower->match;
  const double part = static_cast<double>(match.value()) / std::max(static_cast<double>(leader.saved().value()), 1.0);
  if (part >= kLearnerReadyPart) return {};
  base::log::error("rejecting promote learner: learner is not ready",
                   {{"learner-ready-percent", part}, {"ready-percent-threshold", kLearnerReadyPart}});
  return errors::learner_not_ready();
}

}  // namespace

bool may_make(const cluster::Membership& membership, const raft::ConfChange& change) {
  const ChangeKind kind = kind_of_change(membership, change);
  const std::optional<Headcount> count = started_after(membership, kind, change.node_id);
  if (!count || count->has_quorum()) return true;
  base::log::warn(rejecting(kind) + "; started member will be less than quorum",
                  {{"number-of-started-member", count->usable},
                   {"quorum", count->quorum()},
                   {"cluster-id", base::hex(membership.cluster_id())},
                   {"local-member-id", base::hex(membership.self().value())}});
  return false;
}

void Reconfiguration::propose(raft::ConfChange change, Done done, Gone gone) {
  auto waiter = std::make_unique<ChangeWaiter>(parts_.environment.loop, parts_.membership.self(), change, std::move(done),
                                               std::move(gone));
  parts_.consensus.propose_conf_change(std::move(change), std::move(waiter));
}

// --- add, remove, update ----------------------------------------------------------------------------------------------------

void Reconfiguration::add(const cluster::Member& member, Done done, Gone gone) {
  const auto type = member.is_learner ? raft::ConfChangeType::kAddLearnerNode : raft::ConfChangeType::kAddNode;
  std::optional<int64_t> learners_max;
  if (member.is_learner) learners_max = std::max<int64_t>(parts_.config.max_learners, 0);
  raft::ConfChange change{0, type, member.id, cluster::member_json(member, learners_max)};
  if (const Status safe = check_remaining_quorum(parts_, change, cluster::go_text(member)); !safe.ok()) return done(safe);
  // The second voter is needed for every write, and could never catch up if it needs a snapshot.
  if (!member.is_learner && parts_.config.strict_reconfig_check && parts_.driver.alone() && parts_.is_damaged()) {
    base::log::warn("rejecting member add request; the only voter's store is damaged, so it cannot send a snapshot");
    return done(errors::unhealthy());
  }
  propose(std::move(change), std::move(done), std::move(gone));
}

void Reconfiguration::remove(NodeId id, Done done, Gone gone) {
  raft::ConfChange change{0, raft::ConfChangeType::kRemoveNode, id, ""};
  if (const Status safe = check_remaining_quorum(parts_, change, base::hex(id.value())); !safe.ok()) return done(safe);
  propose(std::move(change), std::move(done), std::move(gone));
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

void Reconfiguration::promote_as_leader(NodeId id, base::Instant deadline, Done done) {
  if (!parts_.consensus.is_leader()) return done(errors::not_leader());
  done = [&metrics = parts_.environment.metrics, report = std::move(done)](const Status& result) {
    result.ok() ? metrics.learner_promote_successes.add()
                : metrics.learner_promote_failures.with({std::string(result.text())}).add();
    report(result);
  };
  const raft::ConfChange change{0, raft::ConfChangeType::kAddNode, id, cluster::promotion_json(id)};
  const auto check = [this, id, change] {
    const Status ready = check_caught_up(parts_.driver.raft(), id);
    return ready.ok() ? check_remaining_quorum(parts_, change, base::hex(id.value())) : ready;
  };
  if (const Status allowed = check(); !allowed.ok()) return done(allowed);
  const auto go_on = [this, change, check, deadline, done](bool is_damaged) {
    if (!parts_.consensus.is_leader()) return done(errors::not_leader());
    if (const Status allowed = is_damaged ? errors::learner_not_ready() : check(); !allowed.ok()) return done(allowed);
    const base::Clock& clock = parts_.environment.loop.clock();
    propose(change, done, [&clock, deadline] { return clock.now() >= deadline; });
  };
  parts_.membership.is_learner(id) ? parts_.ask_if_damaged(*parts_.membership.find(id), go_on) : go_on(false);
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
        if (!answer.ok() || answer->find("x-etcd-cluster-id") != base::hex(parts_.membership.cluster_id())) {
          return ask_leader_again(promotion);
        }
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

void Reconfiguration::move_leader(NodeId to, base::Duration timeout, Consensus::Done done) {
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
  Consensus::Done done;
};

void Reconfiguration::transfer(NodeId to, base::Duration timeout, bool leaving, Consensus::Done done) {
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
    const NodeId next = parts_.successor();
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
  const NodeId next = parts_.successor();
  if (next == base::kNoNode) return done(errors::unhealthy());
  transfer(next, parts_.consensus.request_timeout(), true, std::move(done));
}

}  // namespace member
