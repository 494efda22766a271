#include "member/operations/quorum_check.h"

#include <algorithm>
#include <optional>

#include "base/bytes.h"
#include "base/json/writer.h"
#include "base/text/trimmed.h"

namespace member {
namespace {

using browsepb::FitnessResponse;
using browsepb::MemberFitness;

enum class Operation { kStop, kRemove, kPromote };

bool are_connected(const MemberFitness& a, const MemberFitness& b) {
  return std::ranges::count(a.unreached_peers(), b.member().id()) == 0 &&
         std::ranges::count(b.unreached_peers(), a.member().id()) == 0;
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
  for (const MemberFitness* leader : fit) {
    const auto followers = std::ranges::count_if(fit, [leader](const auto* other) { return are_connected(*leader, *other); });
    verdict.available = std::max(verdict.available, static_cast<size_t>(followers));
  }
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

std::string QuorumVerdict::reason() const {
  if (voters == 0) return "no voter would remain";
  return std::to_string(available) + " of " + std::to_string(voters) + " voters would be available, and the quorum is " +
         std::to_string(quorum()) + obstacles;
}

QuorumVerdict judge_stop(const FitnessResponse& cluster, uint64_t id) { return judge(cluster, Operation::kStop, id); }
QuorumVerdict judge_removal(const FitnessResponse& cluster, uint64_t id) { return judge(cluster, Operation::kRemove, id); }
QuorumVerdict judge_promotion(const FitnessResponse& cluster, uint64_t id) { return judge(cluster, Operation::kPromote, id); }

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
