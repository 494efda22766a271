#include "sim/programs/virtual_time.h"

#include <sys/syscall.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <ctime>
#include <utility>

#include "base/fiber.h"
#include "net/run_until.h"

namespace sim {
namespace {
thread_local const base::Clock* g_virtual_clock = nullptr;
}  // namespace

VirtualTime::VirtualTime(const base::Clock& clock) : outer_(std::exchange(g_virtual_clock, &clock)) {
  net::set_idle_hook_for_test(&base::Fiber::pause);
}

VirtualTime::~VirtualTime() {
  g_virtual_clock = outer_;
  if (outer_ == nullptr) net::set_idle_hook_for_test(nullptr);
}

}  // namespace sim

std::chrono::steady_clock::time_point std::chrono::steady_clock::now() noexcept {
  if (sim::g_virtual_clock != nullptr) return sim::g_virtual_clock->now();
  timespec real{};
  ::clock_gettime(CLOCK_MONOTONIC, &real);
  return time_point(std::chrono::seconds(real.tv_sec) + std::chrono::nanoseconds(real.tv_nsec));
}

extern "C" int timerfd_create(int clock, int flags) noexcept {
  if (sim::g_virtual_clock == nullptr) return static_cast<int>(::syscall(SYS_timerfd_create, clock, flags));
  errno = ENOSYS;
  return -1;
}
