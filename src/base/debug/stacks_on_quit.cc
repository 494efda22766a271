#include "base/debug/stacks_on_quit.h"

#include <dirent.h>
#include <execinfo.h>
#include <fcntl.h>
#include <poll.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <charconv>
#include <csignal>
#include <string_view>

namespace base {
namespace {

constexpr int kQuitCode = 2;
constexpr int kFramesMax = 64;
constexpr int kPatienceMs = 100;  // how long a thread may take to print its stack

int told[2] = {-1, -1};  // a pipe; each thread writes a byte when it has printed its stack

pid_t self() { return static_cast<pid_t>(syscall(SYS_gettid)); }

void say(std::string_view text) { (void)!write(STDERR_FILENO, text.data(), text.size()); }

// Addresses inside this program are printed as offsets, because it exports no symbols.
void say_own_stack() {
  void* frames[kFramesMax];
  backtrace_symbols_fd(frames, backtrace(frames, kFramesMax), STDERR_FILENO);
}

extern "C" void tell_own_stack(int) {
  const int saved = errno;
  say_own_stack();
  (void)!write(told[1], "", 1);
  errno = saved;
}

// `folder`: /proc/self/task.
void say_name(int folder, std::string_view thread) {
  constexpr std::string_view kComm = "/comm";
  char path[32] = {}, name[32];  // A thread id has at most ten digits.
  std::copy(kComm.begin(), kComm.end(), std::copy(thread.begin(), thread.end(), path));
  const int file = openat(folder, path, O_RDONLY | O_CLOEXEC);
  const ssize_t size = file < 0 ? 0 : read(file, name, sizeof name);
  if (file >= 0) close(file);
  say("\nthread ");
  say(thread);
  say(" ");
  say(size > 0 ? std::string_view(name, static_cast<size_t>(size)) : "\n");
}

void say_stack_of(int folder, std::string_view thread, int tell_signal) {
  pid_t id = 0;
  if (std::from_chars(thread.data(), thread.data() + thread.size(), id).ec != std::errc()) return;  // . and ..
  say_name(folder, thread);
  if (id == self()) return say_own_stack();
  (void)syscall(SYS_tgkill, getpid(), id, tell_signal);
  pollfd answer{told[0], POLLIN, 0};
  char byte = 0;
  if (poll(&answer, 1, kPatienceMs) == 1) return (void)!read(told[0], &byte, 1);
  say("no answer: it takes no signals, or the kernel is busy for it\n");
}

extern "C" void tell_all_stacks(int) {
  say("SIGQUIT: quit\n`addr2line -Cfie PROGRAM OFFSET` names a place.\n");
  (void)!pipe2(told, O_CLOEXEC);
  const int tell_signal = SIGRTMIN + 7;
  struct sigaction action{};
  action.sa_handler = tell_own_stack;
  (void)sigaction(tell_signal, &action, nullptr);
  const int folder = open("/proc/self/task", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  alignas(dirent64) char entries[4096];
  for (;;) {
    const long size = folder < 0 ? 0 : syscall(SYS_getdents64, folder, entries, sizeof entries);
    if (size <= 0) break;
    for (long at = 0; at < size;) {
      const auto* entry = reinterpret_cast<const dirent64*>(entries + at);
      say_stack_of(folder, entry->d_name, tell_signal);
      at += entry->d_reclen;
    }
  }
  _exit(kQuitCode);
}

}  // namespace

void tell_stacks_on_quit() {
  void* frame = nullptr;
  (void)backtrace(&frame, 1);  // The first call loads libgcc, which a signal handler must not do.
  struct sigaction action{};
  action.sa_handler = tell_all_stacks;
  (void)sigaction(SIGQUIT, &action, nullptr);
}

}  // namespace base
