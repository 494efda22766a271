// Waits for an Asio timer. Each direct call of async_wait makes the compiler instantiate Asio's templates again, while these
// functions are compiled once. Owner: the timer's loop.
#pragma once

#include <asio.hpp>
#include <functional>

#include "net/lifetime.h"

namespace net {

// Returns true when the timer has expired, and false when it was cancelled, set again or destroyed.
asio::awaitable<bool> await_expiry(asio::steady_timer& timer);

// Calls `handler` when the timer has expired. The handler is dropped if the timer is cancelled, set again or destroyed before
// that, or if `owner` no longer exists.
void on_expiry(asio::steady_timer& timer, const Lifetime& owner, std::function<void()> handler);

}  // namespace net
