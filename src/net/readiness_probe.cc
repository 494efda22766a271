#include "net/readiness_probe.h"

#include <sys/epoll.h>
#include <unistd.h>

namespace net {

asio::execution_context::id Glance::id;

Glance::Glance(asio::execution_context& loop) : asio::execution_context::service(loop), set_(::epoll_create1(EPOLL_CLOEXEC)) {}

Glance::~Glance() {
  if (set_ >= 0) ::close(set_);
}

// What fails is not seen, and waits for the end of the turn.
void Glance::add(int fd) {
  epoll_event event{};
  event.events = EPOLLIN | EPOLLET;  // Once for what comes: somebody may not want to read it yet.
  (void)::epoll_ctl(set_, EPOLL_CTL_ADD, fd, &event);
}

void Glance::remove(int fd) { (void)::epoll_ctl(set_, EPOLL_CTL_DEL, fd, nullptr); }

bool Glance::sees_somebody() {
  epoll_event event{};
  return ::epoll_pwait(set_, &event, 1, 0, nullptr) > 0;
}

}  // namespace net
