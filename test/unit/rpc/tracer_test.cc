// Spans from their call to the collector, on a manually advanced clock; the last test uses a real connection.
#include "rpc/trace/tracer.h"

#include <doctest/doctest.h>

#include "rpc/server.h"
#include "sim/harness/sim_loop.h"

namespace rpc {
namespace {

using base::Code;
using base::Result;
using base::Status;
using namespace std::chrono_literals;

constexpr ExportLimits kDefaultLimits;

struct TracerFixture {
  sim::SimClock clock;
  sim::SimLoop loop{clock};
  base::metrics::Registry registry;
  std::vector<SpanExporter::Batch> batches;
  std::vector<SpanExporter::Done> waiting;  // responses that the collector has not sent yet

  std::unique_ptr<SpanExporter> exporter() {
    return std::make_unique<SpanExporter>(loop, registry, otlp::Resource(),
                                          [this](const SpanExporter::Batch& batch, const SpanExporter::Done& done) {
                                            batches.push_back(batch);
                                            waiting.push_back(done);
                                          });
  }
  void answer(const Result<std::string>& answer, SpanExporter::RetryDelay delay = std::nullopt) {
    REQUIRE(!waiting.empty());
    const SpanExporter::Done done = waiting.front();
    waiting.erase(waiting.begin());
    done(answer, delay);
  }
  int spans(size_t batch) const { return batches.at(batch)->resource_spans(0).scope_spans(0).spans_size(); }
  bool counted(const std::string& what, int count) {
    return registry.expose().find("etcd_debugging_tracing_spans_" + what + "_total " + std::to_string(count) + "\n") !=
           std::string::npos;
  }
};

void add(SpanExporter& exporter, size_t count) {
  for (size_t i = 0; i < count; ++i) exporter.add("test", otlp::Span());
}

TEST_CASE("span exporter: an exhausted collector gets the batch again only if it names a delay, and not earlier") {
  TracerFixture fixture;
  const auto exporter = fixture.exporter();
  const base::Status exhausted(base::Code::kResourceExhausted, "busy");
  add(*exporter, kDefaultLimits.batch_max);
  fixture.answer(exhausted, 20s);
  fixture.loop.run_for(19s);
  CHECK(fixture.batches.size() == 1);
  fixture.loop.run_for(2s);
  CHECK(fixture.batches.size() == 2);
  fixture.answer(exhausted);
  CHECK(fixture.counted("dropped", kDefaultLimits.batch_max));
}

TEST_CASE("span exporter: a batch is sent when full or after five seconds; a full queue drops spans") {
  TracerFixture fixture;
  const auto exporter = fixture.exporter();
  add(*exporter, kDefaultLimits.batch_max - 1);
  fixture.loop.run_for(kDefaultLimits.batch_interval - 1ms);
  CHECK(fixture.batches.empty());
  add(*exporter, 1);
  REQUIRE(fixture.batches.size() == 1);
  CHECK(fixture.spans(0) == kDefaultLimits.batch_max);
  add(*exporter, kDefaultLimits.queued_max + 7);
  CHECK(fixture.batches.size() == 1);  // One at a time.
  CHECK(fixture.counted("dropped", 7));
  for (size_t sent = 1; sent <= kDefaultLimits.queued_max / kDefaultLimits.batch_max; ++sent) {
    fixture.answer(std::string());
    CHECK(fixture.batches.size() == sent + 1);
  }
  fixture.answer(std::string());
  CHECK(fixture.counted("sent", kDefaultLimits.batch_max + kDefaultLimits.queued_max));
  add(*exporter, 3);
  fixture.loop.run_for(kDefaultLimits.batch_interval);
  CHECK(fixture.batches.size() == 6);
  CHECK(fixture.spans(5) == 3);
}

TEST_CASE("span exporter: an unreachable collector is retried for a minute; a rejected batch is not") {
  TracerFixture fixture;
  const auto exporter = fixture.exporter();
  add(*exporter, 2);
  fixture.loop.run_for(kDefaultLimits.batch_interval);
  fixture.answer(Status(Code::kUnavailable, "away"));
  fixture.loop.run_for(SpanExporter::kRetryFirst);
  REQUIRE(fixture.batches.size() == 2);
  CHECK(fixture.batches[0] == fixture.batches[1]);
  while (!fixture.waiting.empty()) {
    fixture.answer(Status(Code::kUnavailable, "away"));
    fixture.loop.run_for(SpanExporter::kRetryMax);
  }
  CHECK(fixture.counted("dropped", 2));
  CHECK(fixture.batches.size() <= 6);
  add(*exporter, 4);
  fixture.loop.run_for(kDefaultLimits.batch_interval);
  fixture.answer(Status(Code::kInvalidArgument, "no"));
  CHECK(fixture.counted("dropped", 6));
  add(*exporter, 4);
  fixture.loop.run_for(kDefaultLimits.batch_interval);
  otlp::ExportResponse partial;
  partial.mutable_partial_success()->set_rejected_spans(1);
  fixture.answer(partial.SerializeAsString());
  CHECK(fixture.counted("dropped", 7));
  CHECK(fixture.counted("sent", 3));
}

TEST_CASE("span exporter: shutdown sends everything once and does not wait for a silent collector") {
  TracerFixture fixture;
  const auto exporter = fixture.exporter();
  add(*exporter, kDefaultLimits.batch_max + 5);
  bool stopped = false;
  exporter->stop(2s);
  exporter->when_stopped([&stopped] { stopped = true; });
  add(*exporter, 1);  // too late
  fixture.answer(Status(Code::kUnavailable, "away"));
  REQUIRE(fixture.batches.size() == 2);
  CHECK(fixture.spans(1) == 5);
  fixture.loop.run_for(1999ms);
  CHECK_FALSE(stopped);
  fixture.loop.run_for(1ms);
  CHECK(stopped);
  CHECK(fixture.counted("dropped", kDefaultLimits.batch_max + 5));
  fixture.answer(std::string());  // No effect any more.
}

std::string text_of(const otlp::Span& span, const std::string& key) {
  for (const otlp::KeyValue& pair : span.attributes()) {
    if (pair.key() == key) return pair.value().string_value() + (pair.value().int_value() != 0 ? "#" : "");
  }
  return "none";
}

TEST_CASE("tracer: a call's span continues its caller's trace, and child spans end with it") {
  TracerFixture fixture;
  Tracer::Options options;
  options.server_host = "::1";
  options.server_port = 2379;
  const auto tracer = std::make_shared<Tracer>(fixture.clock, 1, fixture.exporter(), options);
  Metadata metadata;
  CallContext context;
  context.path = "/etcdserverpb.KV/Put";
  context.metadata = &metadata;
  CHECK_FALSE(tracer->begin(context));  // The sampling rate is 0.
  metadata.add("traceparent", "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01");
  metadata.add("tracestate", "a=1");
  std::optional<TraceSpan> span = tracer->begin(context);
  REQUIRE(span);
  fixture.loop.run_for(1ms);
  TraceSpan inner = span->begin("put");
  inner.set_string("key", "a\xff");
  inner.set_string("long", std::string(TraceSpan::kTextBytesMax - 1, 'x') + "\xc3\xa9");
  inner.add_event("sent", fixture.clock.now() + 1ms);
  span->hold(std::move(inner));
  fixture.loop.run_for(2ms);
  span->end_call(Status(Code::kUnavailable, "etcdserver: no leader"));
  fixture.loop.run_for(kDefaultLimits.batch_interval);
  REQUIRE(fixture.batches.size() == 1);
  const otlp::ResourceSpans& sent = fixture.batches[0]->resource_spans(0);
  REQUIRE(sent.scope_spans_size() == 2);
  const otlp::Span& put = sent.scope_spans(0).spans(0);
  const otlp::Span& call = sent.scope_spans(1).spans(0);
  CHECK(call.name() == "etcdserverpb.KV/Put");
  CHECK(call.parent_span_id() == std::string("\x00\xf0\x67\xaa\x0b\xa9\x02\xb7", 8));
  CHECK(call.trace_state() == "a=1");
  CHECK(call.flags() == 0x301);
  CHECK(call.end_time_unix_nano() - call.start_time_unix_nano() == 3'000'000);
  CHECK(call.status().message() == "etcdserver: no leader");
  CHECK(text_of(call, "rpc.response.status_code") == "UNAVAILABLE");
  CHECK(text_of(call, "server.address") == "::1");
  CHECK(text_of(call, "server.port") == "#");
  CHECK(put.trace_id() == call.trace_id());
  CHECK(put.parent_span_id() == call.span_id());
  CHECK(put.flags() == 0x101);
  CHECK(put.start_time_unix_nano() - call.start_time_unix_nano() == 1'000'000);
  CHECK(put.events(0).time_unix_nano() - call.start_time_unix_nano() == 2'000'000);
  CHECK(text_of(put, "key") == "a\\xff");
  CHECK(text_of(put, "long") == std::string(TraceSpan::kTextBytesMax - 1, 'x'));
}

TEST_CASE("tracer: generated ids are sampled at the configured rate") {
  TracerFixture fixture;
  Tracer::Options options;
  options.samples_per_million = 2000;
  const auto tracer = std::make_shared<Tracer>(fixture.clock, 7, fixture.exporter(), options);
  CallContext context;
  context.path = "/a/b";
  int traced = 0;
  for (int i = 0; i < 100'000; ++i) traced += tracer->begin(context).has_value();
  CHECK(traced > 150);
  CHECK(traced < 250);
}

TEST_CASE("span exporter: a batch reaches a collector over gRPC") {
  struct InlineWorker final : base::Worker {
    void submit(std::function<void()> work, std::function<void()> done) override {
      work();
      done();
    }
  } worker;
  asio::io_context context;
  const base::RealClock clock;
  Server collector(context, {}, clock, ServerOptions());
  std::string got;
  collector.add_unary("/opentelemetry.proto.collector.trace.v1.TraceService/Export", [&got](UnaryCall call) {
    got = call.request();
    CHECK(call.context().metadata->find("authorization") == "Bearer x");
    call.finish(std::string());
  });
  REQUIRE(collector.listen_tcp("127.0.0.1", 0, ServerOptions()).ok());
  CollectorOptions options;
  options.headers.add("authorization", "Bearer x");
  SUBCASE("plain") {}
  SUBCASE("gzip") { options.gzip = true; }
  const auto send =
      SpanExporter::to_collector(context, clock, worker, "127.0.0.1:" + std::to_string(collector.local_port()), options);
  const auto batch = std::make_shared<otlp::ExportRequest>();
  batch->add_resource_spans()->add_scope_spans()->add_spans()->set_name("a");
  std::optional<Status> answered;
  send(batch, [&answered](const Result<std::string>& answer, SpanExporter::RetryDelay) { answered = answer.status(); });
  const auto deadline = std::chrono::steady_clock::now() + 10s;
  while (!answered && std::chrono::steady_clock::now() < deadline) context.run_one_for(100ms);
  REQUIRE(answered);
  CHECK(answered->ok());
  CHECK(got == batch->SerializeAsString());
}

}  // namespace
}  // namespace rpc
