// Sends every HTTP/1.1 request whose response is read whole: to other members, from the tools, and to S3. Connections stay
// open, so that a request costs one round trip and no TCP or TLS handshake. A connection carries one request at a time; the
// caller bounds how many run at once. Owner: one loop.
//
// Go etcd closes a peer connection that has been silent for 5 s (rafthttp.ConnReadTimeout). Idle connections therefore request
// the probing page now and then, which also finds those whose other end has vanished.
#pragma once

#include <asio.hpp>
#include <chrono>
#include <memory>
#include <vector>

#include "base/clock.h"
#include "base/status.h"
#include "net/timer_queue.h"
#include "peer/dialer.h"
#include "peer/fetch.h"

namespace peer {

inline constexpr size_t kPooledReadBytes = 8 << 10;  // there may be hundreds of connections, and most responses are tiny

struct PoolTimes {
  base::Duration sweep_interval = std::chrono::milliseconds(100);  // a server that stops waits for us to close our end
  base::Duration probe_after = std::chrono::seconds(3);            // of silence; also the timeout of a probe. max(): never
  base::Duration unused_max = std::chrono::minutes(2);
};

// Must be held by a shared_ptr: requests in flight keep the pool alive.
class ConnectionPool : public std::enable_shared_from_this<ConnectionPool> {
 public:
  ConnectionPool(asio::io_context& loop, std::unique_ptr<Dialer> dialer, PoolTimes times = {},
                 size_t read_bytes = kPooledReadBytes);
  ~ConnectionPool();
  ConnectionPool(const ConnectionPool&) = delete;
  ConnectionPool& operator=(const ConnectionPool&) = delete;

  // Errors as peer::fetch(). A GET that fails on a reused connection, except by a timeout, is repeated on a new one; other
  // methods are sent at most once. `connected_by`: an earlier end of the time to connect.
  asio::awaitable<base::Result<Answer>> fetch(Question question, base::Instant deadline,
                                              base::Instant connected_by = base::Instant::max());
  // Closes the idle connections, and the others when their requests end.
  void close();

 private:
  struct Connection;
  using Connections = std::vector<std::unique_ptr<Connection>>;

  std::unique_ptr<Connection> take_idle(const PeerUrl& address);
  asio::awaitable<base::Result<Answer>> exchange(std::unique_ptr<Connection> connection, const Question* question,
                                                 base::Instant deadline);
  void sweep();
  static asio::awaitable<void> probe(std::shared_ptr<ConnectionPool> pool, std::unique_ptr<Connection> connection);

  asio::io_context& loop_;
  const std::unique_ptr<Dialer> dialer_;
  const PoolTimes times_;
  const size_t read_bytes_;
  const base::RealClock clock_;
  net::TimerQueue timers_{loop_, clock_};
  net::Timer sweep_timer_{[](void* self) { static_cast<ConnectionPool*>(self)->sweep(); }, this};
  Connections idle_;  // ordered by last use, so that the surplus of a burst is not used again and expires
  bool closed_ = false;
};

}  // namespace peer
