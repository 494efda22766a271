// The gateway over WebSocket. Each socket has two coroutines, one reading frames and one writing responses, and lives until
// both have ended.
#include <algorithm>

#include "base/text/utf8.h"
#include "http1/websocket.h"
#include "net/spawn.h"
#include "web/gateway.h"
#include "web/json_sender.h"

namespace web {
namespace {

using base::Code;
using base::Status;
using http1::WebSocketOpcode;

Status cancelled() { return Status(Code::kCancelled, "context canceled"); }

class GatewaySocket : public std::enable_shared_from_this<GatewaySocket> {
 public:
  GatewaySocket(asio::any_io_executor executor, rpc::LocalCalls& calls, std::shared_ptr<const GatewayRoutes> routes,
                const GatewayRoute& route, std::shared_ptr<rpc::HttpCall> call, size_t message_bytes_max)
      : executor_(std::move(executor)),
        calls_(calls),
        routes_(std::move(routes)),
        route_(route),
        call_(std::move(call)),
        frames_(message_bytes_max),
        documents_(message_bytes_max) {}

  void start(rpc::LocalCaller caller) {
    caller_ = std::move(caller);
    if (route_.client_streams || route_.server_streams) {
      stream_ = calls_.open(route_.method, std::move(caller_));
      net::spawn(executor_, "gateway socket answers", write_answers(shared_from_this()));
    }
    net::spawn(executor_, "gateway socket", read_frames(shared_from_this()));
  }

 private:
  // `self` is a parameter so that it keeps the socket alive until the coroutine ends.
  static asio::awaitable<void> read_frames(std::shared_ptr<GatewaySocket> self) {
    for (;;) {
      const std::optional<std::string> bytes = co_await self->call_->read();
      if (!bytes) break;
      std::string_view input = *bytes;
      bool open = true;
      while (open) {
        const http1::WebSocketParser::Event event = self->frames_.next(&input);
        if (event == http1::WebSocketParser::Event::kNeedMore) break;
        open = self->take(event);
        if (!open || event != http1::WebSocketParser::Event::kMessage) continue;
        open = co_await self->pass_documents();
      }
      if (!open) break;
      self->call_->hold_body_bytes(self->frames_.buffered_bytes() + self->documents_.buffered_bytes());
    }
    if (self->stream_) self->stream_->cancel(cancelled());
    if (self->unary_) self->unary_->cancel();
    self->call_->end();
  }

  // Returns false when the socket should close.
  bool take(http1::WebSocketParser::Event event) {
    using Event = http1::WebSocketParser::Event;
    switch (event) {
      case Event::kMessage:
        documents_.append(frames_.payload());
        std::string().swap(frames_.payload());
        documents_.append("\n");
        return true;
      case Event::kPing:
        pong_.clear();  // Only the latest ping needs an answer (RFC 6455 5.5.3).
        http1::append_websocket_frame(WebSocketOpcode::kPong, frames_.payload(), &pong_);
        send_pong();
        return true;
      case Event::kClose:
        close(frames_.code(), "");
        return false;
      case Event::kError:
        close(frames_.code(), frames_.payload());
        return false;
      default:
        return true;
    }
  }

  // Returns false when the socket should close.
  asio::awaitable<bool> pass_documents() {
    std::string_view document;
    for (;;) {
      const wire::JsonDocuments::Got got = documents_.next(&document);
      if (got == wire::JsonDocuments::Got::kMore) co_return true;
      std::string message;
      Status read;
      if (got == wire::JsonDocuments::Got::kDocument) {
        if (half_closed_) continue;
        read = wire::json_to_message(document, *route_.request, &message);
      } else {
        read = Status(Code::kInvalidArgument, documents_.error());
      }
      if (half_closed_) co_return true;
      if (!read.ok() && !route_.client_streams) {
        fail(read);
        co_return false;
      }
      if (!read.ok()) {  // As over HTTP: no further requests are read, but earlier ones continue.
        half_closed_ = true;
        stream_->close_send();
        co_return true;
      }
      if (stream_) {
        const Status sent = co_await stream_->send(std::move(message));
        if (!sent.ok() || !route_.client_streams) half_closed_ = true;
        if (half_closed_) stream_->close_send();
        continue;
      }
      half_closed_ = true;
      call_unary(std::move(message));
    }
  }

  void call_unary(std::string message) {
    unary_ = calls_.call(route_.method, std::move(caller_), std::move(message),
                         [self = shared_from_this()](rpc::LocalAnswer answer) {
                           if (!answer.status.ok()) return self->fail(answer.status);
                           net::spawn(self->executor_, "gateway socket answer", write_unary(self, std::move(answer)));
                         });
  }

  static asio::awaitable<void> write_unary(std::shared_ptr<GatewaySocket> self, rpc::LocalAnswer answer) {
    if (answer.source) {
      const JsonFormat format{self->route_.response, {}, {}, {}, true};
      const Status sent = co_await self->send_long(std::move(answer.source), format);
      if (sent.ok()) self->close(http1::kWebSocketNormal, "");
      co_return;
    }
    std::string json;
    const Status printed = wire::message_to_json(answer.message, *self->route_.response, {}, &json);
    if (!printed.ok()) {
      self->fail(printed);
      co_return;
    }
    std::string frame;
    http1::append_websocket_frame(WebSocketOpcode::kText, json, &frame);
    std::string().swap(json);  // The wait may be long.
    std::string().swap(answer.message);
    const Status written = co_await self->call_->write(std::move(frame));
    if (written.ok()) self->close(http1::kWebSocketNormal, "");
  }

  static asio::awaitable<void> write_answers(std::shared_ptr<GatewaySocket> self) {
    for (;;) {
      std::optional<rpc::LocalAnswer> answer = co_await self->stream_->receive_in_chunks();
      if (!answer) break;
      const JsonFormat format = stream_result_format(self->route_.response, true);
      if (answer->source != nullptr) {
        const Status sent = co_await self->send_long(std::move(answer->source), format);
        if (sent.ok()) continue;
        co_return self->stream_->cancel(sent);
      }
      const base::Result<std::string> json = format_json(answer->message, format);
      if (!json.ok()) {
        self->stream_->cancel(json.status());
        break;
      }
      std::string frame;
      http1::append_websocket_frame(WebSocketOpcode::kText, *json, &frame);
      const Status written = co_await self->call_->write(std::move(frame));
      if (!written.ok()) {
        self->stream_->cancel(cancelled());
        co_return;
      }
    }
    const Status& status = self->stream_->status();
    if (!status.ok() && base::valid_utf8(status.text())) self->send_text(stream_error_json(status));
    self->finish();
  }

  // No other frame may be written until this one is complete. After an error the connection is broken off.
  asio::awaitable<Status> send_long(std::unique_ptr<rpc::Source> source, JsonFormat format) {
    is_in_frame_ = true;
    Status sent = co_await send_json(call_, std::move(source), format);
    if (!sent.ok()) {
      call_->break_off();
      co_return sent;
    }
    is_in_frame_ = false;
    send_pong();
    co_return sent;
  }

  void send_pong() {
    if (!is_in_frame_) (void)call_->try_write(std::exchange(pong_, std::string()));  // A client that does not read needs none.
  }

  void send_text(const std::string& json) {
    std::string frame;
    http1::append_websocket_frame(WebSocketOpcode::kText, json, &frame);
    (void)call_->try_write(std::move(frame));
  }

  void fail(const Status& status) {
    std::string json;
    if (append_status_json(status, {}, &json)) send_text(json);
    finish();
  }

  // As in Go etcd, a stream ends without a close frame. Clients reconnect after that, and may not after a normal closure.
  void finish() {
    if (!stream_) return close(http1::kWebSocketNormal, "");
    if (!std::exchange(closed_, true)) is_in_frame_ ? call_->break_off() : call_->end();
  }

  // Also ends read_frames().
  void close(uint16_t code, std::string_view reason) {
    if (std::exchange(closed_, true)) return;
    if (is_in_frame_) return call_->break_off();
    std::string frame;
    http1::append_websocket_close(code, reason, &frame);
    (void)call_->try_write(std::move(frame));
    call_->end();
  }

  const asio::any_io_executor executor_;
  rpc::LocalCalls& calls_;
  const std::shared_ptr<const GatewayRoutes> routes_;  // owns route_
  const GatewayRoute& route_;
  const std::shared_ptr<rpc::HttpCall> call_;
  rpc::LocalCaller caller_;
  http1::WebSocketParser frames_;
  wire::JsonDocuments documents_;
  std::shared_ptr<rpc::LocalStream> stream_;  // of a streaming method
  std::shared_ptr<rpc::LocalUnary> unary_;    // of a unary method, while it is in progress
  bool half_closed_ = false;                  // no more requests are accepted
  bool closed_ = false;
  bool is_in_frame_ = false;  // of a long response
  std::string pong_;          // waits for the end of that frame
};

// gorilla/websocket's response to an invalid handshake.
void refuse_upgrade(rpc::HttpCall& call, const rpc::Metadata& cors) {
  rpc::HttpResponse response = plain_error(400, "Bad Request");
  response.headers.add("Sec-Websocket-Version", "13");
  finish_with(call, cors, std::move(response));
}

}  // namespace

void serve_gateway_socket(asio::any_io_executor executor, rpc::LocalCalls& calls, std::shared_ptr<const GatewayRoutes> routes,
                          const GatewayRoute* route, std::shared_ptr<rpc::HttpCall> call, const rpc::Metadata& cors,
                          size_t message_bytes_max, bool by_certificate) {
  const rpc::HttpRequest& request = call->request();
  const std::optional<std::string> accept = http1::websocket_accept(request.headers.find("sec-websocket-key"));
  if (request.headers.find("sec-websocket-version") != "13" || !accept) return refuse_upgrade(*call, cors);
  rpc::Metadata headers;
  headers.add("Upgrade", "websocket");
  headers.add("Connection", "Upgrade");
  headers.add("Sec-WebSocket-Accept", *accept);
  if (request.headers.find("sec-websocket-protocol").starts_with("Bearer")) headers.add("Sec-WebSocket-Protocol", "Bearer");
  call->upgrade(std::move(headers));
  if (route == nullptr) {
    std::string json, out;
    (void)append_status_json(Status(Code::kNotFound, "Not Found"), {}, &json);
    http1::append_websocket_frame(WebSocketOpcode::kText, json, &out);
    (void)call->try_write(std::move(out));
    return call->end();
  }
  const auto socket = std::make_shared<GatewaySocket>(std::move(executor), calls, std::move(routes), *route, std::move(call),
                                                      message_bytes_max);
  socket->start(gateway_socket_caller(request, by_certificate));
}

}  // namespace web
