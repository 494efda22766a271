// Traces of calls as OpenTelemetry has them: a span for each call that is chosen, and inside of it whatever its handler begins.
// The caller's trace is continued, and its choice is ours. Owner: core loop. Source: otelgrpc 0.68, the OpenTelemetry SDK for
// Go.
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

// Something that takes its time. Exported when it ends; may live longer than its tracer, and then goes nowhere.
class TraceSpan {
 public:
  static constexpr size_t kTextBytesMax = 1024;  // of a text; the rest is cut off

  TraceSpan(std::weak_ptr<Tracer> tracer, const char* scope, otlp::Span span, base::Instant began);
  TraceSpan(TraceSpan&&) = default;
  TraceSpan& operator=(TraceSpan&&) = delete;
  ~TraceSpan() { end(); }

  // Bytes that are no text are escaped.
  void text(const char* key, std::string_view value);
  void number(const char* key, int64_t value);
  void truth(const char* key, bool value);
  void event(const char* name, base::Instant at);
  // An event for an error that is not the call's answer alone.
  void failed(const base::Status& why, base::Instant at);

  // One inside of this one.
  TraceSpan begin(const char* name) const;
  // `inner` ends with this one.
  void hold(TraceSpan inner) { held_.push_back(std::move(inner)); }
  void end();
  // Of a call, with its answer.
  void end_call(const base::Status& status);

 private:
  uint64_t unix_at(base::Instant at) const;

  std::weak_ptr<Tracer> tracer_;
  const char* scope_;
  std::unique_ptr<otlp::Span> span_;  // null: it has ended, or moved
  base::Instant began_;
  std::vector<TraceSpan> held_;
};

// The span of a call that is traced, for its handler and whoever works for it; null: the call is not traced. It is found by the
// address of the call's context, which stays for as long as the call.
TraceSpan* find_span(const CallContext& context);
extern size_t traced_calls;  // under way; those that are not traced pay for this test alone
inline TraceSpan* span_of(const CallContext& context) { return traced_calls == 0 ? nullptr : find_span(context); }

// Makes `span` that of a call for as long as this lives.
class SpanOfCall {
 public:
  SpanOfCall(const CallContext& context, TraceSpan& span);
  ~SpanOfCall();
  SpanOfCall(const SpanOfCall&) = delete;
  SpanOfCall& operator=(const SpanOfCall&) = delete;

 private:
  const CallContext* const context_;
};

class Tracer : public std::enable_shared_from_this<Tracer> {
 public:
  struct Options {
    int64_t samples_per_million = 0;  // of the traces that begin here
    std::string server_host;          // what spans say of where calls come to
    int64_t server_port = 0;          // 0: it has none
  };
  Tracer(const base::Clock& clock, uint64_t seed, std::unique_ptr<SpanExporter> exporter, Options options);

  // The span of a call that begins; nullopt: it is not traced.
  std::optional<TraceSpan> begin(const CallContext& context);
  // The same call, with a span that ends when it is finished, if it is traced.
  UnaryCall follow(UnaryCall call);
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
