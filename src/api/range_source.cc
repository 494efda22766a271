#include "api/range_source.h"

#include <algorithm>

#include "api/proto_call.h"
#include "api/request_spans.h"
#include "api/services.h"
#include "base/fiber.h"
#include "base/spare_buffer.h"
#include "member/await_worker.h"
#include "member/errors.h"
#include "member/metrics.h"
#include "member/observe/request_log.h"
#include "member/stall_detector.h"
#include "mvcc/range_stream.h"
#include "mvcc/request.h"

namespace api {
namespace {

using base::Code;
using base::Result;
using base::Status;

constexpr size_t kPairsRoomBytes = 4096;  // a reader overshoots by one pair; this room avoids copying most chunks

constexpr base::Duration kFilesKeptMax = std::chrono::milliseconds(100);

// Streams one RangeResponse from a reader. Lives as long as the call waits for bytes.
class RangeSource final : public rpc::ChunkSource {
 public:
  RangeSource(member::Node& node, std::unique_ptr<mvcc::RangeReader> reader, int64_t revision)
      : node_(node), reader_(std::move(reader)), count_(reader_->count()) {
    wire::append_range_head(node.header(revision), buffer_);
    size_ = buffer_.size() + reader_->size();
    stall_detector_ = member::StallDetector::watch(node_.environment().loop, [this] { give_up(); });
    stall_detector_->begin_wait();
  }
  ~RangeSource() override { stall_detector_->stop(); }
  RangeSource(const RangeSource&) = delete;
  RangeSource& operator=(const RangeSource&) = delete;

  uint64_t size() const override { return size_; }
  int64_t count() const override { return count_; }

  // Lives until `done` was called.
  void next(size_t max, Done done) override {
    if (reader_ == nullptr) {
      return done(Status(Code::kDeadlineExceeded, "etcdserver: the client stopped reading the answer"));
    }
    stall_detector_->end_wait();
    node_.turns().add([this, max, done = std::move(done)] { produce(max, done); });
  }

 private:
  // One step of the reader. Steps that find nothing are repeated, one per loop turn.
  void produce(size_t max, const Done& done) {
    if (more_ && buffer_.size() - taken_ < max) {
      buffer_.erase(0, taken_);
      taken_ = 0;
      // A stalled client is disconnected, and a slow one must not pin files indefinitely.
      const base::Instant now = node_.environment().loop.clock().now();
      if (now - std::exchange(read_at_, now) > kFilesKeptMax) reader_->rest();
      if (buffer_.capacity() <= kPairsRoomBytes) buffer_ = base::SpareBuffer::take().append(buffer_);
      buffer_.reserve(std::min<uint64_t>(max, size_));
      const bool is_rest = size_ - given_ <= max;  // then nothing can exceed the bound
      Result<bool> more = reader_->read(&buffer_, is_rest ? max : max - std::min(max, buffer_.size() + kPairsRoomBytes));
      if (!more.ok()) return done(more.status());
      more_ = *more;
      if (buffer_.empty()) return node_.turns().add([this, max, done] { produce(max, done); });
    }
    const bool is_all = taken_ == 0 && buffer_.size() <= max;
    std::string chunk = is_all ? std::exchange(buffer_, {}) : buffer_.substr(taken_, max);
    if (!is_all) taken_ += chunk.size();
    given_ += chunk.size();
    stall_detector_->begin_wait();  // for the next request for data
    done(std::move(chunk));
  }

  // The client has stopped reading: release its view and its slot.
  void give_up() {
    reader_.reset();
    buffer_ = {};
    place_.reset();
  }

  member::Node& node_;
  std::unique_ptr<mvcc::RangeReader> reader_;  // null: abandoned
  std::optional<BigRead> place_{node_};
  std::shared_ptr<member::StallDetector> stall_detector_;
  std::string buffer_;  // the bytes from taken_ on are read but not yet delivered
  size_t taken_ = 0;
  uint64_t given_ = 0;
  base::Instant read_at_{};
  const int64_t count_;
  uint64_t size_ = 0;
  bool more_ = true;
};

// When a Range arrived, and when its execution began.
struct Timing {
  base::Instant request, range;
  // Records the metrics. The reader in `answer`, if any, has been measured.
  void record(member::Node& node, const rpc::UnaryCall& call, const Status& status, const mvcc::RangeAnswer* answer) const {
    const base::Instant now = node.environment().loop.clock().now();
    node.metrics().record_range(status.ok(), now - range);
    node.metrics().record_request("Range", status.ok(), now - request);
    if (!member::is_slow(node, now - request)) return;
    member::FinishedRange finished;
    finished.request = call.request();
    finished.status = status;
    finished.waited = range - request;
    finished.took = now - request;
    if (status.ok()) {
      finished.fields = answer->reply.fields;
      finished.revision = answer->reply.revision;
      if (answer->reader != nullptr) finished.pairs = answer->reader->pairs(), finished.bytes = answer->reader->size();
    }
    member::log_slow_range(node, finished);
  }
};

// Measures the response, and sorts it if requested, over several loop turns.
struct Measuring : std::enable_shared_from_this<Measuring> {
  Measuring(member::Node& n, rpc::UnaryCall c, mvcc::RangeAnswer a, Timing t)
      : node(n), call(std::move(c)), answer(std::move(a)), timing(t) {}
  void start() {
    const std::shared_ptr<Measuring> self = shared_from_this();
    node.turns().add_long([self] { self->measure(); }, [self] { return !self->node.stopping() && !self->call.cancelled(); },
                          [self] { self->finish(); });
  }
  // On a fiber.
  void measure() {
    for (known = false; known.ok() && !*known && !base::Fiber::cancelled();) {
      known = answer.reader->measure();
      base::Fiber::worked(mvcc::RangeReader::kMeasureStep / 4);
    }
    if (known.ok() && !*known) known = Status(Code::kCancelled, "context canceled");
  }
  void finish() {
    const Status status = node.stopping() ? member::errors::stopped() : known.status();
    timing.record(node, call, status, &answer);
    if (!status.ok()) return call.finish(status);
    call.finish(std::make_unique<RangeSource>(node, std::move(answer.reader), answer.reply.revision));
  }
  member::Node& node;
  rpc::UnaryCall call;
  mvcc::RangeAnswer answer;
  const Timing timing;
  const BigRead place{node};
  Result<bool> known = false;
};

// Builds the next chunk over several loop turns. The data that it reads stays pinned meanwhile.
struct StreamChunk {
  StreamChunk(member::Node& n, mvcc::RangeStream& r) : node(n), range(r) {}
  void make() {
    const int64_t current = node.store().current_revision();
    const mvcc::Store::Hold hold(node.store(), std::min(current, range.revision() > 0 ? range.revision() : current));
    more = range.next(node.header(), &bytes);
    if (base::Fiber::cancelled()) {
      more = node.stopping() ? member::errors::stopped() : Status(Code::kUnavailable, "etcdserver: the read was aborted");
    }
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

namespace {

// The request is parsed once, for both the permission check and the read.
Result<mvcc::RangeAnswer> open_range(member::Node& node, member::Caller& caller, std::string_view bytes) {
  wire::RangeRequest request;
  if (!node.access().enabled() || !wire::parse(bytes, request)) return mvcc::open_range(node.store(), bytes);
  Status allowed = node.access().check_keys(caller, auth::Right::kRead, {request.key, request.range_end});
  if (!allowed.ok()) return allowed;
  return mvcc::open_range(node.store(), request);
}

}  // namespace

void answer_range(member::Node& node, member::Caller caller, rpc::UnaryCall call, base::Instant began) {
  const Timing timing{began, node.environment().loop.clock().now()};
  Result<mvcc::RangeAnswer> answer = open_range(node, caller, call.request());
  if (!answer.ok() || answer->reader == nullptr) timing.record(node, call, answer.status(), answer.ok() ? &*answer : nullptr);
  if (!answer.ok()) return call.finish(answer.status());
  if (answer->reader == nullptr) return call.finish(with_header(node.header(answer->reply.revision), answer->reply.fields));
  if (node.big_reads >= kBigReadsMax) return call.finish(member::errors::too_many_requests());
  const Result<bool> known = answer->reader->measure();  // The index's counts usually suffice.
  if (known.ok() && !*known) return std::make_shared<Measuring>(node, std::move(call), std::move(*answer), timing)->start();
  timing.record(node, call, known.status(), &*answer);
  if (!known.ok()) return call.finish(known.status());
  call.finish(std::make_unique<RangeSource>(node, std::move(answer->reader), answer->reply.revision));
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
  if (node.big_reads >= kBigReadsMax) co_return member::errors::too_many_requests();
  const BigRead place(node);
  trace_read(stream->context(), wire::Op::kRange, bytes, true);
  if (!request.serializable) {
    Status read = co_await read_barrier(node);
    if (!read.ok()) co_return read;
  }
  const size_t chunk_bytes = node.config().max_request_bytes;
  mvcc::RangeStream range(node.store(), request, chunk_bytes);
  const std::function<Status()> check = [&access = node.access(), held = member::Caller(caller), key = std::string(request.key),
                                         end = std::string(request.range_end)]() mutable {
    return access.check_keys(held, auth::Right::kRead, {key, end});
  };
  const member::Access::Attention guard = end_when_refused(node.access(), stream, check);
  const std::function<bool()> wanted = [&node, &stream] { return !node.stopping() && !stream->closed(); };
  if (Status allowed = check(); !allowed.ok()) co_return allowed;
  for (bool more = true; more;) {
    if (node.stopping()) co_return member::errors::stopped();
    StreamChunk chunk(node, range);
    const base::Instant before = node.environment().loop.clock().now();
    const std::function<void()> make = [&chunk] { chunk.make(); };
    co_await member::await_turns(node.turns(), make, wanted);
    node.metrics().record_range(chunk.more.ok(), node.environment().loop.clock().now() - before);
    // The permission may have been revoked during the read.
    if (Status allowed = check(); !allowed.ok()) co_return allowed;
    if (!chunk.more.ok()) co_return chunk.more.status();
    more = *chunk.more;
    Status written = co_await stream->write(std::move(chunk.bytes));
    if (!written.ok()) co_return written;
  }
  co_return Status();
}

}  // namespace api
