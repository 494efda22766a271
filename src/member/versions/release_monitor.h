// Tracks the releases that the other members run while the cluster version is below ours, and checks them against what the
// cluster uses (cluster/go_releases.h). A problem can arise after this member has joined: a Go member enables authentication,
// an alarm is raised, or an older member is added. The member keeps serving then. It reports the problem and proposes nothing
// that the releases would apply differently; go_comparison.h detects what the Go members still propose. Owner: core loop.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "cluster/go_releases.h"
#include "cluster/membership.h"
#include "member/environment.h"
#include "member/versions/peer_survey.h"

namespace member {

class ReleaseMonitor {
 public:
  static constexpr base::Duration kInterval = std::chrono::seconds(4);
  static constexpr base::Duration kTimeout = std::chrono::seconds(2);

  // The references outlive this. `use` returns what the cluster uses now.
  ReleaseMonitor(const Environment& environment, const cluster::Membership& membership, PeerSurvey& survey,
                 std::function<cluster::ClusterUse()> use)
      : environment_(environment), membership_(membership), survey_(survey), use_(std::move(use)) {}

  void start();
  void stop();

  // "member 1f runs etcd ..."; empty: every member's last known release is safe.
  std::string problem() const { return problem_with(use_()); }
  bool has_problem() const { return tracking_since_ && !problem().empty(); }
  // Asks all members again. `done` gets an error if authentication would be unsafe; it may run before this returns.
  void check_auth_enable(std::move_only_function<void(const base::Status&)> done);
  // An error while a 3.5 member may be present, which would not see the write.
  base::Status check_v2_write() const;

 private:
  void poll(base::Duration age_max, std::move_only_function<void()> done);
  void report();
  std::string problem_with(cluster::ClusterUse use) const;

  const Environment& environment_;
  const cluster::Membership& membership_;
  PeerSurvey& survey_;
  const std::function<cluster::ClusterUse()> use_;
  // Set while the cluster version is below ours. Older facts may be from before an upgrade.
  std::optional<base::Instant> tracking_since_;
  std::string reported_;
  base::TimerId timer_ = base::kNoTimer;
  bool stopped_ = false;
};

}  // namespace member
