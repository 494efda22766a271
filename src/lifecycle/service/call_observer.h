// The metrics, traffic statistics and log lines of each client call. Owner: core loop.
#pragma once

#include <absl/container/flat_hash_map.h>

#include <cstdint>
#include <string_view>

#include "base/clock.h"
#include "cluster/config.h"
#include "member/metrics.h"
#include "member/observe/traffic.h"
#include "rpc/server.h"
#include "web/debug/recent_requests.h"

namespace lifecycle {

class CallObserver {
 public:
  // The references outlive this.
  CallObserver(const cluster::Config& config, const base::Clock& clock, member::Metrics& metrics, member::Traffic& traffic)
      : config_(config), clock_(clock), metrics_(metrics), traffic_(traffic) {}

  // This must exist while the server has calls, and `recent` until stop().
  void observe(rpc::Server& server, web::RecentRequests& recent);
  // Calls that end from now on are not recorded.
  void stop() { is_stopped_ = true; }
  uint64_t calls_in_flight() const { return calls_in_flight_; }

 private:
  const member::GrpcMethodMetrics* metrics_of(std::string_view path);

  const cluster::Config& config_;
  const base::Clock& clock_;
  member::Metrics& metrics_;
  member::Traffic& traffic_;
  absl::flat_hash_map<const char*, const member::GrpcMethodMetrics*> methods_;  // keyed by the path's address, which is stable
  const char* last_path_ = nullptr;
  const member::GrpcMethodMetrics* last_method_ = nullptr;
  uint64_t calls_in_flight_ = 0;
  bool is_stopped_ = false;
};

}  // namespace lifecycle
