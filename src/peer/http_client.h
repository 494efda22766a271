// One outgoing HTTP/1.1 connection, used by one coroutine at a time. Use it directly only to stream; ConnectionPool sends whole
// requests with it. Every wait is bounded: connecting has a deadline, and a read or write that stalls closes the connection.
// Owner: one loop.
#pragma once

#include <asio.hpp>
#include <memory>
#include <string>
#include <string_view>

#include "base/clock.h"
#include "base/status.h"
#include "http1/parser.h"
#include "http1/writer.h"
#include "net/stream.h"
#include "net/timer_queue.h"
#include "peer/dialer.h"
#include "peer/fetch.h"

namespace peer {

inline constexpr size_t kClientReadBytes = 64 * 1024;    // one read
inline constexpr size_t kAnswerBodyBytesMax = 64 << 10;  // default bound of a buffered response body
// A write timeout applies to each slice, so a large message or body may take any time on a link that still moves.
inline constexpr size_t kWriteSliceBytes = 64 * 1024;

class HttpClient {
 public:
  // `dialer` and `timers` outlive the client.
  HttpClient(Dialer& dialer, net::TimerQueue& timers, size_t read_bytes = kClientReadBytes)
      : dialer_(dialer), timers_(timers), read_bytes_(read_bytes) {}
  ~HttpClient() { close(); }
  HttpClient(const HttpClient&) = delete;
  HttpClient& operator=(const HttpClient&) = delete;

  // The limit covers connecting; the TLS handshake may take kHandshakeTimeout more.
  asio::awaitable<base::Status> open(std::string url, base::Duration timeout);
  asio::awaitable<base::Status> open(PeerUrl address, base::Instant connected_by);
  // Connects to the question's address, or to its proxy. `question` outlives the call.
  asio::awaitable<base::Status> open_for(const Question* question, base::Instant connected_by);
  // No read, write or handshake waits beyond `deadline`, whatever its stall timeout.
  void set_deadline(base::Instant deadline) { deadline_ = deadline; }
  bool is_open() const { return stream_ != nullptr && !stream_->closed(); }
  // Between requests: the server has neither closed the connection nor sent anything. Costs a system call.
  bool is_reusable();
  // Fails pending operations with kCancelled. Idempotent.
  void close();

  // Sends a whole request and reads the whole response. `question` outlives the call. Any error closes the connection.
  asio::awaitable<base::Result<Answer>> exchange(const Question* question);

  // --- streaming ---
  // Sends a whole request. `question` outlives the call.
  asio::awaitable<base::Status> send(const Question* question);
  // Sends the head of a request. The caller then writes `length` bytes of body.
  asio::awaitable<base::Status> request(std::string method, std::string path, http1::Fields fields, uint64_t length,
                                        base::Duration stall);
  asio::awaitable<base::Status> write(std::string bytes, base::Duration stall);
  // The next part of the response: kHead, kBody or kEnd. kOutOfRange "EOF" when the server has closed the connection.
  asio::awaitable<base::Result<http1::Event>> next(base::Duration stall);
  const http1::Head& head() const { return parser_->head(); }
  std::string_view body() const { return parser_->body(); }
  // The whole response. kResourceExhausted if its body is longer than `bytes_max`.
  asio::awaitable<base::Result<Answer>> answer(base::Duration stall, size_t bytes_max = kAnswerBodyBytesMax);

  uint64_t bytes_sent() const { return bytes_sent_; }
  uint64_t bytes_received() const { return bytes_received_; }

 private:
  asio::awaitable<base::Status> start();
  asio::awaitable<base::Status> open_tunnel(const Question* question);
  void arm(base::Duration stall);
  void stalled();
  base::Status why(base::Status status);

  Dialer& dialer_;
  net::TimerQueue& timers_;
  const size_t read_bytes_;
  net::Timer timer_{[](void* self) { static_cast<HttpClient*>(self)->stalled(); }, this};
  base::Instant deadline_ = base::Instant::max();

  std::unique_ptr<net::Stream> stream_;
  std::unique_ptr<http1::Parser> parser_;
  std::string authority_;
  std::string buffer_;
  std::string_view unparsed_;
  uint64_t bytes_sent_ = 0, bytes_received_ = 0;
  bool timed_out_ = false;
  bool closed_ = false;
};

}  // namespace peer
