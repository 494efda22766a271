// Connects sockets: unix, and TCP to the first address of a host name that answers.
#include <netinet/in.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <vector>

#include "net/resolve.h"
#include "net/socket.h"
#include "net/spawn.h"
#include "net/stream.h"
#include "net/sys.h"
#include "net/timeout.h"
#include "net/wake.h"

namespace net {

using base::Code;
using base::Result;
using base::Status;

namespace {

constexpr auto kNextAddressDelay = std::chrono::milliseconds(300);  // as in Go

struct Target {
  sockaddr_storage address{};
  socklen_t size = 0;
  bool tcp = false;
  std::string text;              // "dial tcp 127.0.0.1:1"
  asio::ip::tcp::endpoint from;  // port 0; unspecified: the kernel chooses
};

using Descriptor = asio::posix::basic_stream_descriptor<asio::io_context::executor_type>;

Status dial_error(const Target& target, const char* call, int error_number) {
  const bool is_local = error_number == EMFILE || error_number == ENFILE || error_number == ENOBUFS || error_number == ENOMEM ||
                        error_number == EADDRNOTAVAIL;
  return Status(is_local ? Code::kResourceExhausted : Code::kUnavailable,
                target.text + ": " + call + ": " + errno_text(error_number), base::cause_of_errno(error_number));
}

// If not null, `pending` holds the descriptor while the kernel connects, so that the caller can cancel the attempt.
asio::awaitable<Result<Socket>> dial(asio::io_context& loop, Target target, base::Instant deadline,
                                     Descriptor** pending = nullptr) {
  Socket socket(::socket(target.address.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
  if (socket.fd() < 0) co_return dial_error(target, "socket", errno);
  if (target.tcp) tune_tcp(socket.fd());
  if (!target.from.address().is_unspecified() &&
      ::bind(socket.fd(), target.from.data(), static_cast<socklen_t>(target.from.size())) != 0) {
    co_return dial_error(target, "bind", errno);
  }
  if (::connect(socket.fd(), reinterpret_cast<const sockaddr*>(&target.address), target.size) == 0) co_return std::move(socket);
  if (errno != EINPROGRESS) co_return dial_error(target, "connect", errno);
  Descriptor waiting(loop, socket.fd());
  asio::error_code wait_error;
  {
    const Timeout timeout(loop, deadline, [&waiting] {
      asio::error_code ignored;
      waiting.cancel(ignored);
    });
    if (pending != nullptr) *pending = &waiting;
    const auto [error] = co_await waiting.async_wait(Descriptor::wait_write, kAwait);
    wait_error = error;
    if (pending != nullptr) *pending = nullptr;
  }
  (void)waiting.release();
  if (wait_error) co_return Status(Code::kUnavailable, target.text + ": i/o timeout", base::Cause::kTimedOut);
  int error = 0;
  socklen_t size = sizeof error;
  (void)getsockopt(socket.fd(), SOL_SOCKET, SO_ERROR, &error, &size);
  if (error != 0) co_return dial_error(target, "connect", error);
  co_return std::move(socket);
}

// The peer's address, as Stream::peer() reports it.
std::string peer_text(int fd) {
  sockaddr_storage address{};
  socklen_t size = sizeof address;
  (void)::getpeername(fd, reinterpret_cast<sockaddr*>(&address), &size);
  return address_text(reinterpret_cast<const sockaddr*>(&address), size);
}

}  // namespace

void Socket::close() {
  if (fd_ >= 0) ::close(std::exchange(fd_, -1));
}

namespace {

Target target_of(const asio::ip::tcp::endpoint& endpoint, const asio::ip::address& local) {
  Target target;
  target.tcp = true;
  target.from = asio::ip::tcp::endpoint(local, 0);
  target.size = static_cast<socklen_t>(endpoint.size());
  std::memcpy(&target.address, endpoint.data(), endpoint.size());
  const bool is_bound = !local.is_unspecified();
  const std::string source = address_text(target.from.data(), static_cast<socklen_t>(target.from.size())) + "->";
  target.text = "dial tcp " + (is_bound ? source : std::string()) + address_text(endpoint.data(), target.size);
  return target;
}

// Happy Eyeballs (RFC 8305): a dead address must not use up the time of the others. The next address is tried when the previous
// one fails or stays silent for kNextAddressDelay. The first connection wins.
struct DialRace {
  explicit DialRace(asio::io_context& loop) : changed(loop), delay(loop) {}
  struct Attempt {
    Descriptor* pending = nullptr;
    Status failure;
  };
  Wake changed;
  asio::steady_timer delay;
  std::vector<Attempt> attempts;  // one for each address
  size_t running = 0;
  bool next_is_due = false;
  bool finished = false;
  Socket winner;
};

asio::awaitable<void> run_attempt(std::shared_ptr<DialRace> race, asio::io_context& loop, Target target, size_t index,
                                  base::Instant deadline) {
  Result<Socket> socket = Status(Code::kCancelled, "");
  if (!race->finished) socket = co_await dial(loop, std::move(target), deadline, &race->attempts[index].pending);
  --race->running;
  race->next_is_due = true;
  if (!socket.ok()) {
    race->attempts[index].failure = socket.status();
  } else if (!race->finished && race->winner.fd() < 0) {
    race->winner = std::move(*socket);
  }
  race->changed.notify();
}

// On failure, returns the error of the first address, as Go does.
asio::awaitable<Result<Socket>> dial_any(asio::io_context& loop, std::vector<Target> targets, base::Instant deadline) {
  const auto race = std::make_shared<DialRace>(loop);
  race->attempts.resize(targets.size());
  for (size_t next = 0; race->winner.fd() < 0 && (next < targets.size() || race->running > 0);) {
    race->next_is_due = false;
    if (next < targets.size()) {
      ++race->running;
      spawn(loop.get_executor(), "dial", run_attempt(race, loop, std::move(targets[next]), next, deadline));
      ++next;
    }
    if (next < targets.size()) {
      race->delay.expires_after(kNextAddressDelay);
      race->delay.async_wait([race](const asio::error_code& error) {
        if (error) return;
        race->next_is_due = true;
        race->changed.notify();
      });
    }
    while (!race->next_is_due) co_await race->changed.wait();
  }
  race->finished = true;
  race->delay.cancel();
  asio::error_code ignored;
  for (const DialRace::Attempt& other : race->attempts) {
    if (other.pending != nullptr) other.pending->cancel(ignored);
  }
  if (race->winner.fd() < 0) co_return race->attempts.front().failure;
  co_return std::move(race->winner);
}

}  // namespace

asio::awaitable<Result<Socket>> connect_socket(asio::io_context& loop, std::string host, uint16_t port, base::Instant deadline,
                                               std::string from) {
  asio::error_code parse_error;
  const asio::ip::address local = from.empty() ? asio::ip::address() : asio::ip::make_address(from, parse_error);
  if (parse_error) co_return Status(Code::kInvalidArgument, "address " + from + ": no IP address");
  auto addresses = co_await resolve(host, deadline);
  if (!addresses.ok()) co_return Status(Code::kUnavailable, "dial tcp: " + std::string(addresses.status().text()));
  std::vector<Target> targets;
  for (const asio::ip::address& address : *addresses) targets.push_back(target_of({address, port}, local));
  if (targets.size() == 1) co_return co_await dial(loop, std::move(targets.front()), deadline);
  co_return co_await dial_any(loop, std::move(targets), deadline);
}

asio::awaitable<Result<std::unique_ptr<Stream>>> connect_tcp(asio::io_context& loop, std::string host, uint16_t port,
                                                             base::Instant deadline, std::string from) {
  Result<Socket> socket = co_await connect_socket(loop, std::move(host), port, deadline, std::move(from));
  if (!socket.ok()) co_return Status(Code::kUnavailable, std::string(socket.status().text()), socket.status().cause());
  std::string peer = peer_text(socket->fd());
  co_return make_socket_stream(loop, socket->release(), std::move(peer));
}

asio::awaitable<Result<std::unique_ptr<Stream>>> connect_unix(asio::io_context& loop, std::string path,
                                                              base::Instant deadline) {
  Target target;
  target.text = "dial unix " + path;
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  if (path.size() >= sizeof address.sun_path) co_return dial_error(target, "connect", EINVAL);
  std::memcpy(address.sun_path, path.c_str(), path.size() + 1);
  std::memcpy(&target.address, &address, sizeof address);
  target.size = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + path.size() + 1);
  Result<Socket> socket = co_await dial(loop, std::move(target), deadline);
  if (!socket.ok()) co_return socket.status();
  std::string peer = path;
  co_return make_socket_stream(loop, socket->release(), std::move(peer));
}

}  // namespace net
