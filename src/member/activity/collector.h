// Collects the histories of all members over their peer ports. It needs no quorum. Owner: core loop.
#pragma once

#include <chrono>
#include <functional>
#include <string_view>

#include "cluster/membership.h"
#include "history.pb.h"
#include "member/environment.h"

namespace member {

class ActivityRecorder;

// On the peer port, with the query ?range_s=N; returns a MemberHistory.
inline constexpr std::string_view kActivityPage = "/members/history";

// Calls `done` once, within a few seconds. All ages refer to the moment of that call.
// REQUIRES: `environment` has a member client.
void collect_activity(const Environment& environment, const cluster::Membership& membership, ActivityRecorder& recorder,
                      std::chrono::seconds range, std::function<void(const historypb::ClusterHistory&)> done);

}  // namespace member
