#include "base/verify.h"

#include <atomic>
#include <cstdio>
#include <cstdlib>

#include "base/debug/stop_hook.h"
#include "base/fatal_handler.h"
#include "base/log.h"

namespace base {
namespace {

std::atomic<FatalContext> g_context{nullptr};
std::atomic<StopHook> g_stop_hook{nullptr};
std::atomic<void (*)()> g_fatal_handler{nullptr};

[[noreturn]] void stop(const std::string& text, void (*handler)() = nullptr) {
  if (const StopHook hook = g_stop_hook.load(); hook != nullptr) hook(text);
  FatalContext context = g_context.load();
  const std::string around = context != nullptr ? context() : std::string();
  log::write(log::Level::kFatal, text, {{"context", around}});
  log::flush();
  if (handler != nullptr) handler();
  std::abort();
}

}  // namespace

void fatal(std::string_view why, std::source_location where) {
  stop(std::string(why) + " (" + where.file_name() + ":" + std::to_string(where.line()) + ")", g_fatal_handler.load());
}

void verify_failed(const char* condition, const char* file, int line) {
  stop(std::string("invariant broken: ") + condition + " (" + file + ":" + std::to_string(line) + ")");
}

void set_stop_hook_for_test(StopHook hook) { g_stop_hook.store(hook); }

void set_fatal_handler(void (*handler)()) { g_fatal_handler.store(handler); }

void set_fatal_context(FatalContext context) { g_context.store(context); }

}  // namespace base
