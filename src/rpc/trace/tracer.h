// OpenTelemetry tracing: one span for each sampled call, with the child spans that its handler starts. The caller's trace and
// sampling decision are continued. Owner: core loop. Source: otelgrpc 0.68, the OpenTelemetry SDK for Go.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/clock.h"
#include "base/rng.h"
#include "base/status.h"
#include "rpc/server.h"
#include "rpc/trace/span_exporter.h"
#include "rpc/trace/trace_context.h"

namespace rpc {

class Tracer;

// A timed operation, exported when it ends. A span that outlives its tracer is dropped.
class TraceSpan {
 public:
  static constexpr size_t kTextBytesMax = 1024;  // longer attribute values are truncated

  TraceSpan(std::weak_ptr<Tracer> tracer, const char* scope, otlp::Span span, base::Instant started_at);
  TraceSpan(TraceSpan&&) = default;
  TraceSpan& operator=(TraceSpan&&) = delete;
  ~TraceSpan() { end(); }

  // Invalid UTF-8 is escaped.
  void set_string(const char* key, std::string_view value);
  void set_int(const char* key, int64_t value);
  void set_bool(const char* key, bool value);
  void add_event(const char* name, base::Instant at);
  // Records an exception event, in addition to the call's status.
  void record_error(const base::Status& why, base::Instant at);

  // REQUIRES: the tracer exists.
  const base::Clock& clock() const;
  // Starts a child span.
  TraceSpan begin(const char* name) const;
  // `child` ends when this span ends.
  void hold(TraceSpan child) { children_.push_back(std::move(child)); }
  void end();
  // Ends the span of a call with the call's status.
  void end_call(const base::Status& status);

 private:
  uint64_t to_unix_ns(base::Instant at) const;

  std::weak_ptr<Tracer> tracer_;
  const char* scope_;
  std::unique_ptr<otlp::Span> span_;  // null once ended or moved from
  base::Instant started_at_;
  std::vector<TraceSpan> children_;
};

// The span of a call, or null if the call is not traced. It is looked up by the address of the call's context, which is stable
// for the life of the call.
TraceSpan* find_span(const CallContext& context);
extern size_t traced_calls;  // in flight; an untraced call pays only for testing this
inline TraceSpan* span_of(const CallContext& context) { return traced_calls == 0 ? nullptr : find_span(context); }

// Registers `span` as a call's span for the lifetime of this object.
class CallSpanRegistration {
 public:
  CallSpanRegistration(const CallContext& context, TraceSpan& span);
  ~CallSpanRegistration();
  CallSpanRegistration(const CallSpanRegistration&) = delete;
  CallSpanRegistration& operator=(const CallSpanRegistration&) = delete;

 private:
  const CallContext* const context_;
};

class Tracer : public std::enable_shared_from_this<Tracer> {
 public:
  struct Options {
    int64_t samples_per_million = 0;  // for traces that start here
    std::string server_host;          // the server address reported in spans
    int64_t server_port = 0;          // 0: no port
  };
  Tracer(const base::Clock& clock, uint64_t seed, std::unique_ptr<SpanExporter> exporter, Options options);

  // Starts the span of a new call; nullopt if the call is not sampled.
  std::optional<TraceSpan> begin(const CallContext& context);
  // Returns the call. If it is sampled, it has a span that ends when the call finishes.
  UnaryCall trace(UnaryCall call);
  SpanExporter& exporter() { return *exporter_; }

 private:
  friend class TraceSpan;
  std::string new_id(size_t bytes);

  const base::Clock& clock_;
  base::Rng rng_;
  const std::unique_ptr<SpanExporter> exporter_;
  const TraceSampler sampler_;
  const std::string server_host_;
  const int64_t server_port_;
};

}  // namespace rpc
