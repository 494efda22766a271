// Lets a coroutine wait for work on a worker thread, or for long work in turns of the loop. A worker's closure must own its
// data, because the coroutine may be destroyed before the closure runs.
#pragma once

#include <asio.hpp>
#include <functional>
#include <memory>
#include <utility>

#include "base/loop.h"
#include "member/turns.h"

namespace member {

template <class Token>
auto submit_and_wait(base::Worker& worker, std::function<void()> work, Token&& token) {
  return asio::async_initiate<Token, void()>(
      [&worker](auto handler, std::function<void()> job) {
        auto shared = std::make_shared<decltype(handler)>(std::move(handler));
        worker.submit(std::move(job), [shared] { std::move (*shared)(); });
      },
      token, std::move(work));
}

inline asio::awaitable<void> await_worker(base::Worker& worker, std::function<void()> work) {
  co_await submit_and_wait(worker, std::move(work), asio::use_awaitable);
}

// `work` runs on a fiber for as long as it is `wanted`, see Turns::add_long(); the coroutine waits for its end in any case.
template <class Token>
auto work_in_turns_and_wait(Turns& turns, ClientKey client, std::function<void()> work, std::function<bool()> wanted,
                            Token&& token) {
  return asio::async_initiate<Token, void()>(
      [&turns, client](auto handler, std::function<void()> job, std::function<bool()> is_wanted) {
        auto shared = std::make_shared<decltype(handler)>(std::move(handler));
        turns.add_long(std::move(job), std::move(is_wanted), [shared] { std::move (*shared)(); }, client);
      },
      token, std::move(work), std::move(wanted));
}

inline asio::awaitable<void> await_turns(Turns& turns, std::function<void()> work, std::function<bool()> wanted,
                                         ClientKey client = kNoClient) {
  co_await work_in_turns_and_wait(turns, client, std::move(work), std::move(wanted), asio::use_awaitable);
}

}  // namespace member
