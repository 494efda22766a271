// Lets long work check whether a socket is waiting: a second epoll set of the loop's sockets, polled without blocking. The work
// probes it periodically and ends its turn early, and the loop then reads the socket as usual.
//
// Sockets that cause such work themselves are excluded (Stream::set_patient). Owner: the loop's thread.
#pragma once

#include <asio.hpp>

namespace net {

// One for each io_context: asio::use_service<ReadinessProbe>(loop).
class ReadinessProbe final : public asio::execution_context::service {
 public:
  using key_type = ReadinessProbe;
  static asio::execution_context::id id;

  explicit ReadinessProbe(asio::execution_context& loop);
  ~ReadinessProbe() override;

  // Closing a socket also removes it.
  void add(int fd);
  void remove(int fd);
  // Whether unread data has arrived on a socket since the last call. Costs one system call of 0.2 us.
  bool any_readable();

 private:
  void shutdown() override {}

  const int epoll_fd_;
};

}  // namespace net
