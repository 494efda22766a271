// What a traced call's handler does, as spans inside of the call's: the request it works on and its way through Raft. Names and
// attributes are etcd's; they tell keys and numbers, never values. A call that is not traced pays for a test of a pointer.
// Owner: core loop. Source: etcd server/etcdserver/v3_server.go, tracing.go, v3rpc/watch.go.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string_view>

#include "member/access/access.h"
#include "member/node.h"
#include "member/waiters.h"
#include "rpc/trace/tracer.h"
#include "wire/codec.h"

namespace api {

inline bool is_traced(const member::Caller& caller) { return rpc::span_of(*caller.context) != nullptr; }
// Node::propose() inside a span. A `waiter` that owns the call ends the call's span too. REQUIRES: is_traced(caller).
void propose_traced(member::Node& node, const member::Caller& caller, wire::Op op, std::string_view body,
                    std::unique_ptr<member::Waiter> waiter);

// A Range or a Txn that only reads, from here until the call ends. REQUIRES: `body` is such a request.
void trace_read(rpc::TraceSpan& call, wire::Op op, std::string_view body, bool streamed = false);
inline void trace_read(const rpc::CallContext& context, wire::Op op, std::string_view body, bool streamed = false) {
  if (rpc::TraceSpan* call = rpc::span_of(context)) trace_read(*call, op, body, streamed);
}

// The renewal of a lease, for as long as the span lives.
std::optional<rpc::TraceSpan> trace_renewal(const rpc::CallContext& context, int64_t lease);

// The watchers of a traced stream, a span each from creation to cancellation or the end of the stream.
class WatchSpans {
 public:
  static constexpr size_t kOpenMax = 1000;  // further ones have none
  explicit WatchSpans(const rpc::CallContext& context) : call_(rpc::span_of(context)) {}
  // A request and what it was answered.
  void answered(std::string_view request, std::string_view response) {
    if (call_ != nullptr) look(request, response);
  }

 private:
  void look(std::string_view request, std::string_view response);

  const rpc::TraceSpan* const call_;
  std::map<int64_t, rpc::TraceSpan> open_;  // by watch id
};

}  // namespace api
