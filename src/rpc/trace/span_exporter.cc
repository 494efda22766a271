#include "rpc/trace/span_exporter.h"

#include <algorithm>
#include <map>

#include "base/bytes.h"
#include "base/log.h"
#include "base/text/utf8.h"
#include "rpc/client/channel.h"
#include "rpc/message_reader.h"

namespace rpc {

using base::Code;
using base::Result;
using base::Status;

namespace {

constexpr std::string_view kExportPath = "/opentelemetry.proto.collector.trace.v1.TraceService/Export";
constexpr size_t kSentBytesMax = 16u << 20;  // far above the largest batch

// Whether the export may succeed on a retry.
bool is_retryable(const Status& status, bool has_retry_info) {
  switch (status.code()) {
    case Code::kResourceExhausted:
      return has_retry_info;
    case Code::kCancelled:
    case Code::kDeadlineExceeded:
    case Code::kAborted:
    case Code::kOutOfRange:
    case Code::kUnavailable:
    case Code::kDataLoss:
      return true;
    default:
      return false;
  }
}

SpanExporter::RetryDelay retry_delay_in(const std::string& status_details) {
  constexpr int64_t kSecondsMax = 3600;  // far beyond the retry window, and no overflow
  otlp::StatusDetails status;
  if (!status.ParseFromString(base::base64_decode(status_details).value_or(""))) return std::nullopt;
  for (const otlp::StatusDetails::Any& detail : status.details()) {
    otlp::RetryInfo info;
    if (!detail.type_url().ends_with("/google.rpc.RetryInfo") || !info.ParseFromString(detail.value())) continue;
    return std::chrono::seconds(std::clamp<int64_t>(info.retry_delay().seconds(), 0, kSecondsMax)) +
           std::chrono::nanoseconds(info.retry_delay().nanos());
  }
  return std::nullopt;
}

int excess(int size, size_t size_max) { return static_cast<size_t>(size) > size_max ? size - static_cast<int>(size_max) : 0; }

// Keeps the first attributes and the last events, as the SDK does.
void apply_limits(const ExportLimits& limits, otlp::Span& span) {
  const auto keep_first = [](auto& list, size_t count_max) {
    const int extra = excess(list.size(), count_max);
    list.DeleteSubrange(list.size() - extra, extra);
  };
  keep_first(*span.mutable_attributes(), limits.attributes_max);
  span.mutable_events()->DeleteSubrange(0, excess(span.events_size(), limits.events_max));
  for (otlp::Span::Event& event : *span.mutable_events()) keep_first(*event.mutable_attributes(), limits.event_attributes_max);
  for (otlp::KeyValue& attribute : *span.mutable_attributes()) {
    const std::string_view text = attribute.value().string_value();
    if (text.size() <= limits.value_length_max) continue;
    size_t bytes = 0;
    for (size_t n = 0; n < limits.value_length_max && bytes < text.size(); ++n)
      bytes += base::decode_rune(text.substr(bytes)).bytes;
    attribute.mutable_value()->mutable_string_value()->resize(bytes);
  }
}

}  // namespace

SpanExporter::Send SpanExporter::to_collector(asio::io_context& home, const base::Clock& clock, base::Worker& encoder,
                                              const std::string& address, CollectorOptions collector) {
  ChannelOptions options;
  options.endpoints = {address};
  options.send_bytes_max = kSentBytesMax;
  options.tls = collector.tls;
  if (collector.gzip) collector.headers.add("grpc-encoding", "gzip");
  const auto channel = std::make_shared<Channel>(home, clock, std::move(options));
  return [channel, &clock, &encoder, collector](const Batch& batch, const Done& done) {
    const auto bytes = std::make_shared<std::string>();
    const auto encode = [batch, bytes, compresses = collector.gzip] {
      *bytes = batch->SerializeAsString();
      if (compresses) *bytes = gzip(*bytes);
    };
    encoder.submit(encode, [channel, &clock, bytes, done, collector] {
      CallOptions call;
      call.deadline = clock.now() + collector.timeout;
      call.metadata = collector.headers;
      const auto details = call.status_details = std::make_shared<std::string>();
      channel->unary(kExportPath, std::move(*bytes), std::move(call),
                     [details, done](Result<std::string> result) { done(std::move(result), retry_delay_in(*details)); });
    });
  };
}

SpanExporter::SpanExporter(base::Loop& loop, base::metrics::Registry& registry, otlp::Resource resource, Send send,
                           ExportLimits limits)
    : loop_(loop),
      resource_(std::move(resource)),
      send_(std::move(send)),
      limits_(limits),
      sent_(registry, "etcd_debugging_tracing_spans_sent_total", "Spans that the trace collector accepted."),
      dropped_(registry, "etcd_debugging_tracing_spans_dropped_total",
               "Spans dropped because the queue was full or the collector did not accept them.") {}

void SpanExporter::add(const char* scope, otlp::Span span) {
  if (state_ != State::kRunning) return;
  if (queue_.size() >= limits_.queued_max) return drop(1, Status(Code::kResourceExhausted, "the queue is full"));
  apply_limits(limits_, span);
  queue_.push_back({scope, std::move(span)});
  if (batch_ != nullptr) return;
  queue_.size() >= limits_.batch_max ? send_next() : arm_batch_timer();
}

void SpanExporter::arm_batch_timer() {
  if (timer_ != base::kNoTimer) return;
  timer_ = loop_.after(limits_.batch_interval, [this] {
    timer_ = base::kNoTimer;
    send_next();
  });
}

// REQUIRES: no export is in flight.
void SpanExporter::send_next() {
  loop_.cancel(std::exchange(timer_, base::kNoTimer));
  if (queue_.empty()) return state_ == State::kStopping ? finish_stop() : void();
  const auto batch = std::make_shared<otlp::ExportRequest>();
  otlp::ResourceSpans& spans = *batch->add_resource_spans();
  *spans.mutable_resource() = resource_;
  std::map<const char*, otlp::ScopeSpans*> scopes;
  for (batch_spans_ = 0; batch_spans_ < limits_.batch_max && !queue_.empty(); ++batch_spans_) {
    otlp::ScopeSpans*& scope = scopes[queue_.front().scope];
    if (scope == nullptr) {
      scope = spans.add_scope_spans();
      scope->mutable_scope()->set_name(queue_.front().scope);
    }
    *scope->add_spans() = std::move(queue_.front().span);
    queue_.pop_front();
  }
  batch_ = batch;
  batch_started_at_ = loop_.clock().now();
  retry_after_ = kRetryFirst;
  send_batch();
}

void SpanExporter::send_batch() {
  sending_ = true;
  send_(batch_, lifetime_.guard([this](const Result<std::string>& result, RetryDelay delay) { on_response(result, delay); }));
}

void SpanExporter::on_response(const Result<std::string>& result, RetryDelay delay) {
  sending_ = false;
  if (state_ == State::kStopped) return;
  if (result.ok()) {
    if (std::exchange(outage_logged_, false)) base::log::info("trace collector is reachable again", {base::log::shown()});
    otlp::ExportResponse response;
    const bool readable = response.ParseFromString(*result);
    const int64_t reported = readable ? response.partial_success().rejected_spans() : 0;
    const size_t rejected = static_cast<size_t>(std::clamp<int64_t>(reported, 0, static_cast<int64_t>(batch_spans_)));
    sent_.add(batch_spans_ - rejected);
    if (rejected > 0) drop(rejected, Status(Code::kInvalidArgument, response.partial_success().error_message()));
  } else {
    const base::Duration since = loop_.clock().now() - batch_started_at_;
    const base::Duration pause = std::max(retry_after_, delay.value_or(retry_after_));
    if (is_retryable(result.status(), delay.has_value()) && state_ == State::kRunning && since + pause <= kRetryWindow) {
      if (!std::exchange(outage_logged_, true)) {
        base::log::warn("trace collector is unreachable; retrying", {{"error", result.status()}, base::log::shown()});
      }
      timer_ = loop_.after(pause, [this] {
        timer_ = base::kNoTimer;
        send_batch();
      });
      retry_after_ = std::min(retry_after_ * 3 / 2, kRetryMax);
      return;
    }
    drop(batch_spans_, result.status());
  }
  batch_.reset();
  if (state_ == State::kStopping || queue_.size() >= limits_.batch_max) {
    send_next();
  } else if (!queue_.empty()) {
    arm_batch_timer();
  }
}

void SpanExporter::drop(size_t spans, const Status& why) {
  dropped_.add(spans);
  const base::Instant now = loop_.clock().now();
  if (dropped_logged_ > 0 && now - dropped_logged_at_ < kDropLogInterval && state_ == State::kRunning) return;
  base::log::warn("dropped trace spans",
                  {{"spans", dropped_.value() - dropped_logged_}, {"spans-total", dropped_.value()}, {"error", why}});
  dropped_logged_ = dropped_.value();
  dropped_logged_at_ = now;
}

void SpanExporter::stop(base::Duration timeout) {
  if (state_ != State::kRunning) return;
  state_ = State::kStopping;
  loop_.after(timeout, lifetime_.guard([this] { finish_stop(); }));
  if (batch_ == nullptr) return send_next();
  if (sending_) return;
  loop_.cancel(std::exchange(timer_, base::kNoTimer));
  send_batch();
}

void SpanExporter::finish_stop() {
  if (state_ == State::kStopped) return;
  const size_t unsent = queue_.size() + (batch_ == nullptr ? 0 : batch_spans_);
  if (unsent > 0) drop(unsent, Status(Code::kDeadlineExceeded, "the member stops"));
  state_ = State::kStopped;
  if (const auto done = std::exchange(when_stopped_, nullptr)) done();
}

void SpanExporter::when_stopped(std::function<void()> done) {
  if (state_ == State::kStopped) return done();
  when_stopped_ = std::move(done);
}

}  // namespace rpc
