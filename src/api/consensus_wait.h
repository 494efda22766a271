// Lets the coroutine of a call wait for a barrier or a proposal. Their callbacks share its state, because they may run after it
// has ended. Owner: core loop.
#pragma once

#include <asio.hpp>
#include <memory>
#include <optional>
#include <utility>

#include "api/proto_call.h"
#include "net/wake.h"

namespace api {

// Starts one of the barriers of `consensus`, and waits for its result.
inline asio::awaitable<base::Status> await_barrier(member::Consensus& consensus,
                                                   void (member::Consensus::*start)(member::Consensus::Done)) {
  const auto wake = std::make_shared<net::Wake>(co_await asio::this_coro::executor);
  const auto result = std::make_shared<std::optional<base::Status>>();
  (consensus.*start)([wake, result](const base::Status& status) {
    *result = status;
    wake->notify();
  });
  while (!*result) co_await wake->wait();
  co_return **result;
}

// Consensus::after_promise() for a coroutine, which may resume some entries later.
inline asio::awaitable<void> await_promise(member::Consensus& consensus) {
  if (!consensus.has_open_promise()) co_return;
  const auto wake = std::make_shared<net::Wake>(co_await asio::this_coro::executor);
  consensus.after_promise([wake] { wake->notify(); });
  co_await wake->wait();
}

// A proposal on behalf of the caller of `stream`. It is proposed on construction and awaited when its outcome is needed.
class Proposal {
 public:
  Proposal(member::Consensus& consensus, const member::Caller& caller, wire::Op op, std::string_view body,
           std::shared_ptr<const rpc::ServerStream> stream, const asio::any_io_executor& executor)
      : state_(std::make_shared<State>(executor)) {
    propose_for(consensus, caller, op, body, std::make_unique<Waiter>(state_, std::move(stream)));
  }

  asio::awaitable<member::Outcome> outcome() {
    const std::shared_ptr<State> state = state_;
    while (!state->outcome) co_await state->wake.wait();
    co_return std::move(*state->outcome);
  }

 private:
  struct State {
    explicit State(const asio::any_io_executor& executor) : wake(executor) {}
    net::Wake wake;
    std::optional<member::Outcome> outcome;
  };
  struct Waiter final : member::Waiter {
    Waiter(std::shared_ptr<State> s, std::shared_ptr<const rpc::ServerStream> of)
        : state(std::move(s)), stream(std::move(of)) {}
    bool abandoned() const override { return stream->closed(); }
    void done(member::Outcome outcome) override {
      state->outcome = std::move(outcome);
      state->wake.notify();
    }
    const std::shared_ptr<State> state;
    const std::shared_ptr<const rpc::ServerStream> stream;
  };
  std::shared_ptr<State> state_;
};

}  // namespace api
