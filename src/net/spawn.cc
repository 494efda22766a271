#include "net/spawn.h"

#include <exception>
#include <string>
#include <utility>

#include "base/fatal_handler.h"
#include "base/verify.h"

namespace net {
namespace {

[[noreturn]] void coroutine_failed(const char* name, std::exception_ptr error) {
  std::string why = "uncaught exception in coroutine ";
  why += name;
  try {
    std::rethrow_exception(error);
  } catch (const std::exception& e) {
    why += ": ";
    why += e.what();
  } catch (const base::TaskAborted&) {
    why = "aborted coroutine ";
    why += name;
  } catch (...) {
    why += ": of unknown type";
  }
  base::fatal(why);
}

void spawn_in(Gate* gate, const asio::any_io_executor& executor, const char* name, asio::awaitable<void> coroutine) {
  asio::co_spawn(executor, std::move(coroutine), [gate, name](std::exception_ptr error) {
    if (error) coroutine_failed(name, error);
    if (gate != nullptr) gate->leave();
  });
}

}  // namespace

void spawn(const asio::any_io_executor& executor, const char* name, asio::awaitable<void> coroutine) {
  spawn_in(nullptr, executor, name, std::move(coroutine));
}

bool Gate::spawn(const asio::any_io_executor& executor, const char* name, asio::awaitable<void> coroutine) {
  if (!enter()) return false;
  spawn_in(this, executor, name, std::move(coroutine));
  return true;
}

asio::awaitable<void> Gate::wait() {
  while (inside_ > 0) co_await empty_.wait();
}

}  // namespace net
