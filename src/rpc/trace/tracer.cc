#include "rpc/trace/tracer.h"

#include <absl/container/flat_hash_map.h>

#include <algorithm>

#include "base/flags.h"
#include "base/text/utf8.h"

namespace rpc {

using base::Code;
using base::Instant;
using base::Status;

namespace {

// Dashboards identify spans by the names of the libraries that create them in etcd.
constexpr char kCallScope[] = "go.opentelemetry.io/contrib/instrumentation/google.golang.org/grpc/otelgrpc";
constexpr char kChildScope[] = "go.etcd.io/etcd";
constexpr uint32_t kParentKnown = 0x100, kParentRemote = 0x200;
constexpr size_t kTraceIdBytes = 16, kSpanIdBytes = 8;

// "DEADLINE_EXCEEDED"
const char* status_name(Code code) {
  constexpr const char* kNames[] = {
      "OK",        "CANCELLED",      "UNKNOWN",           "INVALID_ARGUMENT",   "DEADLINE_EXCEEDED",
      "NOT_FOUND", "ALREADY_EXISTS", "PERMISSION_DENIED", "RESOURCE_EXHAUSTED", "FAILED_PRECONDITION",
      "ABORTED",   "OUT_OF_RANGE",   "UNIMPLEMENTED",     "INTERNAL",           "UNAVAILABLE",
      "DATA_LOSS", "UNAUTHENTICATED"};
  return kNames[std::min<size_t>(static_cast<size_t>(code), std::size(kNames) - 1)];
}

// Whether the code reports a server error rather than a client error.
bool is_server_error(Code code) {
  return code == Code::kUnknown || code == Code::kDeadlineExceeded || code == Code::kUnimplemented || code == Code::kInternal ||
         code == Code::kUnavailable || code == Code::kDataLoss;
}

std::string attribute_text(std::string_view bytes) {
  std::string out(bytes.substr(0, TraceSpan::kTextBytesMax));
  if (bytes.size() > out.size()) {  // Truncate at a character boundary.
    const size_t lead = out.find_last_not_of(
        "\x80\x81\x82\x83\x84\x85\x86\x87\x88\x89\x8a\x8b\x8c\x8d\x8e\x8f"
        "\x90\x91\x92\x93\x94\x95\x96\x97\x98\x99\x9a\x9b\x9c\x9d\x9e\x9f"
        "\xa0\xa1\xa2\xa3\xa4\xa5\xa6\xa7\xa8\xa9\xaa\xab\xac\xad\xae\xaf"
        "\xb0\xb1\xb2\xb3\xb4\xb5\xb6\xb7\xb8\xb9\xba\xbb\xbc\xbd\xbe\xbf");
    if (lead != std::string::npos && !base::decode_rune(std::string_view(out).substr(lead)).valid) out.resize(lead);
  }
  if (base::valid_utf8(out)) return out;
  const std::string quoted = base::flags::quote(out);
  return quoted.substr(1, quoted.size() - 2);
}

otlp::AnyValue& attribute(google::protobuf::RepeatedPtrField<otlp::KeyValue>& attributes, const char* key) {
  otlp::KeyValue& pair = *attributes.Add();
  pair.set_key(key);
  return *pair.mutable_value();
}

// A unary call with its span. Deletes itself when the call is finished.
class TracedCall final : public detail::UnaryState {
 public:
  TracedCall(const base::Clock& clock, UnaryCall call, TraceSpan span)
      : clock_(clock), call_(std::move(call)), span_(std::move(span)), registration_(std::in_place, call_.context(), span_) {}

  const CallContext& context() const override { return call_.context(); }
  std::string_view request() const override { return call_.request(); }
  bool cancelled() const override { return call_.cancelled(); }
  void finish(std::string message) override { end_span(Status()).finish(std::move(message)); }
  void finish(Status status) override { end_span(status).finish(std::move(status)); }
  void finish(std::unique_ptr<Source> source) override { end_span(Status()).finish(std::move(source)); }

 private:
  UnaryCall end_span(const Status& result) {
    const std::optional<Instant> deadline = context().deadline;
    const bool late = deadline && clock_.now() >= *deadline;
    registration_.reset();
    if (!cancelled()) {
      span_.end_call(result);
    } else {  // The client is gone.
      span_.end_call(late ? Status(Code::kDeadlineExceeded, "context deadline exceeded")
                          : Status(Code::kCancelled, "context canceled"));
    }
    UnaryCall call = std::move(call_);
    delete this;
    return call;
  }

  const base::Clock& clock_;
  UnaryCall call_;
  TraceSpan span_;
  std::optional<CallSpanRegistration> registration_;
};

absl::flat_hash_map<const CallContext*, TraceSpan*>& call_spans() {
  // Never destroyed, because streams may end during process exit.
  static auto& spans = *new absl::flat_hash_map<const CallContext*, TraceSpan*>;
  return spans;
}

}  // namespace

size_t traced_calls = 0;

TraceSpan* find_span(const CallContext& context) {
  const auto found = call_spans().find(&context);
  return found == call_spans().end() ? nullptr : found->second;
}

CallSpanRegistration::CallSpanRegistration(const CallContext& context, TraceSpan& span) : context_(&context) {
  call_spans()[context_] = &span;
  traced_calls = call_spans().size();
}

CallSpanRegistration::~CallSpanRegistration() {
  call_spans().erase(context_);
  traced_calls = call_spans().size();
}

// --- TraceSpan ---

TraceSpan::TraceSpan(std::weak_ptr<Tracer> tracer, const char* scope, otlp::Span span, Instant started_at)
    : tracer_(std::move(tracer)),
      scope_(scope),
      span_(std::make_unique<otlp::Span>(std::move(span))),
      started_at_(started_at) {}

void TraceSpan::set_string(const char* key, std::string_view value) {
  attribute(*span_->mutable_attributes(), key).set_string_value(attribute_text(value));
}
void TraceSpan::set_int(const char* key, int64_t value) { attribute(*span_->mutable_attributes(), key).set_int_value(value); }
void TraceSpan::set_bool(const char* key, bool value) { attribute(*span_->mutable_attributes(), key).set_bool_value(value); }

// Uses the monotonic clock, so that a clock adjustment cannot make a span end before it starts.
uint64_t TraceSpan::to_unix_ns(Instant at) const {
  return span_->start_time_unix_nano() + static_cast<uint64_t>(std::max<int64_t>(0, (at - started_at_).count()));
}

void TraceSpan::add_event(const char* name, Instant at) {
  otlp::Span::Event& event = *span_->add_events();
  event.set_name(name);
  event.set_time_unix_nano(to_unix_ns(at));
}

void TraceSpan::record_error(const Status& why, Instant at) {
  add_event("exception", at);
  auto& attributes = *span_->mutable_events(span_->events_size() - 1)->mutable_attributes();
  attribute(attributes, "exception.type").set_string_value(status_name(why.code()));
  attribute(attributes, "exception.message").set_string_value(attribute_text(why.text()));
}

const base::Clock& TraceSpan::clock() const { return tracer_.lock()->clock_; }

TraceSpan TraceSpan::begin(const char* name) const {
  const std::shared_ptr<Tracer> tracer = tracer_.lock();
  otlp::Span child;
  child.set_name(name);
  child.set_kind(otlp::Span::INTERNAL);
  if (tracer == nullptr) return {tracer_, kChildScope, std::move(child), {}};
  child.set_trace_id(span_->trace_id());
  child.set_span_id(tracer->new_id(kSpanIdBytes));
  child.set_parent_span_id(span_->span_id());
  child.set_trace_state(span_->trace_state());
  child.set_flags(span_->flags() & ~kParentRemote);
  const Instant now = tracer->clock_.now();
  child.set_start_time_unix_nano(to_unix_ns(now));
  return {tracer_, kChildScope, std::move(child), now};
}

void TraceSpan::end() {
  children_.clear();
  const std::unique_ptr<otlp::Span> span = std::move(span_);
  const std::shared_ptr<Tracer> tracer = span == nullptr ? nullptr : tracer_.lock();
  if (tracer == nullptr) return;
  const base::Duration took = tracer->clock_.now() - started_at_;
  span->set_end_time_unix_nano(span->start_time_unix_nano() + static_cast<uint64_t>(took.count()));
  tracer->exporter_->add(scope_, std::move(*span));
}

void TraceSpan::end_call(const Status& status) {
  if (span_ == nullptr) return;
  set_string("rpc.response.status_code", status_name(status.code()));
  if (is_server_error(status.code())) {
    span_->mutable_status()->set_code(otlp::Span::Status::ERROR);
    span_->mutable_status()->set_message(attribute_text(status.text()));
  }
  end();
}

// --- Tracer ---

Tracer::Tracer(const base::Clock& clock, uint64_t seed, std::unique_ptr<SpanExporter> exporter, Options options)
    : clock_(clock),
      rng_(seed),
      exporter_(std::move(exporter)),
      sampler_(options.samples_per_million),
      server_host_(std::move(options.server_host)),
      server_port_(options.server_port) {}

// `bytes` is 8 or 16.
std::string Tracer::new_id(size_t bytes) {
  std::string id;
  while (id.size() < bytes) {
    const uint64_t word = rng_.next() | 1;  // An id must not be zero, and the sampler ignores the last bit.
    for (int shift = 56; shift >= 0; shift -= 8) id += static_cast<char>(word >> shift);
  }
  return id;
}

std::optional<TraceSpan> Tracer::begin(const CallContext& context) {
  std::optional<TraceContext> parent;
  const std::string_view traceparent = context.metadata == nullptr ? std::string_view() : context.metadata->find("traceparent");
  if (!traceparent.empty()) parent = parse_trace_context(traceparent, context.metadata->find("tracestate"));
  if (!parent) {
    TraceContext fresh;
    fresh.trace_id = new_id(kTraceIdBytes);
    if (sampler_.samples(fresh.trace_id)) fresh.flags = TraceContext::kSampled;
    parent = std::move(fresh);
  }
  if (!parent->sampled()) return std::nullopt;
  otlp::Span span;
  span.set_trace_id(std::move(parent->trace_id));
  span.set_parent_span_id(std::move(parent->span_id));
  span.set_trace_state(std::move(parent->state));
  span.set_span_id(new_id(kSpanIdBytes));
  span.set_flags(parent->flags | kParentKnown | kParentRemote);
  const std::string_view method = context.path.substr(1);
  span.set_name(std::string(method));
  span.set_kind(otlp::Span::SERVER);
  span.set_start_time_unix_nano(static_cast<uint64_t>(clock_.unix_ns()));
  TraceSpan out(weak_from_this(), kCallScope, std::move(span), clock_.now());
  out.set_string("rpc.method", method);
  out.set_string("rpc.system.name", "grpc");
  out.set_string("server.address", server_host_);
  if (server_port_ > 0) out.set_int("server.port", server_port_);
  return out;
}

UnaryCall Tracer::trace(UnaryCall call) {
  std::optional<TraceSpan> span = begin(call.context());
  if (!span) return call;
  return UnaryCall(detail::UnaryHold(new TracedCall(clock_, std::move(call), std::move(*span))));
}

}  // namespace rpc
