#include "member/activity/cluster_events.h"

#include <algorithm>
#include <utility>

#include "base/bytes.h"

namespace member {
namespace {

using ActivityEvents = std::vector<ActivityLog::Event>;

std::string name_in_view(const ClusterView& view, base::NodeId id) {
  const auto found = view.members.find(id);
  return found == view.members.end() || found->second.name.empty() ? base::hex(id.value()) : found->second.name;
}

void add_member_events(const ClusterView& before, const ClusterView& after, ActivityEvents& events) {
  const auto add = [&events](const ClusterView& view, base::NodeId id, const std::string& what) {
    events.push_back(
        {historypb::Event::MEMBERSHIP, "Member " + name_in_view(view, id) + " " + what, base::hex(id.value()) + " " + what});
  };
  for (const auto& [id, member] : before.members) {
    if (!after.members.contains(id)) add(before, id, "was removed");
  }
  for (const auto& [id, member] : after.members) {
    const auto old = before.members.find(id);
    if (old == before.members.end()) {
      add(after, id, member.is_learner ? "was added as a learner" : "was added");
      continue;
    }
    if (old->second.is_learner && !member.is_learner) add(after, id, "was promoted to a voter");
    if (old->second.is_lost != member.is_lost) {
      const char* const state = member.is_lost ? " is unreachable" : " is reachable again";
      events.push_back({historypb::Event::CONNECTION, name_in_view(after, id) + state, ""});
    }
  }
}

void add_alarm_events(const ClusterView& with, const ClusterView& without, const char* what, ActivityEvents& events) {
  for (const Alarm& alarm : with.alarms) {
    if (without.alarms.contains(alarm)) continue;
    const std::string where = alarm.member == base::kNoNode ? "" : " for " + name_in_view(with, alarm.member);
    events.push_back({historypb::Event::ALARM, "Alarm " + std::string(alarm_name(alarm.type)) + what + where, ""});
  }
}

}  // namespace

std::vector<ActivityLog::Event> events_between(const ClusterView& before, const ClusterView& after) {
  ActivityEvents events;
  add_member_events(before, after, events);
  if (after.leader == base::kNoNode) {
    if (before.leader != base::kNoNode) events.push_back({historypb::Event::ELECTION, "No leader", ""});
  } else if (after.term != before.term) {
    const std::string term = "term " + std::to_string(after.term);
    events.push_back({historypb::Event::ELECTION, name_in_view(after, after.leader) + " is the leader in " + term, term});
  } else if (before.leader == base::kNoNode) {
    events.push_back({historypb::Event::ELECTION, name_in_view(after, after.leader) + " is the leader again", ""});
  }
  add_alarm_events(before, after, " was cleared", events);
  add_alarm_events(after, before, " was raised", events);
  return events;
}

void merge_events(historypb::ClusterHistory& cluster) {
  std::vector<historypb::Event> seen;
  for (historypb::MemberHistory& member : *cluster.mutable_members()) {
    for (historypb::Event& event : *member.mutable_events()) {
      event.clear_seen_by();
      event.add_seen_by(member.name());
      seen.push_back(std::move(event));
    }
    member.clear_events();
  }
  std::ranges::stable_sort(seen, std::ranges::greater(), [](const historypb::Event& event) { return event.age_ms(); });
  std::map<std::string, historypb::Event*> latest;  // by identity, or else by text
  for (historypb::Event& event : seen) {
    const bool has_identity = !event.identity().empty();
    historypb::Event*& known = latest[has_identity ? event.identity() : event.text()];
    const bool is_same = known != nullptr && std::ranges::count(known->seen_by(), event.seen_by(0)) == 0 &&
                         (has_identity || known->age_ms() - event.age_ms() <= kSameEventWindow.count());
    if (is_same) {
      known->add_seen_by(event.seen_by(0));
    } else {
      known = cluster.add_events();
      *known = std::move(event);
    }
  }
  std::reverse(cluster.mutable_events()->pointer_begin(), cluster.mutable_events()->pointer_end());
}

}  // namespace member
