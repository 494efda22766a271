#include "net/run_until.h"

#include "net/timeout.h"

namespace net {
namespace {
thread_local void (*g_idle_hook)() = nullptr;
}  // namespace

void set_idle_hook_for_test(void (*idle)()) { g_idle_hook = idle; }

bool run_until(asio::io_context& loop, const std::function<bool()>& is_done, base::Instant deadline) {
  if (is_done()) return true;
  const auto work = asio::make_work_guard(loop);  // another thread or a signal may end the wait
  bool expired = false;
  std::optional<Timeout> timeout;
  if (deadline != base::Instant::max()) timeout.emplace(loop, deadline, [&expired] { expired = true; });
  while (!expired) {
    if (loop.stopped()) loop.restart();
    if (g_idle_hook == nullptr) {
      loop.run_one();
    } else if (loop.poll_one() == 0) {
      g_idle_hook();
    }
    if (is_done()) return true;
  }
  return false;
}

bool run_until(asio::io_context& loop, const std::function<bool()>& is_done, base::Duration timeout) {
  const base::Instant now = base::RealClock().now();
  return run_until(loop, is_done, timeout < base::Instant::max() - now ? now + timeout : base::Instant::max());
}

}  // namespace net
