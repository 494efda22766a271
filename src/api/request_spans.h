// Child spans of a traced call: the request being handled and its path through Raft. Names and attributes match etcd's; they
// contain keys and numbers, never values. An untraced call costs one pointer test. Owner: core loop. Source: etcd
// server/etcdserver/v3_server.go, tracing.go, v3rpc/watch.go.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string_view>

#include "member/access/access.h"
#include "member/consensus.h"
#include "member/waiters.h"
#include "rpc/trace/tracer.h"
#include "wire/codec.h"

namespace api {

inline bool is_traced(const member::Caller& caller) { return rpc::span_of(*caller.context) != nullptr; }
// Consensus::propose() inside a span. A `waiter` that owns the call ends the call's span too. REQUIRES: is_traced(caller).
void propose_traced(member::Consensus& consensus, const member::Caller& caller, wire::Op op, std::string_view body,
                    std::unique_ptr<member::Waiter> waiter);

// Traces a Range or a read-only Txn until the call ends. REQUIRES: `body` is such a request.
void trace_read(rpc::TraceSpan& call, wire::Op op, std::string_view body, bool streamed = false);
inline void trace_read(const rpc::CallContext& context, wire::Op op, std::string_view body, bool streamed = false) {
  if (rpc::TraceSpan* call = rpc::span_of(context)) trace_read(*call, op, body, streamed);
}

// Traces a lease renewal for the lifetime of the returned span.
std::optional<rpc::TraceSpan> trace_renewal(const rpc::CallContext& context, int64_t lease);

// One span per watcher of a traced stream, from its creation until it is cancelled or the stream ends.
class WatchSpans {
 public:
  static constexpr size_t kOpenMax = 1000;  // further watchers get no span
  explicit WatchSpans(const rpc::CallContext& context) : call_(rpc::span_of(context)) {}
  // Records a request and its response.
  void answered(std::string_view request, std::string_view response) {
    if (call_ != nullptr) update(request, response);
  }

 private:
  void update(std::string_view request, std::string_view response);

  const rpc::TraceSpan* const call_;
  std::map<int64_t, rpc::TraceSpan> open_;  // by watch id
};

}  // namespace api
