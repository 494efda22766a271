// Exports spans to a collector from a bounded queue, in batches, as the OpenTelemetry SDK does. A batch is retried
// for a minute and then dropped, as are spans that arrive at a full queue. Dropped spans are counted and logged once a minute.
// Owner: core loop.
#pragma once

#include <asio.hpp>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/loop.h"
#include "base/metrics.h"
#include "base/status.h"
#include "net/lifetime.h"
#include "otlp.pb.h"
#include "rpc/metadata.h"

namespace net {
class TlsPolicy;
}

namespace rpc {

// The defaults of both structs are the OpenTelemetry SDK's.
struct CollectorOptions {
  Metadata headers;
  bool gzip = false;
  base::Duration timeout = std::chrono::seconds(10);  // of one attempt
  std::shared_ptr<net::TlsPolicy> tls;                // null: plaintext
};

struct ExportLimits {
  size_t queued_max = 2048, batch_max = 512;  // spans
  base::Duration batch_interval = std::chrono::seconds(5);
  // Per span. By default there is no limit here, because our spans stay far below the SDK's 128 attributes and events.
  size_t attributes_max = SIZE_MAX, events_max = SIZE_MAX, event_attributes_max = SIZE_MAX;
  size_t value_length_max = SIZE_MAX;  // characters of a span's attribute
};

class SpanExporter {
 public:
  static constexpr base::Duration kRetryFirst = std::chrono::seconds(5), kRetryMax = std::chrono::seconds(30);
  static constexpr base::Duration kRetryWindow = std::chrono::minutes(1);
  static constexpr base::Duration kDropLogInterval = std::chrono::minutes(1);

  using Batch = std::shared_ptr<const otlp::ExportRequest>;
  using RetryDelay = std::optional<base::Duration>;  // for which the collector has asked
  using Done = std::function<void(base::Result<std::string> result, RetryDelay delay)>;
  // Calls `done` once, asynchronously, with the collector's response.
  using Send = std::function<void(Batch batch, Done done)>;
  // Sends over gRPC. `encoder` is the worker that encodes the batches.
  static Send to_collector(asio::io_context& home, const base::Clock& clock, base::Worker& encoder, const std::string& address,
                           CollectorOptions collector = {});

  SpanExporter(base::Loop& loop, base::metrics::Registry& registry, otlp::Resource resource, Send send,
               ExportLimits limits = {});
  SpanExporter(const SpanExporter&) = delete;
  SpanExporter& operator=(const SpanExporter&) = delete;

  // `scope` names the instrumentation scope and has static lifetime.
  void add(const char* scope, otlp::Span span);
  // Sends the remaining batches without retries, for at most `timeout`. Later spans are dropped.
  void stop(base::Duration timeout);
  // Calls `done` when stop() has finished, or at once if it already has.
  void when_stopped(std::function<void()> done);

 private:
  struct Queued {
    const char* scope;
    otlp::Span span;
  };
  void arm_batch_timer();
  void send_next();
  void send_batch();
  void on_response(const base::Result<std::string>& result, RetryDelay delay);
  void drop(size_t spans, const base::Status& why);
  void finish_stop();

  base::Loop& loop_;
  const otlp::Resource resource_;
  const Send send_;
  const ExportLimits limits_;
  base::metrics::Single<base::metrics::Counter> sent_, dropped_;
  std::deque<Queued> queue_;
  base::TimerId timer_ = base::kNoTimer;  // for the next batch, or the next attempt
  Batch batch_;                           // in flight or awaiting a retry; may be null
  size_t batch_spans_ = 0;
  base::Instant batch_started_at_{};
  base::Duration retry_after_{};
  bool sending_ = false;
  bool outage_logged_ = false;
  uint64_t dropped_logged_ = 0;
  base::Instant dropped_logged_at_{};
  enum class State { kRunning, kStopping, kStopped } state_ = State::kRunning;
  std::function<void()> when_stopped_;
  net::Lifetime lifetime_;  // responses may arrive after destruction
};

}  // namespace rpc
