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

// Handles requests in order until the stream ends, and returns why it ended.
asio::awaitable<Status> serve(const WatchParts& parts, std::shared_ptr<member::WatchSession> session,
                              std::shared_ptr<rpc::ServerStream> stream) {
  WatchSpans spans(stream->context());
  for (;;) {
    Result<std::optional<std::string>> message = co_await stream->read();
    if (!message.ok()) co_return message.status();
    if (!message->has_value()) {
      co_await wait_for_end(stream);
      Result<std::optional<std::string>> end = co_await stream->read();
      co_return end.status();
    }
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
