// Suspends a call's coroutine until a callback wakes it or a timeout passes. Shared with the callbacks, which may run after the
// coroutine has ended. Owner: core loop.
#pragma once

#include <asio.hpp>
#include <memory>
#include <optional>
#include <utility>

#include "api/proto_call.h"
#include "base/clock.h"
#include "net/timer_wait.h"

namespace api {

class Signal {
 public:
  explicit Signal(const asio::any_io_executor& executor) : timer_(executor) {}

  void notify() {
    notified_ = true;
    timer_.cancel();
  }
  // Returns after the next notify(), at once if one came since the last wait, or after `timeout`.
  asio::awaitable<void> wait(std::optional<base::Duration> timeout = std::nullopt) {
    if (!notified_) {
      if (timeout) {
        timer_.expires_after(*timeout);
      } else {
        timer_.expires_at(asio::steady_timer::time_point::max());
      }
      co_await net::await_expiry(timer_);
    }
    notified_ = false;
  }

 private:
  asio::steady_timer timer_;
  bool notified_ = false;
};

// Starts one of the barriers of `consensus`, and waits for its result.
inline asio::awaitable<base::Status> await_barrier(member::Consensus& consensus,
                                                   void (member::Consensus::*start)(member::Consensus::Done)) {
  const auto signal = std::make_shared<Signal>(co_await asio::this_coro::executor);
  const auto result = std::make_shared<std::optional<base::Status>>();
  (consensus.*start)([signal, result](const base::Status& status) {
    *result = status;
    signal->notify();
  });
  while (!*result) co_await signal->wait();
  co_return **result;
}

// A proposal on behalf of the caller of `stream`. It is proposed on construction and awaited when its outcome is needed.
class Proposal {
 public:
  Proposal(member::Consensus& consensus, const member::Caller& caller, wire::Op op, std::string_view body,
           std::shared_ptr<const rpc::ServerStream> stream, asio::any_io_executor executor)
      : state_(std::make_shared<State>(std::move(executor))) {
    propose_for(consensus, caller, op, body, std::make_unique<Waiter>(state_, std::move(stream)));
  }

  asio::awaitable<member::Outcome> outcome() {
    const std::shared_ptr<State> state = state_;
    while (!state->outcome) co_await state->signal.wait();
    co_return std::move(*state->outcome);
  }

 private:
  struct State {
    explicit State(const asio::any_io_executor& executor) : signal(executor) {}
    Signal signal;
    std::optional<member::Outcome> outcome;
  };
  struct Waiter final : member::Waiter {
    Waiter(std::shared_ptr<State> s, std::shared_ptr<const rpc::ServerStream> of)
        : state(std::move(s)), stream(std::move(of)) {}
    bool abandoned() const override { return stream->closed(); }
    void done(member::Outcome outcome) override {
      state->outcome = std::move(outcome);
      state->signal.notify();
    }
    const std::shared_ptr<State> state;
    const std::shared_ptr<const rpc::ServerStream> stream;
  };
  std::shared_ptr<State> state_;
};

}  // namespace api
