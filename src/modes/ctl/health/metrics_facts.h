// Extracts facts for the health model from a member's /metrics page. This is how doctor learns about Go etcd members, and the
// page needs neither a login nor a quorum. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "browse.pb.h"

namespace ctl {

struct MetricsFacts {
  uint64_t member_id = 0;  // 0: the page is not a member's
  bool has_leader = false, is_learner = false;
  int64_t quota_bytes = 0;
  double started_at = 0;  // of the process, in seconds since 1970
  std::string compiler;
  std::vector<uint64_t> known_members;
  browsepb::MemberState state;  // release, connections, disk latencies and file descriptors
};
MetricsFacts parse_metrics_facts(std::string_view page);

// "C++ 9" or "Go 3.6.5"; only the version if the implementation is unknown. `compiler` may be empty.
std::string release_text(const browsepb::MemberState& state, std::string_view compiler);

// The upper bound, in seconds, of the bucket that holds the quantile; nullopt without observations.
std::optional<double> quantile(const browsepb::Latencies& latencies, double fraction);

}  // namespace ctl
