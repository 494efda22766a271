#include "base/debug/stacks_on_quit.h"

#include <execinfo.h>
#include <poll.h>
#include <unistd.h>

#include <algorithm>
#include <charconv>
#include <csignal>
#include <string_view>

#include "base/debug/thread_stacks.h"

namespace base {
namespace {

constexpr int kQuitCode = 2;
constexpr int kStackWaitMs = 1000;  // for all threads together

void print(std::string_view text) { (void)!::write(STDERR_FILENO, text.data(), text.size()); }

// Addresses inside this program are printed as offsets, because it exports no symbols.
void print_stack(const ThreadStack& stack) {
  char id[16];
  ThreadStack::NameBuffer name;
  print("\nthread ");
  print({id, std::to_chars(id, id + sizeof id, stack.thread.load()).ptr});
  print(" ");
  print(stack.name(name));
  print("\n");
  if (stack.depth == 0) return print("no answer: the thread blocks signals or is busy in the kernel\n");
  ::backtrace_symbols_fd(stack.frames, stack.depth, STDERR_FILENO);
}

extern "C" void print_all_stacks(int) {
  print("SIGQUIT: quit\n`addr2line -Cfie PROGRAM OFFSET` resolves an offset.\n");
  request_thread_stacks();
  const auto responded = [](const ThreadStack& stack) { return stack.depth != 0; };
  for (int ms = 0; ms < kStackWaitMs && !std::ranges::all_of(thread_stacks(), responded); ++ms) (void)::poll(nullptr, 0, 1);
  for (const ThreadStack& stack : thread_stacks()) print_stack(stack);
  _exit(kQuitCode);
}

}  // namespace

void print_stacks_on_quit() {
  prepare_thread_stacks();
  struct sigaction action{};
  action.sa_handler = print_all_stacks;
  (void)::sigaction(SIGQUIT, &action, nullptr);
}

}  // namespace base
