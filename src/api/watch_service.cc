// etcdserverpb.Watch: one coroutine per stream reads requests; the hub writes events to the stream directly. Source: etcd
// v3rpc/watch.go.
#include "api/request_spans.h"
#include "api/services.h"
#include "api/stale_refusal.h"
#include "base/log.h"
#include "member/errors.h"
#include "member/metrics.h"
#include "member/watch/watch_session.h"
#include "net/wake.h"

namespace api {
namespace {

using base::Code;
using base::Result;
using base::Status;

// The client has sent its last request; its watchers continue until the stream closes.
asio::awaitable<void> wait_for_end(std::shared_ptr<rpc::ServerStream> stream) {
  const auto closed = std::make_shared<net::Wake>(co_await asio::this_coro::executor);
  stream->on_closed([closed] { closed->notify(); });
  co_await closed->wait();
}

// The requests of a stream that wait for a commit promise, and those behind them. The stream is read on meanwhile, so that each
// waits only for what was promised when it arrived. The constructor's arguments outlive this.
class DeferredRequests : public std::enable_shared_from_this<DeferredRequests> {
 public:
  DeferredRequests(member::Consensus& consensus, member::WatchSession& session, rpc::ServerStream& stream, WatchSpans& spans,
                   const asio::any_io_executor& executor)
      : consensus_(consensus), session_(session), stream_(stream), spans_(spans), emptied_(executor) {}

  // False: the caller handles the request itself, after drain().
  bool defer(const std::string& message) {
    using Timing = member::WatchSession::Timing;
    if (!consensus_.has_open_promise() || bytes_ >= kBytesMax || session_.full()) return false;
    const Timing timing = session_.timing_of(message);
    if (timing == Timing::kRefused || (timing == Timing::kAny && empty())) return false;
    bytes_ += message.size() + kOverheadBytes;
    consensus_.after_promise([weak = weak_from_this(), message] {
      if (const auto self = weak.lock()) self->handle(message);
    });
    return true;
  }
  bool empty() const { return bytes_ == 0; }
  asio::awaitable<void> drain() {
    while (!empty()) co_await emptied_.wait();
  }

 private:
  static constexpr size_t kBytesMax = 256u << 10, kOverheadBytes = 128;

  void handle(const std::string& message) {
    bytes_ -= message.size() + kOverheadBytes;
    if (empty()) emptied_.notify();
    Result<std::string> answer = session_.handle(message);
    if (!answer.ok()) return stream_.end(answer.status());
    spans_.answered(message, *answer);
    if (!answer->empty()) (void)stream_.try_write(std::move(*answer), nullptr);
  }

  member::Consensus& consensus_;
  member::WatchSession& session_;
  rpc::ServerStream& stream_;
  WatchSpans& spans_;
  net::Wake emptied_;
  size_t bytes_ = 0;
};

// Handles requests in order until the stream ends, and returns why it ended.
asio::awaitable<Status> serve(const WatchParts& parts, std::shared_ptr<member::WatchSession> session,
                              std::shared_ptr<rpc::ServerStream> stream) {
  WatchSpans spans(stream->context());
  const asio::any_io_executor executor = co_await asio::this_coro::executor;
  const auto deferred = std::make_shared<DeferredRequests>(parts.consensus, *session, *stream, spans, executor);
  for (;;) {
    Result<std::optional<std::string>> message = co_await stream->read();
    if (!message.ok()) co_return message.status();
    if (!message->has_value()) {
      co_await wait_for_end(stream);
      Result<std::optional<std::string>> end = co_await stream->read();
      co_return end.status();
    }
    if (deferred->defer(**message)) continue;
    if (!deferred->empty()) co_await deferred->drain();
    Result<std::string> answer = session->handle(**message, /*is_final=*/false);
    if (is_auth_refusal(answer.status())) {
      (void)co_await catch_up(parts.consensus);  // An error would end the stream's other watches too.
      answer = session->handle(**message);
    }
    if (!answer.ok()) {
      base::log::warn("failed to receive watch request from gRPC stream", {{"error", answer.status()}});
      parts.environment.metrics.stream_failures.with({"receive", "watch"}).add();
      co_return answer.status();
    }
    spans.answered(**message, *answer);
    if (answer->empty()) continue;
    // Backpressure: wait until the client reads, so that requests cannot pile up responses.
    Status written = co_await stream->write(std::move(*answer));
    if (!written.ok()) co_return written;
  }
}

asio::awaitable<Status> serve_watch(const WatchParts& parts, member::Caller caller, std::shared_ptr<rpc::ServerStream> stream) {
  auto session = std::make_shared<member::WatchSession>(parts, stream, std::move(caller));
  // Posted, because the hub may be in the middle of writing to the stream.
  stream->on_drained([&loop = parts.environment.loop, weak = std::weak_ptr<member::WatchSession>(session)] {
    loop.post([weak] {
      if (const auto alive = weak.lock()) alive->drained();
    });
  });
  Status ended = co_await serve(parts, session, stream);
  session->close();
  if (ended.code() == Code::kCancelled) co_return Status(Code::kCancelled, "etcdserver: watch canceled");
  co_return ended;
}

}  // namespace

void add_watch_service(Service<WatchParts> service) {
  service.stream("/etcdserverpb.Watch/Watch", Needs::kPermission, serve_watch);
}

}  // namespace api
