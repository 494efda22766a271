#include "net/readiness_probe.h"

#include <sys/epoll.h>
#include <unistd.h>

namespace net {

asio::execution_context::id ReadinessProbe::id;

ReadinessProbe::ReadinessProbe(asio::execution_context& loop)
    : asio::execution_context::service(loop), epoll_fd_(::epoll_create1(EPOLL_CLOEXEC)) {}

ReadinessProbe::~ReadinessProbe() {
  if (epoll_fd_ >= 0) ::close(epoll_fd_);
}

// If this fails, the socket is not probed and waits for the end of the turn.
void ReadinessProbe::add(int fd) {
  epoll_event event{};
  event.events = EPOLLIN | EPOLLET;  // Edge-triggered, because the owner may not want to read the data yet.
  (void)::epoll_ctl(epoll_fd_, EPOLL_CTL_ADD, fd, &event);
}

void ReadinessProbe::remove(int fd) { (void)::epoll_ctl(epoll_fd_, EPOLL_CTL_DEL, fd, nullptr); }

bool ReadinessProbe::any_readable() {
  epoll_event event{};
  return ::epoll_pwait(epoll_fd_, &event, 1, 0, nullptr) > 0;
}

}  // namespace net
