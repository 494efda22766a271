#include "base/os/seccomp.h"

#include <fcntl.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstdint>
#include <fstream>
#include <string>

namespace base {
namespace {

struct Trial {
  long child = -1;
  bool has_survived = false;
};

// Unlike fork(), this runs no fork handlers and sends no SIGCHLD, so a program that embeds a member is not disturbed. It tries
// the two calls in the order in which the C library does for a thread.
long start_child() {
  constexpr long kClone3 = 435;          // on every architecture
  std::array<uint64_t, 8> no_options{};  // struct clone_args
  const long child = ::syscall(kClone3, no_options.data(), sizeof no_options);
  return child >= 0 ? child : ::syscall(SYS_clone, 0L, 0L, 0L, 0L, 0L);
}

// The child reports through a pipe, because the filter may forbid wait4.
Trial try_in_child(long number) {
  std::array<int, 2> ends{};
  if (::pipe2(ends.data(), O_CLOEXEC) != 0) return {};
  const long child = start_child();
  char byte = 0;
  if (child == 0) {
    (void)::syscall(SYS_prctl, long{PR_SET_DUMPABLE}, 0L, 0L, 0L, 0L);  // SIGSYS would dump core.
    (void)::syscall(number, -1L, -1L, -1L, -1L, -1L, -1L);
    (void)::syscall(SYS_write, long{ends[1]}, &byte, 1L);
    (void)::syscall(SYS_exit_group, 0L);
  }
  ::close(ends[1]);
  ssize_t got = ::read(ends[0], &byte, 1);
  while (got < 0 && errno == EINTR) got = ::read(ends[0], &byte, 1);
  ::close(ends[0]);
  return {child, got == 1};
}

}  // namespace

bool may_have_seccomp_filter() {
  static const bool kMayHave = [] {
    std::ifstream status("/proc/self/status");
    for (std::string line; std::getline(status, line);) {
      if (line.starts_with("Seccomp:")) return !line.ends_with('0');
    }
    return !status.is_open();
  }();
  return kMayHave;
}

bool survives_system_call(long number) {
  const Trial call = try_in_child(number), wait = try_in_child(SYS_wait4);
  for (const long child : {call.child, wait.child}) {
    if (wait.has_survived && child > 0) (void)::waitpid(static_cast<pid_t>(child), nullptr, __WALL);
  }
  return call.has_survived;
}

}  // namespace base
