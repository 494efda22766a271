// Log lines about single requests: slow or failed entries and reads, request statistics and traces. Callers check the duration
// first, because each line costs a parse and a string. Owner: core loop. Source: etcd etcdserver/txn/util.go,
// api/v3rpc/interceptor.go, pkg/traceutil.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "base/clock.h"
#include "base/status.h"
#include "member/applier.h"
#include "member/environment.h"
#include "rpc/server.h"
#include "wire/codec.h"

namespace cluster {
struct Config;
}

namespace member {

// A request that takes longer logs a "trace" line.
inline constexpr base::Duration kTraceThreshold = std::chrono::milliseconds(100);
// Whether a read of this duration logs any line.
bool is_slow(const cluster::Config& config, base::Duration took);

// Logs `apply request took too long` above --warning-apply-duration, and `failed to apply request` if the entry failed.
// `header` is the member's response header after the entry.
void log_applied(const cluster::Config& config, Metrics& metrics, const wire::ResponseHeader& header,
                 const AppliedEntry& entry);

// Logs the trace of a Put or Txn that this member proposed `took` ago. REQUIRES: `took` exceeds kTraceThreshold.
void log_slow_write(const base::Clock& clock, const AppliedEntry& entry, base::Duration took);

// A Range that took longer than --warning-apply-duration or kTraceThreshold.
struct FinishedRange {
  std::string_view request;
  base::Status status;
  std::string_view fields;        // the response without its header, unless it is streamed
  uint64_t pairs = 0, bytes = 0;  // of a streamed response
  int64_t revision = 0;
  base::Duration waited;  // for the ReadIndex round; 0 for a serializable read
  base::Duration took;    // including `waited`
};
void log_slow_range(const cluster::Config& config, const Environment& environment, const FinishedRange& range);

// A Txn that only reads.
struct FinishedTxn {
  std::string_view request;
  base::Status status;
  std::string_view fields;
  int64_t revision = 0;
  base::Duration waited;
  base::Duration took;  // excluding `waited`
};
void log_slow_read_txn(const cluster::Config& config, const Environment& environment, const FinishedTxn& txn);

// Logs `request stats` for a finished unary call, if it was slow or the level is debug.
void log_call(const base::Clock& clock, const rpc::FinishedUnary& call);
// That line's `request content`: the request as text, without values. Empty except for requests on keys.
std::string request_content(const rpc::FinishedUnary& call);

}  // namespace member
