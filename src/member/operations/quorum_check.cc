#include "member/operations/quorum_check.h"

#include <algorithm>
#include <functional>
#include <optional>

#include "base/bytes.h"
#include "base/json/writer.h"
#include "base/text/trimmed.h"

namespace member {
namespace {

using browsepb::FitnessResponse;
using browsepb::MemberFitness;

enum class Operation { kStop, kRemove, kPromote };

bool reports_link(const MemberFitness& from, const MemberFitness& to) {
  return std::ranges::count(from.unreached_peers(), to.member().id()) == 0;
}

bool are_connected(const MemberFitness& a, const MemberFitness& b) { return reports_link(a, b) && reports_link(b, a); }

// For each of the voters, how many of them it could lead, including itself; the largest first.
std::vector<size_t> group_sizes(const std::vector<const MemberFitness*>& voters) {
  std::vector<size_t> sizes;
  for (const MemberFitness* leader : voters) {
    const auto follows = [leader](const MemberFitness* other) { return other == leader || are_connected(*leader, *other); };
    sizes.push_back(static_cast<size_t>(std::ranges::count_if(voters, follows)));
  }
  std::ranges::sort(sizes, std::greater<>());
  return sizes;
}

std::string defect_of(const browsepb::Condition& condition) {
  if (condition.stopping()) return "is stopping";
  if (!condition.refusal().empty()) return "refuses clients: " + condition.refusal();
  if (!condition.store_damage().empty()) return "has a damaged store: " + condition.store_damage();
  if (condition.paused()) return "does not serve clients";
  if (condition.corrupt_alarm()) return "has a CORRUPT alarm";
  return condition.disk_stalled() ? "has a stalled disk" : "";
}

QuorumVerdict judge(const FitnessResponse& cluster, Operation operation, uint64_t id) {
  QuorumVerdict verdict;
  const auto add_obstacle = [&verdict](const std::string& text) { verdict.obstacles += "; " + text; };
  std::vector<const MemberFitness*> fit;
  for (const MemberFitness& one : cluster.members()) {
    const bool is_subject = one.member().id() == id;
    const bool is_promoted = is_subject && operation == Operation::kPromote;
    if ((one.member().islearner() && !is_promoted) || (is_subject && operation == Operation::kRemove)) continue;
    ++verdict.voters;
    if (is_subject && operation == Operation::kStop) continue;
    if (one.problem().empty()) {
      fit.push_back(&one);
    } else {
      add_obstacle(display_name(one.member()) + " " + one.problem());
    }
  }
  if (!fit.empty()) verdict.available = group_sizes(fit).front();
  if (verdict.available < fit.size()) add_obstacle("the remaining voters are not all connected to each other");
  return verdict;
}

}  // namespace

std::vector<const MemberFitness*> members_named(const FitnessResponse& cluster, std::string_view text) {
  text = base::trimmed(text);
  const std::optional<uint64_t> id = base::parse_hex(text);
  std::vector<const MemberFitness*> found;
  for (const MemberFitness& one : cluster.members()) {
    if (id == one.member().id()) return {&one};
    const bool has_name = !text.empty() && one.member().name() == text;
    if (has_name || std::ranges::count(one.member().peerurls(), text) > 0) found.push_back(&one);
  }
  return found;
}

base::Result<const MemberFitness*> member_named(const FitnessResponse& cluster, std::string_view text) {
  const std::vector<const MemberFitness*> found = members_named(cluster, text);
  if (found.size() == 1) return found.front();
  if (found.empty()) return base::Status(base::Code::kNotFound, "member not found: " + std::string(text));
  return base::Status(base::Code::kInvalidArgument, "several members are named " + std::string(text) + "; use the ID");
}

std::string display_name(const etcdserverpb::Member& member) {
  return member.name().empty() ? base::hex(member.id()) : member.name();
}

MemberFitness judge_fitness(const browsepb::Condition& condition, bool has_caught_up) {
  MemberFitness fitness;
  fitness.set_problem(defect_of(condition));
  fitness.set_unsound(!fitness.problem().empty());
  fitness.set_damaged(!condition.store_damage().empty());
  if (!fitness.unsound() && !has_caught_up) fitness.set_problem("has not caught up with a leader");
  return fitness;
}

std::string QuorumVerdict::reason() const {
  if (voters == 0) return "no voter would remain";
  return std::to_string(available) + " of " + std::to_string(voters) + " voters would be available, and the quorum is " +
         std::to_string(quorum()) + obstacles;
}

QuorumVerdict judge_stop(const FitnessResponse& cluster, uint64_t id) { return judge(cluster, Operation::kStop, id); }
QuorumVerdict judge_removal(const FitnessResponse& cluster, uint64_t id) { return judge(cluster, Operation::kRemove, id); }
QuorumVerdict judge_promotion(const FitnessResponse& cluster, uint64_t id) { return judge(cluster, Operation::kPromote, id); }

Resilience judge_resilience(const FitnessResponse& cluster) {
  Resilience resilience;
  std::vector<const MemberFitness*> fit;
  for (const MemberFitness& one : cluster.members()) {
    if (one.member().islearner()) continue;
    ++resilience.voters;
    if (one.problem().empty()) fit.push_back(&one);
  }
  const std::vector<size_t> sizes = group_sizes(fit);
  if (!sizes.empty()) resilience.available = static_cast<int>(sizes.front());
  // After n failures, one of the n + 1 best linked voters remains, and it has lost at most n of its group.
  const size_t quorum = static_cast<size_t>(resilience.voters) / 2 + 1;
  for (size_t n = 0; n < sizes.size() && sizes[n] >= quorum + n; ++n) resilience.failures_tolerated = static_cast<int>(n);
  return resilience;
}

base::Status judge_joining(const FitnessResponse& cluster, uint64_t id, const std::set<uint64_t>& dialers) {
  const auto& members = cluster.members();
  const auto self = std::ranges::find(members, id, [](const MemberFitness& one) { return one.member().id(); });
  if (self == members.end() || !self->problem().empty()) {
    return base::Status(base::Code::kUnavailable, "this member has not caught up or is not sound");
  }
  std::string missing;
  for (const MemberFitness& voter : members) {
    if (voter.member().id() == id || voter.member().islearner()) continue;
    const auto is_witness = [&voter](const MemberFitness& other) {
      return other.self_reported() && reports_link(other, voter);
    };
    const bool runs = voter.self_reported() || voter.problem().empty() || std::ranges::any_of(members, is_witness);
    if (!runs || (are_connected(*self, voter) && dialers.contains(voter.member().id()))) continue;
    missing += (missing.empty() ? "" : ", ") + display_name(voter.member());
  }
  return missing.empty() ? base::Status()
                         : base::Status(base::Code::kUnavailable, "no link in both directions with " + missing);
}

std::string can_stop_json(const etcdserverpb::Member& member, const QuorumVerdict& verdict) {
  base::JsonWriter json;
  json.begin_object();
  json.field("can_stop", verdict.safe());
  json.field("reason", verdict.reason());
  json.field("id", base::hex(member.id()));
  json.field("name", member.name());
  json.field("voters", verdict.voters);
  json.field("quorum", verdict.quorum());
  json.field("available", verdict.available);
  return json.end_object().take();
}

std::string cannot_stop_json(std::string_view reason) { return base::flat_json({{"can_stop", false}, {"reason", reason}}); }

}  // namespace member
