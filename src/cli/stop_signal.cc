#include "cli/stop_signal.h"

#include <unistd.h>

#include <csignal>
#include <cstdio>

#include "base/log.h"
#include "cli/notify.h"
#include "net/spawn.h"
#include "net/sys.h"

namespace cli {

asio::awaitable<int> wait_for_stop_signal() {
  asio::signal_set signals(co_await asio::this_coro::executor, SIGINT, SIGTERM);
  const auto [error, signal] = co_await signals.async_wait(net::kAwait);
  signals.clear();
  base::log::info("received signal; shutting down",
                  {{"signal", signal == SIGINT ? "interrupt" : "terminated"}, base::log::shown()});
  (void)notify_service_manager("STOPPING=1");
  co_return signal;
}

void terminate_by_signal(int signal) {
  if (signal == 0 || ::getpid() == 1) return;
  std::signal(signal, SIG_DFL);
  std::raise(signal);
}

void end_process(int signal, int exit_code) {
  base::log::flush();
  (void)std::fflush(nullptr);
  terminate_by_signal(signal);
  ::_exit(exit_code);
}

}  // namespace cli
