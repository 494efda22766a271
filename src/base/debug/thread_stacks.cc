#include "base/debug/thread_stacks.h"

#include <dirent.h>
#include <execinfo.h>
#include <fcntl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <charconv>
#include <csignal>

namespace base {
namespace {

constexpr size_t kStackThreadsMax = 512;
constexpr std::string_view kTaskFolder = "/proc/self/task/";

// Static, because a thread may take its signal long after the requester has stopped waiting.
ThreadStack stack_slots[kStackThreadsMax];
std::atomic<size_t> stack_slots_used{0};

extern "C" void record_own_stack(int) {
  const int saved = errno;
  const pid_t self = ::gettid();
  for (ThreadStack& slot : std::span(stack_slots, stack_slots_used.load())) {
    if (slot.thread != self || slot.depth != 0) continue;
    void* frames[ThreadStack::kFramesMax];
    const int depth = ::backtrace(frames, ThreadStack::kFramesMax);
    std::copy_n(frames, depth, slot.frames);
    slot.depth = depth;
  }
  errno = saved;
}

// Assigns a slot to each thread and returns their number. opendir() would allocate.
size_t list_threads() {
  const int folder = ::open(kTaskFolder.data(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (folder < 0) return 0;
  size_t count = 0;
  alignas(dirent64) char entries[4096];
  for (ssize_t size; (size = ::getdents64(folder, entries, sizeof entries)) > 0;) {
    for (ssize_t at = 0; at < size && count < kStackThreadsMax;) {
      const auto* entry = reinterpret_cast<const dirent64*>(entries + at);
      at += entry->d_reclen;
      const std::string_view name = entry->d_name;
      pid_t thread = 0;
      if (std::from_chars(name.begin(), name.end(), thread).ec != std::errc()) continue;  // . and ..
      stack_slots[count].thread = thread;
      stack_slots[count++].depth = 0;
    }
  }
  ::close(folder);
  return count;
}

}  // namespace

std::string_view ThreadStack::name(NameBuffer& buffer) const {
  char path[64] = {};
  char* const end = std::to_chars(std::ranges::copy(kTaskFolder, path).out, path + 40, thread.load()).ptr;
  std::ranges::copy(std::string_view("/comm"), end);
  const int file = ::open(path, O_RDONLY | O_CLOEXEC);
  if (file < 0) return {};
  const ssize_t size = ::read(file, buffer.data(), buffer.size());
  ::close(file);
  return {buffer.data(), size > 0 ? static_cast<size_t>(size) - 1 : 0};  // without the newline
}

int stack_signal() { return SIGRTMIN + 6; }

void prepare_thread_stacks() {
  void* frame = nullptr;
  (void)::backtrace(&frame, 1);  // The first call loads libgcc, which a signal handler must not do.
  struct sigaction action{};
  action.sa_handler = record_own_stack;
  action.sa_flags = SA_RESTART;
  (void)::sigaction(stack_signal(), &action, nullptr);
}

void request_thread_stacks() {
  stack_slots_used = list_threads();
  for (const ThreadStack& stack : thread_stacks()) (void)::tgkill(::getpid(), stack.thread, stack_signal());
  record_own_stack(0);  // In a signal handler, the caller may get its own signal only after it has returned.
}

std::span<const ThreadStack> thread_stacks() { return {stack_slots, stack_slots_used.load()}; }

}  // namespace base
