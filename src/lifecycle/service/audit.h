// The audit log of a running member: its outputs as the flags configure them, its metric, and the sources of lines that do not
// pass the gRPC services. Owner: core loop.
#pragma once

#include <memory>

#include "api/audit_log.h"
#include "base/metrics.h"
#include "base/side_log.h"
#include "cluster/config.h"

namespace member {
class Leases;
}

namespace lifecycle {

class Audit {
 public:
  // Null: no output is configured. Errors name the flag. The result must live for as long as `registry` is exposed.
  static base::Result<std::unique_ptr<Audit>> open(cluster::AuditConfig config, size_t queue_bytes_max,
                                                   const base::Clock& clock, base::metrics::Registry& registry);
  Audit(std::unique_ptr<base::log::SideLog> lines, api::AuditLog::Filter filter, const base::Clock& clock,
        base::metrics::Registry& registry);

  api::AuditLog& log() { return log_; }
  // Logs the leases that expire while this member leads.
  void observe(member::Leases& leases);
  // Wraps a request of the v2 API, so that it is logged. Returns other requests unchanged.
  std::shared_ptr<rpc::HttpCall> wrap_v2(std::shared_ptr<rpc::HttpCall> call);

 private:
  const std::unique_ptr<base::log::SideLog> lines_;
  api::AuditLog log_;
  base::metrics::Single<base::metrics::Counter> dropped_;
};

}  // namespace lifecycle
