#include "net/socket_events.h"

#include <poll.h>
#include <sys/epoll.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <span>
#include <utility>

#include "net/sys.h"
#include "net/turn.h"

namespace net {
namespace {

constexpr int kEventsPerCall = 128;
constexpr size_t kReadySocketsWhenBusy = 3;  // Two are common under light load: the responses of two followers.
constexpr base::Duration kEventsAgeMax = std::chrono::milliseconds(1);
constexpr uint32_t kFailedEvents = EPOLLHUP | EPOLLERR, kClosedEvents = EPOLLRDHUP | kFailedEvents;

base::Status epoll_error(int code) { return {base::Code::kUnavailable, "epoll: " + errno_text(code)}; }

}  // namespace

asio::execution_context::id SocketEvents::id;

SocketEvents::SocketEvents(asio::io_context& loop) : asio::execution_context::service(loop), loop_(loop), epoll_(loop) {
  const int fd = ::epoll_create1(EPOLL_CLOEXEC);
  if (fd >= 0) epoll_->assign(fd);  // Otherwise each wait fails.
}

// Like Asio's own services, this destroys the coroutines that still wait. Their sockets may go with them.
void SocketEvents::shutdown() {
  epoll_.reset();
  for (const auto& [fd, unused] : decltype(sockets_)(sockets_)) {
    for (Wake Socket::* const wake : {&Socket::readable, &Socket::writable}) {
      if (const auto found = sockets_.find(fd); found != sockets_.end()) (found->second->*wake).abandon();
    }
  }
  sockets_.clear();
}

base::Status SocketEvents::watch(Socket& socket, bool wants_output) {
  epoll_event event{EPOLLIN | EPOLLRDHUP | EPOLLET | (wants_output ? uint32_t{EPOLLOUT} : 0), {.fd = socket.fd}};
  const int operation = socket.is_added ? EPOLL_CTL_MOD : EPOLL_CTL_ADD;
  if (::epoll_ctl(epoll_->native_handle(), operation, socket.fd, &event) != 0) return epoll_error(errno);
  if (!std::exchange(socket.is_added, true)) sockets_[socket.fd] = &socket;
  return {};
}

base::Status SocketEvents::prepare_wait(Socket& socket, const Wake& wake) {
  const bool is_output = &wake == &socket.writable;
  if (is_output || !socket.is_added || !socket.is_drained || socket.has_peer_closed) {
    if (base::Status watched = watch(socket, is_output || socket.writable.waiting()); !watched.ok()) return watched;
  }
  ++waiters_;
  update_wait();
  return {};
}

void SocketEvents::remove(Socket& socket) {
  if (!std::exchange(socket.is_added, false)) return;
  sockets_.erase(socket.fd);
  if (!epoll_) return;
  (void)::epoll_ctl(epoll_->native_handle(), EPOLL_CTL_DEL, socket.fd, nullptr);  // A child process may still have it open.
  for (Wake* const wake : {&socket.readable, &socket.writable}) {
    if (wake->waiting()) --waiters_;
    wake->notify();
  }
  update_wait();
}

bool SocketEvents::has_peer_closed(const Socket& socket) {
  if (!socket.is_added) {
    pollfd state{socket.fd, POLLRDHUP, 0};
    return ::poll(&state, 1, 0) > 0;
  }
  if (base::RealClock().now() - collected_at_ > kEventsAgeMax) any_readable();
  return socket.has_peer_closed;
}

bool SocketEvents::any_readable() {
  const size_t before = ready_.size();
  collect();
  if (ready_.size() > before) post_input(loop_, lifetime_.guard([this] { resume_ready(); }));
  return has_prompt_input_;
}

void SocketEvents::collect() {
  if (sockets_.empty()) return;
  collected_at_ = base::RealClock().now();
  std::array<epoll_event, kEventsPerCall> events;
  // Each socket is reported once before any is reported again.
  for (size_t seen = 0; seen < sockets_.size(); seen += kEventsPerCall) {
    const int count = std::max(0, ::epoll_pwait(epoll_->native_handle(), events.data(), kEventsPerCall, 0, nullptr));
    for (const epoll_event& event : std::span(events).first(count)) {
      Socket& socket = *sockets_.at(int{event.data.fd});
      const bool has_input = (event.events & (EPOLLIN | kClosedEvents)) != 0;
      const bool has_room = (event.events & (EPOLLOUT | kFailedEvents)) != 0;
      if ((event.events & kClosedEvents) != 0) socket.has_peer_closed = true;
      if (has_input) socket.is_drained = false;
      if (has_room && socket.writable.waiting()) ready_.push_back({socket.fd, &Socket::writable});
      if (has_input && socket.readable.waiting()) {
        ready_.push_back({socket.fd, &Socket::readable});
        has_prompt_input_ |= !socket.is_patient;
      }
    }
    if (count < kEventsPerCall) break;
  }
}

// Sockets that become ready meanwhile have their own call, after the loop's other work.
void SocketEvents::resume_ready() {
  has_prompt_input_ = false;
  for (size_t left = ready_.size(); left > 0 && !ready_.empty(); --left) {
    const auto [fd, wake] = ready_.front();
    ready_.pop_front();
    const auto found = sockets_.find(fd);
    if (found == sockets_.end() || !(found->second->*wake).waiting()) continue;
    --waiters_;
    (found->second->*wake).resume_now();
  }
  update_wait();
}

void SocketEvents::update_wait() {
  if (is_waiting_ == (waiters_ > 0)) return;
  is_waiting_ = waiters_ > 0;
  if (!is_waiting_) return epoll_->cancel();
  epoll_->async_wait(asio::posix::descriptor_base::wait_read, lifetime_.guard([this, wait = ++waits_](const asio::error_code&) {
    if (wait != waits_ || !std::exchange(is_waiting_, false)) return;  // It was cancelled.
    collect();
    update_wait();
    run_turn(loop_, [this] { resume_ready(); }, /*is_busy=*/ready_.size() >= kReadySocketsWhenBusy);
  }));
}

}  // namespace net
