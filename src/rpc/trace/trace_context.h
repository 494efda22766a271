// Which trace a call belongs to, as W3C's Trace Context has it in `traceparent` and `tracestate`, and which calls begin one.
// Pure. Behaviour follows the OpenTelemetry SDK for Go, as etcd configures it.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace rpc {

struct TraceContext {
  static constexpr uint8_t kSampled = 1, kRandom = 2;  // flags

  std::string trace_id;  // 16 bytes, not all 0
  std::string span_id;   // 8 bytes, not all 0
  uint8_t flags = 0;
  std::string state;  // of the tools that the trace went through: "a=1,b=2"
  bool sampled() const { return (flags & kSampled) != 0; }
};

// What the caller's fields say; nullopt: nothing, or nothing that can be read. A `state` that is wrong is left out alone.
std::optional<TraceContext> parse_trace_context(std::string_view parent, std::string_view state);

// Chooses a share of the traces that begin here by their id, so that all members choose the same.
class TraceSampler {
 public:
  explicit TraceSampler(int64_t per_million);
  // REQUIRES: 16 bytes.
  bool samples(std::string_view trace_id) const;

 private:
  const uint64_t ids_below_;  // of 2^63
};

}  // namespace rpc
