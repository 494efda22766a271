#include "base/debug/stacks_on_quit.h"

#include <execinfo.h>
#include <poll.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <charconv>
#include <csignal>
#include <string_view>

#include "base/debug/executable_offset.h"
#include "base/debug/symbol_table.h"
#include "base/debug/thread_stacks.h"

namespace base {
namespace {

constexpr int kQuitCode = 2;
constexpr int kStackWaitMs = 1000;  // for all threads together

void print(std::string_view text) { (void)!::write(STDERR_FILENO, text.data(), text.size()); }

// Appends `prefix` and the address in hexadecimal, and returns the new end.
char* append_address(char* out, std::string_view prefix, uintptr_t address) {
  out = std::ranges::copy(prefix, out).out;
  return std::to_chars(out, out + 2 * sizeof address, address, 16).ptr;
}

std::string_view function_at(const SymbolTable& table, uintptr_t offset) {
  for (const Elf64_Sym& symbol : table.symbols()) {
    if (const std::string_view name = table.function_name(symbol, offset); !name.empty()) return name;
  }
  return "?";
}

// In the format of backtrace_symbols_fd(), which knows no offsets in a static program, followed by the function's name.
// Demangling would allocate.
void print_frame(const SymbolTable& table, void* frame) {
  const std::optional<uintptr_t> offset = executable_offset(frame);
  if (!offset) return ::backtrace_symbols_fd(&frame, 1, STDERR_FILENO);
  constexpr size_t kNameBytesMax = 1024, kAddressesBytesMax = 48;
  char line[2 * kNameBytesMax + kAddressesBytesMax];  // for one write, which a log line cannot split
  char* end = std::ranges::copy(std::string_view(program_invocation_name).substr(0, kNameBytesMax), line).out;
  end = append_address(end, "(+0x", *offset);
  end = append_address(end, ")[0x", reinterpret_cast<uintptr_t>(frame));
  end = std::ranges::copy(std::string_view("] "), end).out;
  // A return address lies behind its call, which may be the last instruction of the function.
  end = std::ranges::copy(function_at(table, *offset - 1).substr(0, kNameBytesMax), end).out;
  *end++ = '\n';
  print({line, end});
}

void print_stack(const SymbolTable& table, const ThreadStack& stack) {
  char id[16];
  ThreadStack::NameBuffer name;
  print("\nthread ");
  print({id, std::to_chars(id, id + sizeof id, stack.thread.load()).ptr});
  print(" ");
  print(stack.name(name));
  print("\n");
  if (stack.depth == 0) return print("no answer: the thread blocks signals or is busy in the kernel\n");
  for (int i = 0; i < stack.depth; ++i) print_frame(table, stack.frames[i]);
}

extern "C" void print_all_stacks(int) {
  print("SIGQUIT: quit\nPipe these lines through `c++filt` to demangle the function names.\n");
  request_thread_stacks();
  const auto responded = [](const ThreadStack& stack) { return stack.depth != 0; };
  for (int ms = 0; ms < kStackWaitMs && !std::ranges::all_of(thread_stacks(), responded); ++ms) (void)::poll(nullptr, 0, 1);
  const SymbolTable table;
  for (const ThreadStack& stack : thread_stacks()) print_stack(table, stack);
  _exit(kQuitCode);
}

}  // namespace

void print_stacks_on_quit() {
  prepare_thread_stacks();
  (void)executable_offset(nullptr);  // The first call takes a lock.
  struct sigaction action{};
  action.sa_handler = print_all_stacks;
  (void)::sigaction(SIGQUIT, &action, nullptr);
}

}  // namespace base
