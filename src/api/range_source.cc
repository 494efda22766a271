#include "api/range_source.h"

#include <algorithm>
#include <type_traits>

#include "api/long_read.h"
#include "api/proto_call.h"
#include "api/request_spans.h"
#include "api/services.h"
#include "base/fiber.h"
#include "base/spare_buffer.h"
#include "member/admission/admission.h"
#include "member/await_worker.h"
#include "member/errors.h"
#include "member/metrics.h"
#include "member/observe/request_log.h"
#include "member/stall_detector.h"
#include "mvcc/deferred_reply.h"
#include "mvcc/range_stream.h"
#include "mvcc/request.h"

namespace api {
namespace {

using base::Code;
using base::Result;
using base::Status;

constexpr size_t kPairHeadroomBytes = 4096;  // a reader overshoots by one pair; this room avoids copying most chunks

constexpr base::Duration kFilePinTimeMax = std::chrono::milliseconds(100);

// A deferred response up to this size is sent as one message.
constexpr size_t kUnstreamedResponseBytesMax = 1u << 20;

Status client_stalled_error() { return Status(Code::kDeadlineExceeded, "etcdserver: the client stopped reading the answer"); }

// The revision and the kind of request that a response belongs to.
struct ResponseOrigin {
  int64_t revision;
  bool is_write;

  // The error for a response that cannot be completed. Clients and proxies repeat requests that fail with kUnavailable,
  // kCancelled or kDeadlineExceeded, so an applied write gets none of these.
  Status failure(Status cause) const {
    if (!is_write) return cause;
    return Status(Code::kUnknown, "etcdserver: the request was applied at revision " + std::to_string(revision) +
                                      ", but its response could not be completed: " + std::string(cause.text()));
  }
};

// Streams one response from a measured mvcc::RangeReader or mvcc::DeferredReply. Lives as long as the call waits for bytes.
template <class Reader>
class RangeSource final : public rpc::ChunkSource {
 public:
  RangeSource(member::Node& node, member::ClientKey client, ReadPermit permit, std::shared_ptr<Reader> reader,
              ResponseOrigin origin)
      : node_(node), client_(client), origin_(origin), permit_(std::move(permit)), reader_(std::move(reader)) {
    if constexpr (std::is_same_v<Reader, mvcc::RangeReader>) count_ = reader_->count();
    wire::append_range_head(node.header(origin.revision), buffer_);
    size_ = buffer_.size() + reader_->size();
    stall_detector_ = member::StallDetector::watch(node_.environment().loop, [this] { release_resources(); });
    stall_detector_->begin_wait();
  }
  ~RangeSource() override { stall_detector_->stop(); }
  RangeSource(const RangeSource&) = delete;
  RangeSource& operator=(const RangeSource&) = delete;

  uint64_t size() const override { return size_; }
  int64_t count() const override { return count_; }

  // Lives until `done` was called.
  void next(size_t max, Done done) override {
    if (reader_ == nullptr) return done(origin_.failure(client_stalled_error()));
    stall_detector_->end_wait();
    node_.turns().add(client_, [this, max, done = std::move(done)] { produce(max, done); });
  }

 private:
  // One step of the reader. Steps that find nothing are repeated, one per loop turn.
  void produce(size_t max, const Done& done) {
    if (more_ && buffer_.size() - consumed_ < max) {
      buffer_.erase(0, consumed_);
      consumed_ = 0;
      // A stalled client is disconnected, and a slow one must not pin files indefinitely.
      const base::Instant now = node_.environment().loop.clock().now();
      if (now - std::exchange(read_at_, now) > kFilePinTimeMax) reader_->rest();
      if (buffer_.capacity() <= kPairHeadroomBytes) buffer_ = base::SpareBuffer::take().append(buffer_);
      buffer_.reserve(std::min<uint64_t>(max, size_));
      const bool is_last_chunk = size_ - delivered_bytes_ <= max;  // then nothing can exceed the bound
      Result<bool> more =
          reader_->read(&buffer_, is_last_chunk ? max : max - std::min(max, buffer_.size() + kPairHeadroomBytes));
      if (!more.ok()) return done(origin_.failure(more.status()));
      more_ = *more;
      if (buffer_.empty()) return node_.turns().add(client_, [this, max, done] { produce(max, done); });
    }
    const bool takes_whole_buffer = consumed_ == 0 && buffer_.size() <= max;
    std::string chunk = takes_whole_buffer ? std::exchange(buffer_, {}) : buffer_.substr(consumed_, max);
    if (!takes_whole_buffer) consumed_ += chunk.size();
    delivered_bytes_ += chunk.size();
    stall_detector_->begin_wait();  // for the next request for data
    done(std::move(chunk));
  }

  // The client has stopped reading: release its view and its slots.
  void release_resources() {
    reader_.reset();
    buffer_ = {};
    permit_ = {};
  }

  member::Node& node_;
  const member::ClientKey client_;
  const ResponseOrigin origin_;
  ReadPermit permit_;
  std::shared_ptr<Reader> reader_;  // null: abandoned
  std::shared_ptr<member::StallDetector> stall_detector_;
  std::string buffer_;  // the bytes from consumed_ on are read but not yet delivered
  size_t consumed_ = 0;
  uint64_t delivered_bytes_ = 0;
  base::Instant read_at_{};
  int64_t count_ = 0;
  uint64_t size_ = 0;
  bool more_ = true;
};

// When a Range arrived, and when its execution began.
struct RangeTiming {
  base::Instant request, range;
  // Records the metrics. The reader in `answer`, if any, has been measured.
  void record(member::Node& node, const rpc::UnaryCall& call, const Status& status, const mvcc::RangeAnswer* answer) const {
    const base::Instant now = node.environment().loop.clock().now();
    node.metrics().record_range(status.ok(), now - range);
    node.metrics().record_request("Range", status.ok(), now - request);
    if (!member::is_slow(node.config(), now - request)) return;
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
    member::log_slow_range(node.config(), node.environment(), finished);
  }
};

// The request is parsed once, for both the permission check and the read.
Result<mvcc::RangeAnswer> open_range(member::Node& node, member::Caller& caller, std::string_view bytes) {
  wire::RangeRequest request;
  if (!wire::parse(bytes, request)) return mvcc::errors::malformed();
  if (node.access().enabled()) {
    Status allowed = node.access().check_keys(caller, auth::Right::kRead, {request.key, request.range_end});
    if (!allowed.ok()) return allowed;
  }
  const wire::ResponseHeader header = node.header();
  return mvcc::open_range(node.store(), request, &header);
}

// Returns false, without answering, if the response needs a reader.
bool try_answer_inline(member::Node& node, rpc::UnaryCall& call, const RangeTiming& timing, Result<mvcc::RangeAnswer>& answer) {
  if (answer.ok() && answer->reader != nullptr) return false;
  timing.record(node, call, answer.status(), answer.ok() ? &*answer : nullptr);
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
  LongRange(member::Node& node, member::Caller caller, rpc::UnaryCall call, RangeTiming timing)
      : node_(node), caller_(std::move(caller)), client_(client_of(caller_)), call_(std::move(call)), timing_(timing) {}

  void start(mvcc::RangeAnswer answer) {
    const mvcc::SortSize sort = answer.reader->sort_size();
    permit_ = try_admit_read(node_, client_, sort);
    if (permit_) return measure(std::move(answer));
    // A waiting read pins nothing. It starts over later, at the revision and with the permissions of that time.
    --node_.store().counters().ranges;
    admit_read(node_, client_, sort, still_needed(),
               [self = shared_from_this()](ReadPermit permit) { self->reopen(std::move(permit)); });
  }

 private:
  std::function<bool()> still_needed() {
    return [self = shared_from_this()] { return !self->node_.stopping() && !self->call_.cancelled(); };
  }
  void reopen(ReadPermit permit) {
    permit_ = std::move(permit);
    if (!permit_) return finish(read_aborted_error(node_));
    Result<mvcc::RangeAnswer> answer = open_range(node_, caller_, call_.request());
    if (!try_answer_inline(node_, call_, timing_, answer)) measure(std::move(*answer));
  }
  void measure(mvcc::RangeAnswer answer) {
    answer_ = std::move(answer);
    if (answer_.reader->measured()) return finish(Status());  // The index's counts usually suffice.
    const std::shared_ptr<LongRange> self = shared_from_this();
    node_.turns().add_long([self] { self->status_ = self->answer_.reader->measure_all(); }, still_needed(),
                           [self] { self->finish(self->status_); }, client_);
  }
  void finish(Status status) {
    if (status.code() == Code::kCancelled) status = read_aborted_error(node_);
    timing_.record(node_, call_, status, &answer_);
    if (!status.ok()) return call_.finish(std::move(status));
    permit_.sort.reset();
    call_.finish(std::make_unique<RangeSource<mvcc::RangeReader>>(node_, client_, std::move(permit_), std::move(answer_.reader),
                                                                  ResponseOrigin{answer_.reply.revision, /*is_write=*/false}));
  }

  member::Node& node_;
  member::Caller caller_;
  const member::ClientKey client_;
  rpc::UnaryCall call_;
  const RangeTiming timing_;
  ReadPermit permit_;
  mvcc::RangeAnswer answer_;
  Status status_;
};

// The same for the deferred reads of a Txn or DeleteRange, whose revision is fixed already.
class DeferredAnswer : public std::enable_shared_from_this<DeferredAnswer> {
 public:
  DeferredAnswer(member::Node& node, member::ClientKey client, rpc::UnaryCall call, ResponseOrigin origin,
                 std::shared_ptr<mvcc::DeferredReply> reply, OnMeasured measured)
      : node_(node),
        client_(client),
        call_(std::move(call)),
        origin_(origin),
        reply_(std::move(reply)),
        measured_(std::move(measured)) {}

  void start() {
    const std::shared_ptr<DeferredAnswer> self = shared_from_this();
    const std::function<bool()> still_needed = [self] {
      return !self->node_.stopping() && (!self->call_.cancelled() || (self->origin_.is_write && self->is_audited()));
    };
    admit_read(node_, client_, reply_->sort_size(), still_needed, [self, still_needed](ReadPermit permit) {
      self->permit_ = std::move(permit);
      if (!self->permit_) return self->finish();
      self->node_.turns().add_long([self] { self->status_ = self->build_response(); }, still_needed, [self] { self->finish(); },
                                   self->client_);
    });
  }

 private:
  // The audit log finds out from the response what was written, so it needs all of it, even if the client has gone.
  bool is_audited() const { return !node_.config().audit.outputs.empty(); }

  // On a fiber.
  Status build_response() {
    if (Status status = reply_->measure_all(); !status.ok()) return status;
    if (reply_->size() > kUnstreamedResponseBytesMax && !is_audited()) return {};
    wire::append_range_head(node_.header(origin_.revision), response_);
    head_bytes_ = response_.size();
    response_.reserve(head_bytes_ + reply_->size());
    while (!base::Fiber::cancelled()) {
      const size_t before = response_.size();
      const Result<bool> more = reply_->read(&response_, kUnstreamedResponseBytesMax);
      if (!more.ok() || !*more) return more.status();
      base::Fiber::worked(mvcc::kStepUnits / 2 + (response_.size() - before) / mvcc::kBytesPerUnit);
    }
    return read_aborted_error(node_);
  }
  void finish() {
    if (!permit_ || status_.code() == Code::kCancelled) status_ = read_aborted_error(node_);
    if (measured_) measured_(status_, std::string_view(response_).substr(head_bytes_));
    if (!status_.ok()) return call_.finish(origin_.failure(status_));
    if (!response_.empty()) return call_.finish(std::move(response_));
    permit_.sort.reset();
    call_.finish(
        std::make_unique<RangeSource<mvcc::DeferredReply>>(node_, client_, std::move(permit_), std::move(reply_), origin_));
  }

  member::Node& node_;
  const member::ClientKey client_;
  rpc::UnaryCall call_;
  const ResponseOrigin origin_;
  std::shared_ptr<mvcc::DeferredReply> reply_;
  const OnMeasured measured_;
  ReadPermit permit_;
  Status status_;
  std::string response_;  // the response, unless it is streamed
  size_t head_bytes_ = 0;
};

// Ends a RangeStream whose client has stopped reading, if it keeps its slots between chunks.
class StreamStallGuard {
 public:
  StreamStallGuard(base::Loop& loop, bool keeps_slots, const std::shared_ptr<rpc::ServerStream>& stream) {
    if (!keeps_slots) return;
    detector_ = member::StallDetector::watch(loop, [weak = std::weak_ptr(stream)] {
      if (const std::shared_ptr<rpc::ServerStream> stalled = weak.lock()) stalled->end(client_stalled_error());
    });
  }
  ~StreamStallGuard() {
    if (detector_ != nullptr) detector_->stop();
  }
  StreamStallGuard(const StreamStallGuard&) = delete;
  StreamStallGuard& operator=(const StreamStallGuard&) = delete;

  void set_writing(bool is_writing) {
    if (detector_ != nullptr) is_writing ? detector_->begin_wait() : detector_->end_wait();
  }

 private:
  std::shared_ptr<member::StallDetector> detector_;
};

// Builds the next chunk over several loop turns. The data that it reads stays pinned meanwhile.
struct StreamChunk {
  StreamChunk(member::Node& n, mvcc::RangeStream& r) : node(n), range(r) {}
  void build() {
    const int64_t current = node.store().current_revision();
    const mvcc::Store::Hold hold(node.store(), std::min(current, range.revision() > 0 ? range.revision() : current));
    more = range.next(node.header(), &bytes);
    if (base::Fiber::cancelled()) more = read_aborted_error(node);
  }
  member::Node& node;
  mvcc::RangeStream& range;
  std::string bytes;
  Result<bool> more = false;
};

}  // namespace

std::string with_header(const wire::ResponseHeader& header, std::string_view fields) {
  std::string out;
  out.reserve(fields.size() + 40);
  wire::append_range_head(header, out);
  out += fields;
  return out;
}

void answer_range(member::Node& node, member::Caller caller, rpc::UnaryCall call, std::optional<base::Instant> began) {
  const base::Instant now = node.environment().loop.clock().now();
  const RangeTiming timing{began.value_or(now), now};
  Result<mvcc::RangeAnswer> answer = open_range(node, caller, call.request());
  if (try_answer_inline(node, call, timing, answer)) return;
  std::make_shared<LongRange>(node, std::move(caller), std::move(call), timing)->start(std::move(*answer));
}

void answer_deferred_write(member::Node& node, member::ClientKey client, rpc::UnaryCall call, int64_t revision,
                           std::shared_ptr<mvcc::DeferredReply> reply) {
  node.admission().defer_response(call.context());
  const ResponseOrigin origin{revision, /*is_write=*/true};
  std::make_shared<DeferredAnswer>(node, client, std::move(call), origin, std::move(reply), nullptr)->start();
}

void answer_deferred_read(member::Node& node, member::ClientKey client, rpc::UnaryCall call, int64_t revision,
                          std::shared_ptr<mvcc::DeferredReply> reply, OnMeasured measured) {
  const ResponseOrigin origin{revision, /*is_write=*/false};
  std::make_shared<DeferredAnswer>(node, client, std::move(call), origin, std::move(reply), std::move(measured))->start();
}

asio::awaitable<Status> serve_range_stream(member::Node& node, member::Caller caller,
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
    Status read = co_await read_barrier(node);
    if (!read.ok()) co_return read;
  }
  const size_t chunk_bytes = node.config().max_request_bytes;
  mvcc::RangeStream range(node.store(), request, chunk_bytes);
  const std::function<Status()> check = [&access = node.access(), owned_caller = member::Caller(caller),
                                         key = std::string(request.key), end = std::string(request.range_end)]() mutable {
    return access.check_keys(owned_caller, auth::Right::kRead, {key, end});
  };
  const member::Access::Subscription guard = end_when_denied(node.access(), stream, check);
  const std::function<bool()> still_needed = [&node, &stream] { return !node.stopping() && !stream->closed(); };
  if (Status allowed = check(); !allowed.ok()) co_return allowed;
  const member::ClientKey client = client_of(caller);
  const mvcc::SortSize sort = mvcc::sort_size(node.store(), request, /*is_present=*/request.revision <= 0);
  // Only a sorted stream pins a view between its chunks. The others hold no slot while their clients read, however slowly.
  const bool keeps_slots = request.sort_target != wire::SortTarget::kKey;
  StreamStallGuard stall_guard(node.environment().loop, keeps_slots, stream);
  ReadPermit permit;
  for (bool more = true; more;) {
    if (!permit) permit = co_await await_read_permit(node, client, sort, still_needed);
    if (!permit) co_return read_aborted_error(node);
    if (node.stopping()) co_return member::errors::stopped();
    StreamChunk chunk(node, range);
    const base::Instant before = node.environment().loop.clock().now();
    const std::function<void()> build = [&chunk] { chunk.build(); };
    co_await member::await_turns(node.turns(), build, still_needed, client);
    permit.sort.reset();  // The first chunk sorts all pairs.
    if (!keeps_slots) permit.response.reset();
    node.metrics().record_range(chunk.more.ok(), node.environment().loop.clock().now() - before);
    // The permission may have been revoked during the read.
    if (Status allowed = check(); !allowed.ok()) co_return allowed;
    if (!chunk.more.ok()) co_return chunk.more.status();
    more = *chunk.more;
    stall_guard.set_writing(true);
    Status written = co_await stream->write(std::move(chunk.bytes));
    stall_guard.set_writing(false);
    if (!written.ok()) co_return written;
  }
  co_return Status();
}

}  // namespace api
