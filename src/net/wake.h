// Lets one coroutine sleep until somebody on the same thread wakes it. A notify() without a sleeper is remembered once.
#pragma once

#include <asio.hpp>
#include <memory>
#include <utility>

namespace net {

class Wake {
 public:
  explicit Wake(asio::io_context& loop) : loop_(loop) {}
  // For a coroutine, which knows only its executor. REQUIRES: that is the executor of an io_context.
  explicit Wake(const asio::any_io_executor& executor);
  Wake(const Wake&) = delete;
  Wake& operator=(const Wake&) = delete;

  // Returns after the next notify(), or at once when one came since the last wait. One waiter at a time, woken
  // before this object dies.
  asio::awaitable<void> wait();
  // The waiter continues by a post to the loop, never inside this call.
  void notify();
  // The waiter continues inside this call, and may destroy this object. REQUIRES: waiting().
  void resume_now() { std::exchange(waiter_, nullptr)->resume(); }
  // Destroys the waiting coroutine, when its loop is destroyed.
  void abandon() { waiter_.reset(); }
  bool waiting() const { return waiter_ != nullptr; }

 private:
  struct Waiter {
    virtual ~Waiter() = default;
    virtual void resume() = 0;
  };
  template <class Handler>
  struct WaiterOf;
  template <class Token>
  auto suspend(Token&& token);

  asio::io_context& loop_;
  std::unique_ptr<Waiter> waiter_;
  bool notified_ = false;
};

}  // namespace net
