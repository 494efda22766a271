// Collects the stacks of all threads: each thread gets a signal and records its own. Nothing here takes a lock or allocates, so
// it also works in a signal handler and in a hung process. One collection at a time.
#pragma once

#include <sys/types.h>

#include <array>
#include <atomic>
#include <span>
#include <string_view>

namespace base {

struct ThreadStack {
  static constexpr int kFramesMax = 64;
  using NameBuffer = std::array<char, 32>;

  // The thread's name, stored in `buffer`; empty if the thread has exited.
  std::string_view name(NameBuffer& buffer) const;

  std::atomic<pid_t> thread{0};
  std::atomic<void*> frames[kFramesMax] = {};  // SIGQUIT can start a collection while a profile page reads the previous one
  std::atomic<int> depth{0};                   // 0 until the thread has responded; written after `frames`
};

// A thread must not block this signal.
int stack_signal();

// Installs the handler. Call it outside of signal handlers, before request_thread_stacks(); further calls change nothing.
void prepare_thread_stacks();

// Signals every thread, up to 512, and returns without waiting. A thread that blocks signals or is busy in the kernel responds
// late or never. The stacks stay valid until the next request.
void request_thread_stacks();
std::span<const ThreadStack> thread_stacks();

}  // namespace base
