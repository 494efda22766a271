#include "api/range_source.h"

#include <algorithm>

#include "api/consensus_wait.h"
#include "api/long_read.h"
#include "api/proto_call.h"
#include "api/request_spans.h"
#include "api/response_producer.h"
#include "api/services.h"
#include "api/stale_refusal.h"
#include "base/fiber.h"
#include "member/admission/admission.h"
#include "member/errors.h"
#include "member/metrics.h"
#include "member/observe/request_log.h"
#include "mvcc/deferred_reply.h"
#include "mvcc/range_stream.h"
#include "mvcc/request.h"
#include "net/wake.h"

namespace api {
namespace {

using base::Code;
using base::Result;
using base::Status;

// A deferred response up to this size is made in one piece, if its client has room for that.
constexpr size_t kUnstreamedResponseBytesMax = 1u << 20;

// The revision and the kind of request that a response belongs to.
struct ResponseOrigin {
  int64_t revision;
  bool is_write;
};

// A unary response. REQUIRES: the producer's reader is measured.
class RangeSource final : public rpc::Source {
 public:
  RangeSource(std::shared_ptr<ResponseProducer> producer, const wire::ResponseHeader& header, bool is_write, int64_t count,
              std::string outline)
      : producer_(std::move(producer)),
        size_(producer_->begin(with_header(header, {}))),
        count_(count),
        outline_(std::move(outline)) {
    set_safe_to_retry(!is_write);
  }

  uint64_t size() const override { return size_; }
  int64_t count() const override { return count_; }
  std::string_view outline() const override { return outline_; }
  void next(size_t max, Done done) override { producer_->next(max, std::move(done)); }
  std::unique_ptr<rpc::Source> preview() override {
    return producer_->repeat() ? std::make_unique<RangeSource>(*this) : nullptr;
  }

 private:
  const std::shared_ptr<ResponseProducer> producer_;
  const uint64_t size_;
  const int64_t count_;
  const std::string outline_;
};

// One message of a RangeStream. Its end is the time to begin the next.
class StreamChunk final : public rpc::Source {
 public:
  StreamChunk(std::shared_ptr<ResponseProducer> producer, std::shared_ptr<net::Wake> ended)
      : producer_(std::move(producer)), ended_(std::move(ended)), size_(producer_->begin({})) {}
  ~StreamChunk() override { ended_->notify(); }
  StreamChunk(const StreamChunk&) = delete;
  StreamChunk& operator=(const StreamChunk&) = delete;

  uint64_t size() const override { return size_; }
  void next(size_t max, Done done) override { producer_->next(max, std::move(done)); }

 private:
  const std::shared_ptr<ResponseProducer> producer_;
  const std::shared_ptr<net::Wake> ended_;
  const uint64_t size_;
};

// When a Range arrived, and when its execution began.
struct RangeTiming {
  base::Instant request, range;
  // Records the metrics. The reader in `answer`, if any, has been measured.
  void record(const KvParts& parts, const rpc::UnaryCall& call, const Status& status, const mvcc::RangeAnswer* answer) const {
    const base::Instant now = parts.environment.loop.clock().now();
    parts.environment.metrics.record_range(status.ok(), now - range);
    parts.environment.metrics.record_request("Range", status.ok(), now - request);
    if (!member::is_slow(parts.config, now - request)) return;
    member::FinishedRange finished;
    finished.request = call.request();
    finished.status = status;
    finished.waited = range - request;
    finished.took = now - request;
    if (status.ok()) {
      finished.fields = std::string_view(answer->reply.fields).substr(answer->header_bytes);
      finished.revision = answer->reply.revision;
      if (answer->reader != nullptr) finished.pairs = answer->reader->pairs(), finished.bytes = answer->reader->size();
    }
    member::log_slow_range(parts.config, parts.environment, finished);
  }
};

// The request is parsed once, for both the permission check and the read.
Result<mvcc::RangeAnswer> open_range(const KvParts& parts, member::Caller& caller, std::string_view bytes) {
  wire::RangeRequest request;
  if (!wire::parse(bytes, request)) return mvcc::errors::malformed();
  if (parts.access.enabled()) {
    Status allowed = parts.access.check_keys(caller, auth::Right::kRead, {request.key, request.range_end});
    if (!allowed.ok()) return allowed;
  }
  const wire::ResponseHeader header = parts.consensus.header(parts.store.current_revision());
  return mvcc::open_range(parts.store, request, &header, answer_mode(*caller.context));
}

// Returns false, without answering, if the response needs a reader.
bool try_answer_inline(const KvParts& parts, rpc::UnaryCall& call, const RangeTiming& timing,
                       Result<mvcc::RangeAnswer>& answer) {
  if (answer.ok() && answer->reader != nullptr) return false;
  timing.record(parts, call, answer.status(), answer.ok() ? &*answer : nullptr);
  if (answer.ok()) {
    call.finish(std::move(answer->reply.fields));
  } else {
    call.finish(answer.status());
  }
  return true;
}

// A Range that needs a reader: it waits for its slots, is measured and sorted over several loop turns, and is then streamed.
class LongRange : public std::enable_shared_from_this<LongRange> {
 public:
  LongRange(const KvParts& parts, member::Caller caller, rpc::UnaryCall call, RangeTiming timing)
      : parts_(parts), caller_(std::move(caller)), client_(client_of(caller_)), call_(std::move(call)), timing_(timing) {}

  void start(mvcc::RangeAnswer answer) {
    if (answer.reader->measured()) return measure(std::move(answer));
    const mvcc::SortSize sort = answer.reader->sort_size();
    permit_ = try_admit_read(parts_.read_slots, client_, sort);
    if (permit_) return measure(std::move(answer));
    // A waiting read pins nothing. It starts over later, at the revision and with the permissions of that time.
    --parts_.store.counters().ranges;
    admit_read(parts_.read_slots, client_, sort, still_needed(),
               [self = shared_from_this()](ReadPermit permit) { self->reopen(std::move(permit)); });
  }

 private:
  std::function<bool()> still_needed() {
    return [self = shared_from_this()] { return !self->parts_.consensus.stopping() && !self->call_.cancelled(); };
  }
  void reopen(ReadPermit permit) {
    permit_ = std::move(permit);
    if (!permit_) return finish(read_aborted_error(parts_.consensus));
    Result<mvcc::RangeAnswer> answer = open_range(parts_, caller_, call_.request());
    if (!try_answer_inline(parts_, call_, timing_, answer)) measure(std::move(*answer));
  }
  void measure(mvcc::RangeAnswer answer) {
    answer_ = std::move(answer);
    const std::shared_ptr<LongRange> self = shared_from_this();
    // A short answer is fetched before its response begins, so that the call keeps its admission slot and can be cancelled.
    if (const std::shared_ptr<mvcc::ColdRows> rows = answer_.reader->cold_rows()) {
      const std::function<bool()> wanted = still_needed();
      const auto done = [self, wanted] {
        wanted() ? self->on_fetched() : self->finish(read_aborted_error(self->parts_.consensus));
      };
      return parts_.read_pool.fetch(client_, rows, done, wanted);
    }
    if (answer_.reader->measured()) return finish(Status());  // The index's counts usually suffice.
    const auto work = [this] { return answer_.reader->measure_all(); };
    const auto measured = [self](Status status, ReadPermit permit) {
      self->permit_ = std::move(permit);
      self->finish(std::move(status));
    };
    run_long_read(parts_, {client_, answer_.reader->sort_size(), still_needed(), work, measured}, std::exchange(permit_, {}));
  }
  // A short pair is sent whole, as from memory, which spares the loop turns and the timer of a streamed response.
  void on_fetched() {
    mvcc::RangeReader& reader = *answer_.reader;
    wire::RangeRequest request;
    const bool is_get = wire::parse(call_.request(), request) && request.range_end.empty();
    if (!is_get || reader.size() > mvcc::kInlineAnswerBytesMax || answer_mode(call_.context()) == mvcc::Answer::kDeferred) {
      return finish(Status());
    }
    std::string response = with_header(parts_.consensus.header(answer_.reply.revision), {});
    response.reserve(response.size() + reader.size());
    Result<bool> more = true;
    while (more.ok() && *more) more = reader.read(&response, SIZE_MAX);
    timing_.record(parts_, call_, more.status(), &answer_);
    more.ok() ? call_.finish(std::move(response)) : call_.finish(more.status());
  }
  void finish(Status status) {
    timing_.record(parts_, call_, status, &answer_);
    if (!status.ok()) return call_.finish(std::move(status));
    const int64_t count = answer_.reader->count();
    const auto producer =
        std::make_shared<ResponseProducer>(parts_, client_, call_.context().connection, std::move(answer_.reader));
    producer->adopt(std::exchange(permit_, {}));
    call_.finish(std::make_unique<RangeSource>(producer, parts_.consensus.header(answer_.reply.revision), /*is_write=*/false,
                                               count, std::string()));
  }

  const KvParts& parts_;
  member::Caller caller_;
  const member::ClientKey client_;
  rpc::UnaryCall call_;
  const RangeTiming timing_;
  ReadPermit permit_;
  mvcc::RangeAnswer answer_;
};

// The same for the deferred reads of a Txn, DeleteRange or Put, whose revision is fixed already.
class DeferredAnswer : public std::enable_shared_from_this<DeferredAnswer> {
 public:
  DeferredAnswer(const KvParts& parts, member::ClientKey client, rpc::UnaryCall call, ResponseOrigin origin,
                 std::shared_ptr<mvcc::DeferredReply> reply, OnMeasured measured)
      : parts_(parts),
        call_(std::move(call)),
        origin_(origin),
        reply_(std::move(reply)),
        producer_(std::make_shared<ResponseProducer>(parts, client, call_.context().connection, reply_)),
        measured_(std::move(measured)) {}

  void start() {
    const std::shared_ptr<DeferredAnswer> self = shared_from_this();
    const std::function<bool()> still_needed = [self] {
      return !self->parts_.consensus.stopping() && (!self->call_.cancelled() || (self->origin_.is_write && self->is_audited()));
    };
    if (is_audited()) outline_ = with_header(parts_.consensus.header(origin_.revision), reply_->outline());
    producer_->measure([this] { return build_response(); }, still_needed, [self](const Status& built) { self->finish(built); });
  }

 private:
  // The audit log finds out from the response what was written, so it needs one even if the client has gone.
  bool is_audited() const { return !parts_.config.audit.outputs.empty(); }

  // On a fiber.
  Status build_response() {
    if (Status status = reply_->measure_all(); !status.ok()) return status;
    if (reply_->size() > kUnstreamedResponseBytesMax || answer_mode(call_.context()) == mvcc::Answer::kDeferred) return {};
    wire::append_range_head(parts_.consensus.header(origin_.revision), response_);
    head_bytes_ = response_.size();
    // Counted at once, because other responses are made while this fiber pauses.
    if (const rpc::MemoryAccount* account = call_.context().connection) memory_.bind(*account);
    memory_.resize(reply_->size());
    response_.reserve(head_bytes_ + reply_->size());
    while (!base::Fiber::cancelled()) {
      const size_t before = response_.size();
      const Result<bool> more = reply_->read(&response_, kUnstreamedResponseBytesMax);
      if (!more.ok() || !*more) return more.status();
      base::Fiber::worked(mvcc::kStepUnits / 2 + (response_.size() - before) / mvcc::kBytesPerUnit);
    }
    return read_aborted_error(parts_.consensus);
  }
  void finish(const Status& status) {
    memory_.resize(0);
    if (measured_) measured_(status, std::string_view(response_).substr(head_bytes_));
    if (!status.ok())
      return call_.finish(origin_.is_write ? member::errors::unanswered_write(origin_.revision, status) : status);
    if (!response_.empty()) return call_.finish(std::move(response_));
    call_.finish(std::make_unique<RangeSource>(producer_, parts_.consensus.header(origin_.revision), origin_.is_write, 0,
                                               std::move(outline_)));
  }

  const KvParts& parts_;
  rpc::UnaryCall call_;
  rpc::Reservation memory_{rpc::Use::kUnsent};  // of response_
  const ResponseOrigin origin_;
  const std::shared_ptr<mvcc::DeferredReply> reply_;
  const std::shared_ptr<ResponseProducer> producer_;
  const OnMeasured measured_;
  std::string response_;  // the response, unless it is streamed
  std::string outline_;
  size_t head_bytes_ = 0;
};

// Measures the next chunk of a RangeStream. False: it is the last.
asio::awaitable<Result<bool>> begin_chunk(const KvParts& parts, std::shared_ptr<ResponseProducer> producer,
                                          std::shared_ptr<mvcc::RangeStream> range, std::function<bool()> still_needed) {
  struct Outcome {
    explicit Outcome(const asio::any_io_executor& executor) : known(executor) {}
    net::Wake known;
    Result<bool> has_more = false;
  };
  const auto outcome = std::make_shared<Outcome>(co_await asio::this_coro::executor);
  const auto work = [&parts, range, outcome] {
    outcome->has_more = range->begin_chunk(parts.consensus.header(parts.store.current_revision()));
    return outcome->has_more.status();
  };
  producer->measure(work, std::move(still_needed), [outcome](const Status& status) {
    if (!status.ok()) outcome->has_more = status;
    outcome->known.notify();
  });
  co_await outcome->known.wait();
  co_return outcome->has_more;
}

}  // namespace

std::string with_header(const wire::ResponseHeader& header, std::string_view fields) {
  std::string out;
  out.reserve(fields.size() + 40);
  wire::append_range_head(header, out);
  out += fields;
  return out;
}

void answer_range(const KvParts& parts, member::Caller caller, rpc::UnaryCall call, std::optional<base::Instant> began) {
  const base::Instant now = parts.environment.loop.clock().now();
  const RangeTiming timing{began.value_or(now), now};
  Result<mvcc::RangeAnswer> answer = open_range(parts, caller, call.request());
  if (try_answer_inline(parts, call, timing, answer)) return;
  std::make_shared<LongRange>(parts, std::move(caller), std::move(call), timing)->start(std::move(*answer));
}

void answer_deferred_write(const KvParts& parts, member::ClientKey client, rpc::UnaryCall call, int64_t revision,
                           std::shared_ptr<mvcc::DeferredReply> reply) {
  parts.admission.defer_response(call.context());
  const ResponseOrigin origin{revision, /*is_write=*/true};
  std::make_shared<DeferredAnswer>(parts, client, std::move(call), origin, std::move(reply), nullptr)->start();
}

void answer_deferred_read(const KvParts& parts, member::ClientKey client, rpc::UnaryCall call, int64_t revision,
                          std::shared_ptr<mvcc::DeferredReply> reply, OnMeasured measured) {
  const ResponseOrigin origin{revision, /*is_write=*/false};
  std::make_shared<DeferredAnswer>(parts, client, std::move(call), origin, std::move(reply), std::move(measured))->start();
}

asio::awaitable<Status> serve_range_stream(const KvParts& parts, member::Caller caller,
                                           std::shared_ptr<rpc::ServerStream> stream) {
  Result<std::optional<std::string>> first = co_await stream->read();
  if (!first.ok()) co_return first.status();
  if (!first->has_value()) co_return Status(Code::kUnknown, "EOF");
  const std::string bytes = std::move(**first);
  Status checked = mvcc::check_range_stream(bytes);
  if (!checked.ok()) co_return checked;
  wire::RangeRequest request;
  if (!wire::parse(bytes, request)) co_return member::errors::unmarshal();
  trace_read(stream->context(), wire::Op::kRange, bytes, true);
  if (!request.serializable) {
    Status read = co_await read_barrier(parts.consensus);
    if (!read.ok()) co_return read;
  } else if (parts.consensus.is_leader()) {
    co_await await_promise(parts.consensus);
  }
  auto reader = std::make_shared<mvcc::RangeStream>(parts.store, request, parts.config.max_request_bytes);
  const std::function<Status()> check = [&access = parts.access, owned_caller = member::Caller(caller),
                                         key = std::string(request.key), end = std::string(request.range_end)]() mutable {
    return access.check_keys(owned_caller, auth::Right::kRead, {key, end});
  };
  const member::Access::Subscription guard = end_when_denied(parts.access, stream, check);
  const std::function<bool()> still_needed = [&parts, stream] { return !parts.consensus.stopping() && !stream->closed(); };
  checked = co_await confirm(parts.consensus, check);
  if (!checked.ok()) co_return checked;
  const std::weak_ptr<mvcc::RangeStream> range = reader;  // The producer drops it if the client stalls.
  const auto producer =
      std::make_shared<ResponseProducer>(parts, client_of(caller), stream->context().connection, std::move(reader));
  const auto chunk_ended = std::make_shared<net::Wake>(co_await asio::this_coro::executor);
  stream->on_closed([chunk_ended] { chunk_ended->notify(); });
  for (bool more = true; more && !stream->closed();) {
    if (range.expired()) co_return read_aborted_error(parts.consensus);
    const base::Instant before = parts.environment.loop.clock().now();
    const Result<bool> begun = co_await begin_chunk(parts, producer, range.lock(), still_needed);
    parts.environment.metrics.record_range(begun.ok(), parts.environment.loop.clock().now() - before);
    // The permission may have been revoked during the read.
    if (Status allowed = check(); !allowed.ok()) co_return allowed;
    if (stream->closed()) break;
    if (!begun.ok()) co_return begun.status();
    more = *begun;
    (void)stream->try_write_long({}, std::make_unique<StreamChunk>(producer, chunk_ended));
    co_await chunk_ended->wait();
  }
  if (!stream->closed()) co_return Status();
  const Result<std::optional<std::string>> why = co_await stream->read();
  co_return why.status();
}

}  // namespace api
