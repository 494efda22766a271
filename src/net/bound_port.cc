#include "net/bound_port.h"

#include <fcntl.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <utility>

#include "net/sys.h"

namespace net {
namespace {

void set_reuse_address(const Socket& socket, bool reuses) {
  const int value = reuses ? 1 : 0;
  (void)::setsockopt(socket.fd(), SOL_SOCKET, SO_REUSEADDR, &value, sizeof value);
}

base::Status port_error(const std::string& address, const char* call) {
  return {base::Code::kUnavailable, "listen " + address + ": " + call + ": " + errno_text(errno)};
}

// Gives the connections that were put back, and then those of `listener`.
class ResumedListener final : public Listener {
 public:
  ResumedListener(std::deque<Accepted> earlier, std::unique_ptr<Listener> listener)
      : earlier_(std::move(earlier)), listener_(std::move(listener)) {}

  asio::awaitable<base::Result<std::unique_ptr<Stream>>> accept(asio::io_context& owner) override {
    base::Result<Accepted> accepted = co_await accept_socket();
    if (!accepted.ok()) co_return accepted.status();
    co_return make_socket_stream(owner, accepted->socket.release(), std::move(accepted->peer));
  }
  asio::awaitable<base::Result<Accepted>> accept_socket() override {
    if (earlier_.empty()) co_return co_await listener_->accept_socket();
    base::Result<Accepted> next(std::move(earlier_.front()));
    earlier_.pop_front();
    co_return next;
  }
  void close() override {
    earlier_.clear();
    listener_->close();
  }
  uint16_t port() const override { return listener_->port(); }
  std::string address() const override { return listener_->address(); }

 private:
  std::deque<Accepted> earlier_;
  const std::unique_ptr<Listener> listener_;
};

}  // namespace

base::Result<std::unique_ptr<BoundPort>> BoundPort::bind(const Url& url, const ListenOptions& options) {
  std::unique_ptr<BoundPort> port(new BoundPort(url, options));
  if (base::Status opened = port->open(); !opened.ok()) return opened;
  return port;
}

base::Status BoundPort::open() {
  const base::Result<uint16_t> number = url_.is_unix() ? base::Result<uint16_t>(uint16_t{0}) : url_.port_number();
  if (!number.ok()) return number.status();
  asio::io_context unused{1};
  const base::Result<std::unique_ptr<Listener>> listener = url_.is_unix()
                                                               ? Listener::unix_socket(unused, url_.address(), options_)
                                                               : Listener::tcp(unused, url_.hostname(), *number, options_);
  if (!listener.ok()) return listener.status();
  port_ = (*listener)->port();
  address_ = (*listener)->address();
  socket_ = (*listener)->release();
  is_listening_ = true;
  return {};
}

base::Status BoundPort::listen() {
  if (is_listening_) return {};
  if (url_.is_unix()) return open();  // A Unix socket cannot pause, so refuse() has closed it.
  set_reuse_address(socket_, options_.reuse_address);
  if (::listen(socket_.fd(), SOMAXCONN) != 0) return port_error(address_, "listen");
  is_listening_ = true;
  return {};
}

void BoundPort::refuse() {
  put_back_.clear();
  if (!std::exchange(is_listening_, false)) return;
  if (url_.is_unix()) {
    (void)::unlink(address_.c_str());
    return socket_.close();
  }
  sockaddr_storage bound{};
  socklen_t size = sizeof bound;
  (void)::getsockname(socket_.fd(), reinterpret_cast<sockaddr*>(&bound), &size);
  (void)::shutdown(socket_.fd(), SHUT_RD);
  // The shutdown releases a port that the system chose. For any other port, this call fails harmlessly.
  (void)::bind(socket_.fd(), reinterpret_cast<const sockaddr*>(&bound), size);
  // With SO_REUSEADDR, another process could bind a port that does not listen.
  set_reuse_address(socket_, false);
}

base::Result<std::unique_ptr<Listener>> BoundPort::accept_on(asio::io_context& loop) {
  if (base::Status listening = listen(); !listening.ok()) return listening;
  Socket copy(::fcntl(socket_.fd(), F_DUPFD_CLOEXEC, 0));
  if (copy.fd() < 0) return port_error(address_, "dup");
  std::unique_ptr<Listener> listener = Listener::adopt(loop, std::move(copy), port_, address_, options_);
  if (!put_back_.empty()) listener = std::make_unique<ResumedListener>(std::exchange(put_back_, {}), std::move(listener));
  return listener;
}

}  // namespace net
