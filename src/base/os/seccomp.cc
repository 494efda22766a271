#include "base/os/seccomp.h"

#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <atomic>
#include <cerrno>
#include <fstream>
#include <string>

namespace base {
namespace {

constexpr size_t kSystemCallsMax = 1024;

bool may_have_seccomp_filter() {
  std::ifstream status("/proc/self/status");
  for (std::string line; std::getline(status, line);) {
    if (line.starts_with("Seccomp:")) return !line.ends_with('0');
  }
  return !status.is_open();
}

bool child_survives_call(long number) {
  // Unlike fork(), this runs no fork handlers and sends no SIGCHLD, so a program that embeds a member is not disturbed.
  const auto child = static_cast<pid_t>(::syscall(SYS_clone, 0L, 0L, 0L, 0L, 0L));
  if (child < 0) return false;
  if (child == 0) {
    (void)::syscall(SYS_prctl, long{PR_SET_DUMPABLE}, 0L, 0L, 0L, 0L);  // SIGSYS would dump core.
    (void)::syscall(number, -1L, -1L, -1L, -1L, -1L, -1L);
    (void)::syscall(SYS_exit_group, 0L);
  }
  int status = 0;
  while (::waitpid(child, &status, __WALL) < 0) {
    if (errno != EINTR) return false;
  }
  return WIFEXITED(status);
}

}  // namespace

bool is_safe_system_call(long number) {
  enum class Safety { kUnknown, kSafe, kFatal };
  static std::array<std::atomic<Safety>, kSystemCallsMax> known;
  // Threads that race here find the same answer.
  std::atomic<Safety>& safety = known.at(static_cast<size_t>(number));
  if (safety == Safety::kUnknown) {
    safety = !may_have_seccomp_filter() || child_survives_call(number) ? Safety::kSafe : Safety::kFatal;
  }
  return safety == Safety::kSafe;
}

}  // namespace base
