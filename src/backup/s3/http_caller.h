// Blocking HTTP/1.1 calls to one server, one after the other, on a connection that stays open between them. Nothing waits for
// ever: connecting, and every stretch of a request or an answer, has kHttpStallMax. One thread, but for abort().
#pragma once

#include <asio.hpp>
#include <atomic>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "base/clock.h"
#include "base/status.h"
#include "http1/parser.h"
#include "peer/dialer.h"
#include "peer/fetch.h"

namespace backup {

inline constexpr auto kHttpStallMax = std::chrono::seconds(30);

struct HttpCall {
  std::string method = "GET", target = "/";
  http1::Fields fields;
  std::string_view body;  // outlives the call
  size_t answer_bytes_max = 1u << 20;
};

class HttpCaller {
 public:
  HttpCaller(peer::DialOptions how, peer::PeerUrl address);
  ~HttpCaller();
  HttpCaller(const HttpCaller&) = delete;
  HttpCaller& operator=(const HttpCaller&) = delete;

  // Any HTTP status is an answer. Errors: kUnavailable, kDeadlineExceeded, kInvalidArgument for what is not HTTP,
  // kResourceExhausted for an answer over its bound, kCancelled after abort(). A connection that the server had closed
  // meanwhile is replaced without a word.
  base::Result<peer::Answer> call(const HttpCall& call);
  // Blocks for so long, or until abort().
  void pause(base::Duration time);
  // Any thread: ends what is under way, and all that comes. For good.
  void abort();

 private:
  void run(asio::awaitable<void> work);
  asio::awaitable<void> wait(base::Duration time);
  asio::awaitable<void> call_into(const HttpCall* call, std::optional<base::Result<peer::Answer>>* out);
  asio::awaitable<base::Result<peer::Answer>> exchange(const HttpCall* call);
  asio::awaitable<base::Status> connect();
  asio::awaitable<base::Status> send(std::string_view bytes);
  asio::awaitable<base::Result<peer::Answer>> receive(const HttpCall* call);
  void watch();
  void unwatch() { stall_.cancel(); }

  asio::io_context loop_{1};
  const std::unique_ptr<peer::Dialer> dialer_;
  const peer::PeerUrl address_;
  asio::steady_timer stall_{loop_};
  std::shared_ptr<net::Stream> stream_;  // null: none is open
  bool stalled_ = false;
  bool answered_ = false;  // something came back for this call
  std::atomic<bool> aborted_{false};
};

}  // namespace backup
