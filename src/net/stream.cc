// The parts every stream shares, and streams over sockets that are connected.
#include "net/stream.h"

#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdint>
#include <cstring>

#include "net/socket_events.h"
#include "net/sys.h"

namespace net {


using base::Code;
using base::Result;
using base::Status;

asio::awaitable<Status> Stream::handshake() { co_return Status(); }

asio::awaitable<void> Stream::wait_while_half_closed() { co_return; }

IoResult Stream::try_write_all(std::span<const std::string_view> parts) {
  size_t taken = 0;
  for (const std::string_view part : parts) {
    const IoResult result = try_write(part);
    if (result.state != IoState::kDone && taken == 0) return result;
    if (result.state != IoState::kDone) break;
    taken += result.bytes;
    if (result.bytes < part.size()) break;
  }
  return {IoState::kDone, taken};
}

asio::awaitable<Result<size_t>> Stream::read_some(char* to, size_t size_max) {
  for (;;) {
    const IoResult result = try_read(to, size_max);
    if (result.state == IoState::kDone) co_return result.bytes;
    if (result.state == IoState::kEnd) co_return Status(Code::kOutOfRange, "EOF", base::Cause::kEndOfStream);
    if (result.state == IoState::kFailed) co_return error();
    Status waited = co_await readable();
    if (!waited.ok()) co_return waited;
  }
}

asio::awaitable<Status> Stream::write_all(std::string_view bytes) {
  while (!bytes.empty()) {
    const IoResult result = try_write(bytes);
    if (result.state == IoState::kDone) {
      bytes.remove_prefix(result.bytes);
      continue;
    }
    if (result.state != IoState::kBlocked) co_return error();
    Status waited = co_await writable();
    if (!waited.ok()) co_return waited;
  }
  co_return Status();
}

namespace {

class SocketStream final : public Stream {
 public:
  SocketStream(asio::io_context& loop, int fd, std::string peer)
      : events_(asio::use_service<SocketEvents>(loop)), socket_(loop, fd), fd_(fd), peer_(std::move(peer)) {}
  ~SocketStream() override { SocketStream::close(); }

  IoResult try_read(char* to, size_t size_max) override {
    if (closed_) return {IoState::kFailed, 0};
    // Less than there was room for: that was all. What came since is seen by the wait, which looks at the state, not at edges.
    if (std::exchange(drained_, false)) return {IoState::kBlocked, 0};
    for (;;) {
      const ssize_t n = ::recv(fd_, to, size_max, MSG_DONTWAIT);
      if (n > 0) {
        drained_ = socket_.is_drained = static_cast<size_t>(n) < size_max;
        return {IoState::kDone, static_cast<size_t>(n)};
      }
      socket_.is_drained = n < 0 && (errno == EAGAIN || errno == EWOULDBLOCK);
      if (n == 0) return {IoState::kEnd, 0};
      if (socket_.is_drained) return {IoState::kBlocked, 0};
      if (errno != EINTR) return failed();
    }
  }

  IoResult try_write(std::string_view bytes) override {
    if (closed_) return {IoState::kFailed, 0};
    if (bytes.empty()) return {IoState::kDone, 0};
    return write([&] { return ::send(fd_, bytes.data(), bytes.size(), MSG_DONTWAIT | MSG_NOSIGNAL); });
  }
  IoResult try_write_all(std::span<const std::string_view> parts) override {
    if (closed_) return {IoState::kFailed, 0};
    if (parts.empty()) return {IoState::kDone, 0};
    iovec places[kPartsMax];
    msghdr message{};
    message.msg_iov = places;
    for (const std::string_view part : parts.first(std::min(parts.size(), kPartsMax))) {
      places[message.msg_iovlen++] = {const_cast<char*>(part.data()), part.size()};
    }
    return write([&] { return ::sendmsg(fd_, &message, MSG_DONTWAIT | MSG_NOSIGNAL); });
  }

  asio::awaitable<Status> readable() override {
    drained_ = false;
    return wait(socket_.readable);
  }
  asio::awaitable<Status> writable() override { return wait(socket_.writable); }

  void shutdown_write() override {
    if (!closed_) (void)::shutdown(fd_, SHUT_WR);
  }
  void close() override {
    if (std::exchange(closed_, true)) return;
    events_.remove(socket_);
    ::close(fd_);
  }
  bool closed() const override { return closed_; }
  bool has_peer_closed() const override { return closed_ || events_.has_peer_closed(socket_); }
  size_t undelivered_bytes() const override {
    int bytes = 0;
    return closed_ || ::ioctl(fd_, TIOCOUTQ, &bytes) != 0 ? 0 : static_cast<size_t>(bytes);
  }
  void set_delivery_timeout(base::Duration timeout) override {
    const auto ms = static_cast<int>(std::min<int64_t>(timeout / std::chrono::milliseconds(1), INT32_MAX));
    if (!closed_) (void)::setsockopt(fd_, IPPROTO_TCP, TCP_USER_TIMEOUT, &ms, sizeof ms);
  }
  Status error() const override {
    if (error_ == 0) return Status(Code::kUnavailable, "use of closed network connection");
    return Status(Code::kUnavailable, errno_text(error_), base::cause_of_errno(error_));
  }
  void set_patient(bool patient) override { socket_.is_patient = patient; }
  const std::string& peer() const override { return peer_; }
  std::string local() const override {
    sockaddr_storage address{};
    socklen_t size = sizeof address;
    if (closed_ || ::getsockname(fd_, reinterpret_cast<sockaddr*>(&address), &size) != 0) return {};
    return address_text(reinterpret_cast<const sockaddr*>(&address), size);
  }

 private:
  static constexpr size_t kPartsMax = 128;  // taken at a time

  template <class Send>
  IoResult write(const Send& send) {
    for (;;) {
      const ssize_t n = send();
      if (n > 0) return {IoState::kDone, static_cast<size_t>(n)};
      if (errno == EAGAIN || errno == EWOULDBLOCK) return {IoState::kBlocked, 0};
      if (errno != EINTR) return failed();
    }
  }

  IoResult failed() {
    error_ = errno;
    return {IoState::kFailed, 0};
  }

  asio::awaitable<Status> wait(Wake& wake) {
    if (closed_) co_return Status(Code::kCancelled, "use of closed network connection");
    if (Status prepared = events_.prepare_wait(socket_, wake); !prepared.ok()) co_return prepared;
    co_await wake.wait();
    if (closed_) co_return Status(Code::kCancelled, "use of closed network connection");
    co_return Status();
  }

  SocketEvents& events_;
  SocketEvents::Socket socket_;
  const int fd_;
  const std::string peer_;
  int error_ = 0;
  bool drained_ = false;  // the next try_read() need not ask
  bool closed_ = false;
};

}  // namespace

std::unique_ptr<Stream> make_socket_stream(asio::io_context& loop, int fd, std::string peer) {
  const int flags = ::fcntl(fd, F_GETFL);
  if (flags >= 0 && (flags & O_NONBLOCK) == 0) (void)::fcntl(fd, F_SETFL, flags | O_NONBLOCK);
  return std::make_unique<SocketStream>(loop, fd, std::move(peer));
}

}  // namespace net
