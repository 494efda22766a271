#include "base/os/signals.h"

#include <unistd.h>

#include <csignal>

namespace base {
namespace {

// For a SIGPIPE caused by a write, the kernel reports the writing process as the sender.
void on_stray_signal(int number, siginfo_t* info, void*) {
  if (number != SIGPIPE || info->si_pid != getpid()) return;
  std::signal(SIGPIPE, SIG_DFL);
  (void)raise(SIGPIPE);
}

void catch_if_default(int number) {
  struct sigaction action{};
  if (sigaction(number, nullptr, &action) != 0 || action.sa_handler != SIG_DFL) return;
  action = {};
  action.sa_sigaction = on_stray_signal;
  action.sa_flags = SA_SIGINFO | SA_RESTART;
  (void)sigaction(number, &action, nullptr);
}

}  // namespace

void survive_stray_signals() {
  for (const int number : {SIGUSR1, SIGUSR2, SIGPIPE, SIGALRM, SIGXCPU, SIGXFSZ, SIGVTALRM, SIGPROF, SIGPOLL, SIGPWR}) {
    catch_if_default(number);
  }
  for (int number = SIGRTMIN; number <= SIGRTMAX; ++number) catch_if_default(number);
}

}  // namespace base
