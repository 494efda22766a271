// The only way to start a coroutine (asio::detached would lose its exceptions), and the gate that counts them for shutdown.
#pragma once

#include <asio.hpp>

#include "base/status.h"
#include "net/wake.h"

namespace net {

// Runs `coroutine` on `executor`; called there, it runs up to its first wait before this returns. `name` must be a literal.
void spawn(const asio::any_io_executor& executor, const char* name, asio::awaitable<void> coroutine);

// Counts what must end before its owner may go: close(), tell everybody to stop, wait(). One thread.
class Gate {
 public:
  explicit Gate(asio::io_context& loop) : empty_(loop) {}
  Gate(const Gate&) = delete;
  Gate& operator=(const Gate&) = delete;

  // False once closed: do not start.
  bool enter() {
    if (closed_) return false;
    ++inside_;
    return true;
  }
  void leave() {
    if (--inside_ == 0 && closed_) empty_.notify();
  }
  void close() { closed_ = true; }
  bool closed() const { return closed_; }
  size_t inside() const { return inside_; }
  // REQUIRES: closed; one waiter.
  asio::awaitable<void> wait();
  // Spawns and counts; false (and the coroutine is destroyed unstarted) once closed.
  bool spawn(const asio::any_io_executor& executor, const char* name, asio::awaitable<void> coroutine);

 private:
  Wake empty_;
  size_t inside_ = 0;
  bool closed_ = false;
};

}  // namespace net
