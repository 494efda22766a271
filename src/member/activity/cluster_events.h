// Derives events from two successive views of the cluster, and merges the events that the members report. Pure.
#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "base/ids.h"
#include "history.pb.h"
#include "member/activity/activity_log.h"
#include "member/alarms.h"

namespace member {

// What one member knows at one moment.
struct ClusterView {
  struct Peer {
    std::string name;  // empty until it has started
    bool is_learner = false;
    bool is_lost = false;  // it was connected earlier, and is not now
  };
  std::map<base::NodeId, Peer> members;
  base::NodeId leader = base::kNoNode;
  uint64_t term = 0;  // the latest in which a leader was known
  std::set<Alarm> alarms;
};

std::vector<ActivityLog::Event> events_between(const ClusterView& before, const ClusterView& after);

// Members that report the same text within this time have seen the same event.
inline constexpr std::chrono::milliseconds kSameEventWindow{5000};

// Moves the members' events into one list. An event that several members saw appears once, at the earliest time.
void merge_events(historypb::ClusterHistory& cluster);

}  // namespace member
