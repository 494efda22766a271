// Whether somebody waits for a loop that is busy: a second epoll set of its sockets, which is asked without waiting. Work that
// may take a while asks now and then, and ends its turn early; the loop then reads the socket, as always.
//
// Sockets whose requests are such work themselves are left out (Stream::set_patient). Owner: the loop's thread.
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

  // A socket that is closed is removed by that.
  void add(int fd);
  void remove(int fd);
  // Something came on one of them since the last glance, and is not read yet. A system call of 0.2 us.
  bool any_readable();

 private:
  void shutdown() override {}

  const int set_;
};

}  // namespace net
