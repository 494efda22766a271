#include "recovery/join_step.h"

#include <algorithm>

#include "base/bytes.h"
#include "recovery/protocol.h"

namespace recovery {
namespace {

AdmissionStep refuse_admission(std::string why) { return {AdmissionStep::Kind::kRefuse, base::kNoNode, std::move(why)}; }

std::string describe(const cluster::Member& member) {
  return "member " + base::hex(member.id.value()) + (member.name.empty() ? "" : " (" + member.name + ")");
}

}  // namespace

const cluster::Member* find_predecessor(const std::map<base::NodeId, cluster::Member>& members, const cluster::Member& joiner) {
  const cluster::Member* by_name = nullptr;
  for (const auto& [id, member] : members) {
    if (share_url(member.peer_urls, joiner.peer_urls)) return &member;
    if (member.name == joiner.name) by_name = &member;
  }
  return by_name;
}

bool is_listed_address(const std::map<base::NodeId, cluster::Member>& members, const cluster::Member& joiner) {
  const cluster::Member* const old = find_predecessor(members, joiner);
  const auto is_listed = [old](const std::string& url) { return std::ranges::count(old->peer_urls, url) != 0; };
  return old != nullptr && std::ranges::all_of(joiner.peer_urls, is_listed);
}

AdmissionStep next_admission_step(const AdmissionFacts& facts, const cluster::Member& joiner) {
  if (facts.members.contains(joiner.id)) return {AdmissionStep::Kind::kDone, base::kNoNode, ""};
  if (facts.removed.contains(joiner.id)) return refuse_admission("its id has been removed");
  const cluster::Member* const old = find_predecessor(facts.members, joiner);
  if (old != nullptr && old->name != joiner.name) {
    return refuse_admission("its peer URL belongs to " + describe(*old) + "; correct the name or URL, or remove that member");
  }
  if (old != nullptr && old->id != facts.unresponsive) {
    return refuse_admission(describe(*old) + " has the same name and is alive; stop one of the two, or rename this one");
  }
  // Before the removal: only while the predecessor is listed does the cluster keep connecting to its address.
  const auto is_other_learner = [old](const auto& entry) { return entry.second.is_learner && &entry.second != old; };
  if (static_cast<size_t>(std::ranges::count_if(facts.members, is_other_learner)) >= facts.learners_max) {
    return refuse_admission("the cluster has as many learners as --max-learners allows; one must be promoted or removed first");
  }
  if (old != nullptr) return {AdmissionStep::Kind::kRemove, old->id, ""};
  return {AdmissionStep::Kind::kAddLearner, base::kNoNode, ""};
}

}  // namespace recovery
