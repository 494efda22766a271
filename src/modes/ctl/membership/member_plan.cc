#include "modes/ctl/membership/member_plan.h"

#include <algorithm>
#include <optional>

#include "base/bytes.h"
#include "member/operations/quorum_check.h"

namespace ctl {
namespace {

using base::Code;
using base::Result;
using base::Status;
using browsepb::FitnessResponse;
using browsepb::MemberFitness;
using member::display_name;

constexpr size_t kIdDigitsMin = 8;  // a shorter word may be a name, such as "e1"

bool shares_peer_url(const MemberFitness& fitness, const MemberGoal& goal) {
  return std::ranges::find_first_of(fitness.member().peerurls(), goal.peer_urls) != fitness.member().peerurls().end();
}

// A member has no name until it has started.
bool matches_goal(const MemberFitness& fitness, const MemberGoal& goal) {
  return std::ranges::is_permutation(fitness.member().peerurls(), goal.peer_urls) &&
         (fitness.member().name().empty() || fitness.member().name() == goal.name);
}

int64_t count_learners(const FitnessResponse& cluster, uint64_t except = 0) {
  return std::ranges::count_if(cluster.members(), [except](const MemberFitness& fitness) {
    return fitness.member().islearner() && fitness.member().id() != except;
  });
}

int64_t count_voters(const FitnessResponse& cluster) { return cluster.members_size() - count_learners(cluster); }

Result<MemberStep> removal_if_safe(const FitnessResponse& cluster, const MemberFitness& old) {
  const member::QuorumVerdict verdict = member::judge_removal(cluster, old.member().id());
  if (verdict.safe()) return MemberStep::kRemoveOld;
  return Status(Code::kAborted, "removing " + display_name(old.member()) + " would cost the quorum: " + verdict.reason());
}

Result<MemberStep> promotion_if_safe(const FitnessResponse& cluster, const MemberFitness& learner) {
  const member::QuorumVerdict verdict = member::judge_promotion(cluster, learner.member().id());
  if (verdict.safe()) return MemberStep::kPromote;
  return Status(Code::kAborted, "promoting " + display_name(learner.member()) + " would cost the quorum: " + verdict.reason());
}

// Nothing is changed unless the whole replacement is possible.
Result<MemberStep> first_replacement_step(const FitnessResponse& cluster, const MemberGoal& goal, const MemberFitness& old) {
  const bool removes_first = shares_peer_url(old, goal) || !old.problem().empty() || old.member().islearner();
  if (!removes_first && count_voters(cluster) == 1) return MemberStep::kAddLearner;
  Result<MemberStep> removal = removal_if_safe(cluster, old);
  if (!removal.ok()) return removal;
  if (!removes_first) return MemberStep::kAddLearner;
  if (count_learners(cluster, goal.old_id) >= cluster.learners_max()) {
    return Status(Code::kAborted, "the cluster has no room for another learner; promote or remove the existing one first");
  }
  return removal;
}

}  // namespace

const MemberFitness* old_member(const FitnessResponse& cluster, const MemberGoal& goal) {
  for (const MemberFitness& fitness : cluster.members()) {
    if (fitness.member().id() == goal.old_id) return &fitness;
  }
  return nullptr;
}

const MemberFitness* new_member(const FitnessResponse& cluster, const MemberGoal& goal) {
  for (const MemberFitness& fitness : cluster.members()) {
    if (fitness.member().id() != goal.old_id && shares_peer_url(fitness, goal)) return &fitness;
  }
  return nullptr;
}

Result<uint64_t> find_replaced(const FitnessResponse& cluster, std::string_view text, const MemberGoal& goal) {
  const uint64_t none = 0;
  const std::optional<uint64_t> id = base::parse_hex(text);
  std::vector<const MemberFitness*> found = member::members_named(cluster, text);
  if (found.size() == 1 && id == found.front()->member().id()) return *id;
  const Status unknown(Code::kNotFound, "member not found: " + std::string(text) +
                                            "; if it has been removed, use `member add --learner --promote`");

  // If no member has ever been removed, the old one is still listed.
  const bool may_be_removed = !cluster.removed_known() || !cluster.removed().empty();
  if (!may_be_removed && found.empty()) return unknown;
  if (!may_be_removed && found.size() == 1) return found.front()->member().id();

  // The new member may have the old one's name. Only a voter that is down can be taken for the old one.
  const bool is_unique = found.size() == 1;
  std::erase_if(found, [&](const MemberFitness* fitness) {
    return matches_goal(*fitness, goal) && (!is_unique || fitness->member().islearner() || fitness->problem().empty());
  });
  if (found.size() == 1) return found.front()->member().id();
  if (found.size() > 1) return member::member_named(cluster, text).status();

  // Either an earlier run has removed it, or it is misspelled and the cluster must not grow.
  if (id && std::ranges::count(cluster.removed(), *id) > 0) return none;
  if (id && text.size() >= kIdDigitsMin && cluster.removed_known()) return unknown;
  // The names of removed members are not recorded. A cluster of the usual odd size is even while it lacks one.
  const bool has_new = std::ranges::any_of(cluster.members(), [&](const auto& fitness) { return matches_goal(fitness, goal); });
  if (has_new || count_voters(cluster) % 2 == 0) return none;
  return unknown;
}

Status check_goal(const FitnessResponse& cluster, const MemberGoal& goal) {
  for (const MemberFitness& fitness : cluster.members()) {
    if (goal.peer_urls.empty() || fitness.member().id() == goal.old_id || matches_goal(fitness, goal)) continue;
    if (shares_peer_url(fitness, goal)) {
      return Status(Code::kInvalidArgument,
                    "member " + display_name(fitness.member()) + " already uses one of these peer URLs");
    }
    if (fitness.member().name() == goal.name) {
      return Status(Code::kInvalidArgument, "member " + base::hex(fitness.member().id()) + " is already named " + goal.name);
    }
  }
  return {};
}

Result<MemberStep> next_step(const FitnessResponse& cluster, const MemberGoal& goal) {
  const MemberFitness* const old = old_member(cluster, goal);
  const MemberFitness* const added = new_member(cluster, goal);
  if (!goal.peer_urls.empty() && added == nullptr) {
    if (old == nullptr) return MemberStep::kAddLearner;
    return first_replacement_step(cluster, goal, *old);
  }
  // The membership must not change while the new member starts: its --initial-cluster has to match.
  if (added != nullptr && !added->problem().empty()) return MemberStep::kWaitForNew;
  if (added != nullptr && added->member().islearner()) {
    const bool old_is_down = old != nullptr && !old->problem().empty();
    if (old_is_down && member::judge_removal(cluster, goal.old_id).safe()) return MemberStep::kRemoveOld;
    return promotion_if_safe(cluster, *added);
  }
  if (old == nullptr) return MemberStep::kDone;
  return removal_if_safe(cluster, *old);
}

}  // namespace ctl
