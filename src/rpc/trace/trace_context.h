// Parses W3C Trace Context (`traceparent` and `tracestate`) and decides which calls start a trace. Pure. Follows the
// OpenTelemetry SDK for Go, as etcd configures it.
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
  std::string state;  // vendor state: "a=1,b=2"
  bool sampled() const { return (flags & kSampled) != 0; }
};

// Parses the caller's headers; nullopt if they are missing or malformed. A malformed `state` is dropped on its own.
std::optional<TraceContext> parse_trace_context(std::string_view parent, std::string_view state);

// Samples a fraction of new traces by trace id, so that all members make the same choice.
class TraceSampler {
 public:
  explicit TraceSampler(int64_t per_million);
  // REQUIRES: 16 bytes.
  bool samples(std::string_view trace_id) const;

 private:
  const uint64_t threshold_;  // out of 2^63
};

}  // namespace rpc
