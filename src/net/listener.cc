#include "net/listener.h"

#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <utility>

#include "base/brief_log.h"
#include "base/log.h"
#include "net/resolve.h"
#include "net/sys.h"
#include "net/timer_wait.h"
#include "net/url.h"

namespace net {

using base::Code;
using base::Result;
using base::Status;

namespace {

class SocketListener final : public Listener {
 public:
  SocketListener(asio::io_context& loop, int fd, uint16_t port, std::string address, bool tcp, size_t descriptors_kept)
      : descriptor_(loop, fd),
        pause_(loop),
        fd_(fd),
        port_(port),
        address_(std::move(address)),
        tcp_(tcp),
        descriptors_kept_(descriptors_kept) {}
  ~SocketListener() override { SocketListener::close(); }

  asio::awaitable<Result<std::unique_ptr<Stream>>> accept(asio::io_context& owner) override {
    Result<Accepted> accepted = co_await accept_socket();
    if (!accepted.ok()) co_return accepted.status();
    co_return make_socket_stream(owner, accepted->socket.release(), std::move(accepted->peer));
  }

  asio::awaitable<Result<Accepted>> accept_socket() override {
    while (!closed_) {
      sockaddr_storage peer{};
      socklen_t size = sizeof peer;
      const int fd = ::accept4(fd_, reinterpret_cast<sockaddr*>(&peer), &size, SOCK_NONBLOCK | SOCK_CLOEXEC);
      if (fd >= 0) {
        Accepted accepted{Socket(fd), address_text(reinterpret_cast<sockaddr*>(&peer), size)};
        while (!closed_ && !has_room(&accepted.socket)) co_await wait(EMFILE);
        if (closed_) break;
        if (next_log_ != std::chrono::steady_clock::time_point()) {
          base::log::notice_end(address_, "accepting connections at " + address_ + " again");
        }
        co_return std::move(accepted);
      }
      const int why = errno;
      if (why == EAGAIN || why == EWOULDBLOCK) {
        (void)co_await descriptor_.async_wait(Descriptor::wait_read, kAwait);
      } else if (why == EMFILE || why == ENFILE || why == ENOBUFS || why == ENOMEM) {
        co_await wait(why);
      } else if (why == EBADF || why == EINVAL || why == ENOTSOCK) {
        break;
      }  // Anything else is the fate of one connection (ECONNABORTED, EPERM, ...): take the next.
    }
    co_return Status(Code::kCancelled, "use of closed network connection");
  }

  void close() override {
    if (std::exchange(closed_, true)) return;
    asio::error_code ignored;
    descriptor_.close(ignored);
    pause_.cancel();
    if (!tcp_) (void)::unlink(address_.c_str());
  }
  uint16_t port() const override { return port_; }
  std::string address() const override { return address_; }
  Socket release() override {
    closed_ = true;
    return Socket(descriptor_.release());
  }

 private:
  using Descriptor = asio::posix::basic_stream_descriptor<asio::io_context::executor_type>;
  static constexpr auto kLogPause = std::chrono::seconds(5);  // at most one line in this time

  // The kernel gives out the lowest number that is free, so a socket's number says how many are in use. One that is too high
  // stays with us until there is a lower one for it.
  bool has_room(Socket* socket) const {
    const size_t limit = descriptor_limit();
    const size_t bound = limit - std::min(limit, descriptors_kept_);
    if (descriptors_kept_ == 0 || static_cast<size_t>(socket->fd()) < bound) return true;
    Socket lower(::fcntl(socket->fd(), F_DUPFD_CLOEXEC, 0));
    if (lower.fd() < 0 || static_cast<size_t>(lower.fd()) >= bound) return false;
    std::swap(*socket, lower);
    return true;
  }

  asio::awaitable<void> wait(int why) {
    log_pause(why);
    pause_.expires_after(kAcceptPause);
    co_await await_expiry(pause_);
  }

  void log_pause(int why) {
    const auto now = std::chrono::steady_clock::now();
    if (now < next_log_) return;
    next_log_ = now + kLogPause;
    const base::log::Field address("address", address_), error("error", errno_text(why));
    base::log::warn("failed to accept a connection; pausing", {address, error, base::log::begins(address_)});
  }

  Descriptor descriptor_;
  asio::steady_timer pause_;
  std::chrono::steady_clock::time_point next_log_{};
  const int fd_;
  const uint16_t port_;
  const std::string address_;
  const bool tcp_;
  const size_t descriptors_kept_;
  bool closed_ = false;
};

// What `host` means for listening: an address of one family; IPv4 first for names, as Go does.
Status lookup(const std::string& host, uint16_t port, sockaddr_storage& out, socklen_t& size) {
  const Result<Addresses> addresses = resolve_blocking(host);
  if (!addresses.ok()) return addresses.status();
  const asio::ip::tcp::endpoint endpoint(addresses->front(), port);
  std::memcpy(&out, endpoint.data(), endpoint.size());
  size = static_cast<socklen_t>(endpoint.size());
  return Status();
}

uint16_t bound_port(int fd) {
  sockaddr_storage bound{};
  socklen_t size = sizeof bound;
  (void)::getsockname(fd, reinterpret_cast<sockaddr*>(&bound), &size);
  if (bound.ss_family == AF_INET6) return ntohs(reinterpret_cast<sockaddr_in6*>(&bound)->sin6_port);
  return ntohs(reinterpret_cast<sockaddr_in*>(&bound)->sin_port);
}

Status listen_error(const std::string& text, const char* call, int fd) {
  const int why = errno;
  if (fd >= 0) ::close(fd);
  return Status(Code::kUnavailable, text + ": " + call + ": " + errno_text(why));
}

}  // namespace

namespace {

// AF_INET for "0.0.0.0" and an empty host, AF_INET6 for "::" in any spelling, and AF_UNSPEC for any other host.
int wildcard_family(const std::string& host) {
  asio::error_code not_numeric;
  const asio::ip::address address = asio::ip::make_address(host.empty() ? "0.0.0.0" : host, not_numeric);
  if (not_numeric || !address.is_unspecified()) return AF_UNSPEC;
  return address.is_v4() ? AF_INET : AF_INET6;
}

// All addresses of one family; IPv6 then has those of IPv4 in it.
socklen_t any_address(int family, uint16_t port, sockaddr_storage& out) {
  out = sockaddr_storage{};
  out.ss_family = static_cast<sa_family_t>(family);
  if (family == AF_INET6) {
    reinterpret_cast<sockaddr_in6*>(&out)->sin6_port = htons(port);
    return sizeof(sockaddr_in6);
  }
  reinterpret_cast<sockaddr_in*>(&out)->sin_port = htons(port);
  return sizeof(sockaddr_in);
}

// A bound socket. `call`: what failed, with errno.
Socket bind_tcp(const sockaddr_storage& address, socklen_t size, bool both_families, const ListenOptions& options,
                const char** call) {
  *call = "socket";
  Socket socket(::socket(address.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
  if (socket.fd() < 0) return socket;
  const int on = 1, v6_only = both_families ? 0 : 1;
  if (options.reuse_address) (void)setsockopt(socket.fd(), SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
  if (options.reuse_port) (void)setsockopt(socket.fd(), SOL_SOCKET, SO_REUSEPORT, &on, sizeof on);
  if (address.ss_family == AF_INET6) (void)setsockopt(socket.fd(), IPPROTO_IPV6, IPV6_V6ONLY, &v6_only, sizeof v6_only);
  if (options.unsent_bytes_max > 0) {  // Accepted sockets inherit it.
    (void)setsockopt(socket.fd(), IPPROTO_TCP, TCP_NOTSENT_LOWAT, &options.unsent_bytes_max, sizeof options.unsent_bytes_max);
  }
  *call = "bind";
  if (::bind(socket.fd(), reinterpret_cast<const sockaddr*>(&address), size) == 0) return socket;
  const int why = errno;
  socket.close();
  errno = why;
  return socket;
}

}  // namespace

bool lists_both_wildcards(const std::vector<std::string>& addresses, const std::string& port) {
  const auto lists = [&](int family) {
    return std::ranges::any_of(addresses, [&](const std::string& address) {
      const Result<HostPort> parts = split_host_port(address);
      return parts.ok() && parts->port == port && wildcard_family(parts->host) == family;
    });
  };
  return lists(AF_INET) && lists(AF_INET6);
}

Result<std::unique_ptr<Listener>> Listener::tcp(asio::io_context& loop, const std::string& host, uint16_t port,
                                                const ListenOptions& options) {
  const std::string text = "listen tcp " + join_host_port(host, port);
  const int family = wildcard_family(host);
  const bool all = family != AF_UNSPEC && !options.one_family;
  sockaddr_storage address{};
  socklen_t size = all ? any_address(AF_INET6, port, address) : 0;
  if (!all) {
    Status found = lookup(host.empty() ? "0.0.0.0" : host, port, address, size);
    if (!found.ok()) return Status(found.code(), "listen tcp: " + std::string(found.text()));
  }
  const char* call = nullptr;
  Socket socket = bind_tcp(address, size, all, options, &call);
  if (socket.fd() < 0 && all && family == AF_INET && errno != EADDRINUSE && errno != EACCES) {  // A machine without IPv6.
    size = any_address(AF_INET, port, address);
    socket = bind_tcp(address, size, all, options, &call);
  }
  if (socket.fd() < 0) return listen_error(text, call, -1);
  const int fd = socket.release();
  tune_tcp(fd);  // What is accepted inherits it.
  if (::listen(fd, SOMAXCONN) != 0) return listen_error(text, "listen", fd);
  const uint16_t real_port = bound_port(fd);
  const std::string shown = all && address.ss_family == AF_INET6 ? "::" : host;  // As Go tells it, who listens on both.
  return std::unique_ptr<Listener>(std::make_unique<SocketListener>(loop, fd, real_port, join_host_port(shown, real_port),
                                                                    /*tcp=*/true, options.descriptors_kept));
}

Result<std::unique_ptr<Listener>> Listener::unix_socket(asio::io_context& loop, const std::string& path,
                                                        const ListenOptions& options) {
  const std::string text = "listen unix " + path;
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  if (path.empty() || path.size() >= sizeof address.sun_path) {
    return Status(Code::kUnavailable, text + ": bind: invalid argument");
  }
  std::memcpy(address.sun_path, path.c_str(), path.size() + 1);
  (void)::unlink(path.c_str());
  const int fd = ::socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
  if (fd < 0) return listen_error(text, "socket", fd);
  if (::bind(fd, reinterpret_cast<sockaddr*>(&address), sizeof address) != 0) return listen_error(text, "bind", fd);
  if (::listen(fd, SOMAXCONN) != 0) return listen_error(text, "listen", fd);
  return std::unique_ptr<Listener>(
      std::make_unique<SocketListener>(loop, fd, uint16_t{0}, path, /*tcp=*/false, options.descriptors_kept));
}

std::unique_ptr<Listener> Listener::adopt(asio::io_context& loop, Socket socket, uint16_t port, std::string address,
                                          const ListenOptions& options) {
  return std::make_unique<SocketListener>(loop, socket.release(), port, std::move(address), /*tcp=*/true,
                                          options.descriptors_kept);
}

}  // namespace net
