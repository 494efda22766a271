// Publishes the health model (member/observe/health_model.h) over HTTP: as metrics for the alert rules, and as a JSON report.
// Members are asked only on demand, and concurrent requests share one assessment. Owner: core loop.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string_view>
#include <vector>

#include "base/clock.h"
#include "base/metrics.h"
#include "member/components.h"
#include "rpc/server.h"

namespace browsepb {
class MemberState;
}

namespace web {

inline constexpr std::string_view kHealthReportPage = "/health/report";

class HealthMonitor : public std::enable_shared_from_this<HealthMonitor> {
 public:
  explicit HealthMonitor(const member::Components& parts);

  // Starts an assessment unless a recent one exists. A scrape never waits for other members, so it shows the assessment that
  // the previous scrape started, and the first scrape shows none.
  void on_scrape();
  // A browsepb.MembersResponse as JSON. With authentication on, it is served only while this member has no leader, because no
  // client can log in then, and it is reduced to the members' names and connectivity.
  void serve_report(std::function<void(rpc::HttpResponse)> respond);

 private:
  void assess();
  void publish(std::vector<browsepb::MemberState> states);

  const member::Components parts_;
  base::metrics::Family<base::metrics::Gauge> findings_, failures_tolerated_, expiring_clients_;
  std::optional<base::Instant> started_;  // the last assessment
  bool running_ = false;
  std::vector<std::function<void(rpc::HttpResponse)>> waiting_;
};

}  // namespace web
