// The handler's end of one HTTP request, whichever version of HTTP carries it. Lives on the home loop and reaches what carries
// the request by tasks for its loop; that tells it in turn, by tasks for home, what the client sent and took.
#pragma once

#include <functional>
#include <list>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "base/verify.h"
#include "http1/writer.h"
#include "net/wake.h"
#include "rpc/memory_budget.h"
#include "rpc/net_loop.h"
#include "rpc/server.h"
#include "rpc/shared_response.h"

namespace rpc {

// Answer bytes waiting for the socket. Writers wait beyond it, and for all of their bytes if memory is short.
inline constexpr size_t kHttpQueuedBytesMax = 256 * 1024;

class HttpExchange;

// Carries requests and their answers on a connection. On its loop; calls for an exchange that is over are ignored.
class HttpCarrier {
 public:
  virtual void answer(HttpExchange* from, HttpResponse response) = 0;
  // `length`: of the body, if it is known.
  virtual void answer_head(HttpExchange* from, int status, http1::Fields fields, std::optional<size_t> length) = 0;
  // `at_once`: nothing more is said in this turn.
  virtual void answer_chunk(HttpExchange* from, std::string chunk, bool at_once) = 0;
  virtual void answer_joined_chunks(HttpExchange* /*from*/, uint64_t /*bytes*/) {}
  virtual void set_delivery_timeout(HttpExchange* /*from*/, base::Duration /*timeout*/) {}
  virtual void answer_end(HttpExchange* from) = 0;
  virtual void answer_upgrade(HttpExchange* from, http1::Fields fields) = 0;
  // The handler has taken this much of what it was given.
  virtual void bytes_taken(HttpExchange* from, size_t bytes) = 0;
  // See HttpCall::hold_body_bytes.
  virtual void bytes_held(HttpExchange* from, size_t bytes) = 0;
  // The handler gave up in the middle of an answer: what the client has of it must not look whole.
  virtual void answer_broken(HttpExchange* from) = 0;

 protected:
  ~HttpCarrier() = default;
};

// Hands a request to the handler of `core`; an answer of 500 if that forgets it. If the client `is_gone`, the handler
// learns that in the same turn, before a write is proposed.
void hand_over(NetLoop& loop, std::shared_ptr<ServerCore> core, const std::shared_ptr<HttpExchange>& exchange, bool is_gone);
// Whether an answer of this status has a body.
bool may_have_body(int status);

class HttpExchange final : public HttpCall, public std::enable_shared_from_this<HttpExchange> {
 public:
  HttpExchange(std::shared_ptr<NetLoop> loop, std::shared_ptr<HttpCarrier> carrier, HttpRequest request)
      : loop_(std::move(loop)),
        carrier_(std::move(carrier)),
        request_(std::move(request)),
        room_(loop_->home()),
        arrived_(loop_->home()) {}
  const HttpRequest& request() const override { return request_; }

  void finish(HttpResponse response) override {
    if (stage_ != Stage::kNothing) return;
    stage_ = Stage::kDone;
    if (must_share(response)) return finish_shared(response);
    set_queued(response.body.size());
    const auto self = shared_from_this();
    loop_->on_owner(
        [self, response = std::move(response)]() mutable { self->carrier_->answer(self.get(), std::move(response)); });
  }

  // With "Content-Length" in `headers` the body is not chunked: the handler writes exactly that much, or breaks off.
  void begin(int status, Metadata headers) override;

  asio::awaitable<base::Status> write(std::string chunk) override {
    if (closed_ || (stage_ != Stage::kBegun && stage_ != Stage::kUpgraded)) {
      co_return base::Status(base::Code::kCancelled, "context canceled");
    }
    if (chunk.empty()) co_return base::Status();
    const auto self = shared_from_this();
    add_chunk(std::move(chunk), /*at_once=*/false);
    while (!closed_ && !has_room()) co_await room_.wait();
    co_return closed_ ? base::Status(base::Code::kCancelled, "context canceled") : base::Status();
  }

  bool try_write(std::string chunk) override {
    const bool open = !closed_ && (stage_ == Stage::kBegun || stage_ == Stage::kUpgraded);
    if (!open || queued_ + waiting_bytes_ > kHttpQueuedBytesMax) return false;
    if (chunk.empty()) return true;
    add_chunk(std::move(chunk), /*at_once=*/true);
    return true;
  }

  void join_chunks(uint64_t bytes) override {
    joined_bytes_left_ = bytes;
    send_chunk_size(bytes);
  }

  void set_delivery_timeout(base::Duration timeout) override {
    loop_->on_owner([self = shared_from_this(), timeout] { self->carrier_->set_delivery_timeout(self.get(), timeout); });
  }

  void end() override {
    if (stage_ != Stage::kBegun && stage_ != Stage::kUpgraded) return;
    stage_ = Stage::kDone;
    arrived_.notify();
    if (waiting_.empty()) send_end();
  }

  void break_off() override {
    if (std::exchange(stage_, Stage::kDone) == Stage::kDone) return;
    waiting_.clear();
    arrived_.notify();
    loop_->on_owner([self = shared_from_this()] { self->carrier_->answer_broken(self.get()); });
  }

  void upgrade(Metadata headers) override {
    VERIFY(request_.upgrade);
    if (stage_ != Stage::kNothing) return;
    stage_ = Stage::kUpgraded;
    const auto self = shared_from_this();
    loop_->on_owner(
        [self, fields = headers.copy()]() mutable { self->carrier_->answer_upgrade(self.get(), std::move(fields)); });
  }

  asio::awaitable<std::optional<std::string>> read() override {
    while (received_.empty() && !closed_ && !body_complete_ && (stage_ == Stage::kUpgraded || request_.streamed)) {
      co_await arrived_.wait();
    }
    if (received_.empty()) co_return std::nullopt;
    std::string bytes = std::exchange(received_, std::string());
    loop_->on_owner([self = shared_from_this(), size = bytes.size()] { self->carrier_->bytes_taken(self.get(), size); });
    co_return std::optional<std::string>(std::move(bytes));
  }

  void hold_body_bytes(size_t bytes) override {
    if (std::exchange(held_, bytes) == bytes || !(request_.streamed || stage_ == Stage::kUpgraded)) return;
    loop_->on_owner([self = shared_from_this(), bytes] { self->carrier_->bytes_held(self.get(), bytes); });
  }

  bool body_complete() const override { return body_complete_ && received_.empty(); }
  bool closed() const override { return closed_; }
  void on_closed(std::function<void()> callback) override {
    if (closed_) {
      callback();
    } else {
      callback_ = std::move(callback);
    }
  }

  // From the connection, posted to the home loop.
  void received(std::string bytes) {
    received_ += bytes;
    arrived_.notify();
  }
  void body_ended() {
    body_complete_ = true;
    arrived_.notify();
  }
  void peer_gone() {
    closed_ = true;
    room_.notify();
    arrived_.notify();
    if (callback_) std::exchange(callback_, nullptr)();
  }
  void sent(size_t bytes) {
    set_queued(queued_ - std::min(bytes, queued_));
    send_waiting();
    if (has_room() && room_.waiting()) room_.notify();
  }
  // The exchange is over: nothing will happen to it any more. A handler that is still at work, for a client that asked for the
  // head alone, hears that nobody listens.
  void over() {
    if (stage_ == Stage::kDone) callback_ = nullptr;
    is_over_ = true;
    waiting_.clear();
    set_queued(0);
    peer_gone();
  }
  // The handler holds nothing any more. If it has not answered, the client must not wait for ever, nor what carries the request
  // for an answer to a client that has gone.
  void handler_gone() {
    if (stage_ == Stage::kDone) return;
    if (closed_ || stage_ == Stage::kBegun || stage_ == Stage::kUpgraded)
      return loop_->on_owner([self = shared_from_this()] { self->carrier_->answer_broken(self.get()); });
    HttpResponse response;
    response.status = 500;
    finish(std::move(response));
  }
  // Owner's side: chunk bytes in the connection's output since the socket took everything last.
  size_t unsent = 0;

 private:
  enum class Stage { kNothing, kBegun, kUpgraded, kDone };

  // A chunk that the connection has no room for. It is sent in pieces as the client reads.
  struct WaitingChunk {
    std::unique_ptr<SharedResponse> bytes;
    bool needs_size;  // its pieces must form one HTTP chunk, whose size has not been sent
  };

  bool has_room() const {
    return waiting_.empty() && queued_ <= (request_.connection->has_response_room() ? kHttpQueuedBytesMax : 0);
  }
  bool must_share(const HttpResponse& response) const;
  void finish_shared(const HttpResponse& response);
  void add_chunk(std::string chunk, bool at_once);
  void add_waiting(std::string_view bytes, bool needs_size);
  void send_waiting();
  void abort_response();
  void send_head(int status, const Metadata& headers, std::optional<size_t> length);
  void send_chunk_size(uint64_t bytes);
  void send_end();
  void set_queued(size_t bytes) {
    queued_ = bytes;
    queued_memory_.resize(bytes);
  }
  void send_chunk(std::string chunk, bool at_once) {
    const auto self = shared_from_this();
    loop_->on_owner([self, chunk = std::move(chunk), at_once]() mutable {
      self->carrier_->answer_chunk(self.get(), std::move(chunk), at_once);
    });
  }

  const std::shared_ptr<NetLoop> loop_;
  const std::shared_ptr<HttpCarrier> carrier_;
  const HttpRequest request_;
  net::Wake room_, arrived_;
  std::string received_;
  std::function<void()> callback_;
  size_t queued_ = 0;
  Reservation queued_memory_{request_.connection, Use::kUnsent};
  std::list<WaitingChunk> waiting_;
  size_t waiting_bytes_ = 0;
  uint64_t joined_bytes_left_ = 0;  // see join_chunks()
  size_t held_ = 0;
  Stage stage_ = Stage::kNothing;
  bool closed_ = false;
  bool is_over_ = false;
  bool body_complete_ = false;
};

}  // namespace rpc
