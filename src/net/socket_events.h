// The readiness of a loop's connected sockets: one edge-triggered epoll set, which Asio waits for as a whole. Asio's own wait
// costs a system call for each request, and can report neither a closed peer nor readiness in the middle of a turn.
//
// Invariant: a wait ends if the socket is ready, however long ago it became so. Unless the socket is known to be drained, the
// wait therefore has the kernel report its state again. A wait may also end without a reason. Owner: the loop's thread.
#pragma once

#include <absl/container/flat_hash_map.h>

#include <asio.hpp>
#include <deque>
#include <optional>

#include "base/clock.h"
#include "base/status.h"
#include "net/lifetime.h"
#include "net/wake.h"

namespace net {

// One for each io_context: asio::use_service<SocketEvents>(loop).
class SocketEvents final : public asio::execution_context::service {
 public:
  using key_type = SocketEvents;
  static asio::execution_context::id id;

  // It joins the set with its first wait, so another thread may create it.
  struct Socket {
    Socket(asio::io_context& loop, int descriptor) : fd(descriptor), readable(loop), writable(loop) {}
    const int fd;
    bool is_drained = false;  // set by the reader when it has read everything, and cleared by an event
    bool is_patient = false;  // any_readable() ignores it
    bool is_added = false;
    bool has_peer_closed = false;
    Wake readable, writable;
  };

  explicit SocketEvents(asio::io_context& loop);

  // Call it just before waiting for `wake`, which is one of the socket's.
  base::Status prepare_wait(Socket& socket, const Wake& wake);
  // Ends its waits. Call it before the descriptor is closed.
  void remove(Socket& socket);
  // At most a millisecond out of date, so that the requests of one turn share the system call.
  bool has_peer_closed(const Socket& socket);
  // Whether a socket has become readable that the loop has not served yet. Long work asks this to end its turn early.
  bool any_readable();

 private:
  struct Ready {
    int fd;
    Wake Socket::* wake;
  };

  void shutdown() override;
  base::Status watch(Socket& socket, bool wants_output);
  void collect();
  void resume_ready();
  void update_wait();

  asio::io_context& loop_;
  std::optional<asio::posix::stream_descriptor> epoll_;  // gone after shutdown()
  absl::flat_hash_map<int, Socket*> sockets_;
  std::deque<Ready> ready_;
  bool has_prompt_input_ = false;  // in ready_
  size_t waiters_ = 0;
  bool is_waiting_ = false;  // for epoll_; only while there are waiters, because that keeps the loop running
  uint64_t waits_ = 0;       // identifies the current one
  base::Instant collected_at_{};
  Lifetime lifetime_;
};

}  // namespace net
