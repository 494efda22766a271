#include "net/relay.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <csignal>
#include <string>

#include "base/log.h"
#include "base/verify.h"
#include "net/spawn.h"
#include "net/timer_wait.h"

namespace net {

struct Relay::Side {
  Side(asio::io_context& loop, Socket socket) : fd(socket.release()), stream(make_socket_stream(loop, fd, {})) {}

  // Keeps what the socket does not take. `bytes` may be `unsent`.
  IoState send(std::string_view bytes) {
    const IoResult written = stream->try_write(bytes);
    std::string(bytes.substr(written.bytes)).swap(unsent);  // An assignment would keep the memory.
    return written.state;
  }

  const int fd;  // owned by the stream
  const std::unique_ptr<Stream> stream;
  std::string unsent;
  bool sends_bulk = false;
};

struct Relay::Pair {
  // Returns true, for use in a predicate. Both coroutines then end.
  bool close() const {
    client.stream->close();
    backend.stream->close();
    return true;
  }

  Side client, backend;
  base::Instant moved_at;
};

Relay::Relay(asio::io_context& loop, const base::Clock& clock, size_t half_closed_pairs_max)
    : loop_(loop), clock_(clock), half_closed_pairs_max_(half_closed_pairs_max), sweeper_(loop) {
  (void)std::signal(SIGPIPE, SIG_IGN);  // splice() has no MSG_NOSIGNAL.
  std::array<int, 2> ends{};
  VERIFY(::pipe2(ends.data(), O_NONBLOCK | O_CLOEXEC) == 0);
  pipe_out_ = Socket(ends[0]);
  pipe_in_ = Socket(ends[1]);
  (void)::fcntl(pipe_in_.fd(), F_SETPIPE_SZ, kPipeBytes);  // A smaller pipe works too.
  sweep();
}

void Relay::join(Socket client, Socket backend) {
  const std::shared_ptr<Pair> pair(new Pair{{loop_, std::move(client)}, {loop_, std::move(backend)}, clock_.now()});
  pairs_.insert(pair);
  spawn(loop_.get_executor(), "relay to backend", forward(pair, &pair->client, &pair->backend));
  spawn(loop_.get_executor(), "relay to client", forward(pair, &pair->backend, &pair->client));
}

// It waits before every step, so that a busy direction cannot starve the others.
asio::awaitable<void> Relay::forward(std::shared_ptr<Pair> pair, Side* from, Side* to) {
  for (IoState state = IoState::kDone; state != IoState::kFailed;) {
    asio::awaitable<base::Status> wait = to->unsent.empty() ? from->stream->readable() : to->stream->writable();
    const base::Status waited = co_await std::move(wait);
    if (!waited.ok()) {
      if (!from->stream->closed()) base::log::warn("failed to proxy a connection", {{"error", waited}});
      break;
    }
    pair->moved_at = clock_.now();
    if (!to->unsent.empty()) {
      state = to->send(to->unsent);
    } else {
      state = from->sends_bulk ? splice_some(*from, *to) : copy_some(*from, *to);
    }
    if (state != IoState::kEnd) continue;
    if (!half_closed_.insert(pair).second) break;
    to->stream->shutdown_write();
    if (half_closed_.size() > half_closed_pairs_max_) end(std::ranges::min(half_closed_, {}, &Pair::moved_at));
    co_return;
  }
  end(pair);
}

void Relay::end(const std::shared_ptr<Pair>& pair) {
  pair->close();
  pairs_.erase(pair);
  half_closed_.erase(pair);
}

IoState Relay::copy_some(Side& from, Side& to) {
  const IoResult read = from.stream->try_read(buffer_.data(), buffer_.size());
  from.sends_bulk = read.bytes == buffer_.size();
  return read.state == IoState::kDone ? to.send({buffer_.data(), read.bytes}) : read.state;
}

// Copying bulk data would cost more CPU than Go's gateway needs, which splices.
IoState Relay::splice_some(Side& from, Side& to) {
  const ssize_t taken = ::splice(from.fd, nullptr, pipe_in_.fd(), nullptr, kPipeBytes, SPLICE_F_NONBLOCK);
  // The last three are how a sandbox refuses the call.
  if (taken < 0 && errno != EAGAIN && errno != ENOSYS && errno != EPERM && errno != EINVAL) return IoState::kFailed;
  if (taken <= 0) return copy_some(from, to);
  const auto bytes = static_cast<size_t>(taken);
  bytes_spliced_ += bytes;
  from.sends_bulk = bytes >= kReadBytes / 4;
  const ssize_t sent = ::splice(pipe_out_.fd(), nullptr, to.fd, nullptr, bytes, SPLICE_F_NONBLOCK);
  if (sent == taken) return IoState::kDone;
  // The next pair needs an empty pipe. If the receiver has failed, the next send reports that.
  to.unsent.resize(bytes - static_cast<size_t>(std::max<ssize_t>(sent, 0)));
  VERIFY(::read(pipe_out_.fd(), to.unsent.data(), to.unsent.size()) == std::ssize(to.unsent));
  return IoState::kBlocked;
}

void Relay::close_quiet(base::Instant since) {
  std::erase_if(pairs_, [since](const auto& pair) { return pair->moved_at <= since && pair->close(); });
}

void Relay::sweep() {
  const base::Instant since = clock_.now() - kHalfClosedMax;
  std::erase_if(pairs_, [this, since](const auto& pair) {
    return pair->moved_at <= since && half_closed_.erase(pair) > 0 && pair->close();
  });
  sweeper_.expires_after(kSweepInterval);
  on_expiry(sweeper_, lifetime_, [this] { sweep(); });
}

}  // namespace net
