#include "net/wake.h"

#include <memory>
#include <utility>

#include "base/verify.h"
#include "net/turn.h"

namespace net {

template <class Handler>
struct Wake::WaiterOf final : Waiter {
  explicit WaiterOf(Handler&& moved) : handler(std::move(moved)) {}
  void resume() override { std::move(handler)(); }
  Handler handler;
};

Wake::Wake(const asio::any_io_executor& executor) : Wake(loop_of(executor)) {}

template <class Token>
auto Wake::suspend(Token&& token) {
  return asio::async_initiate<Token, void()>(
      [this](auto handler) { waiter_ = std::make_unique<WaiterOf<decltype(handler)>>(std::move(handler)); }, token);
}

asio::awaitable<void> Wake::wait() {
  if (std::exchange(notified_, false)) co_return;
  VERIFY(waiter_ == nullptr);
  co_await suspend(asio::use_awaitable);
}

void Wake::notify() {
  if (waiter_ == nullptr) {
    notified_ = true;
    return;
  }
  post_before_sockets(loop_, [waiter = std::shared_ptr<Waiter>(std::move(waiter_))] { waiter->resume(); });
}

}  // namespace net
