// Runs an event loop on the calling thread, for the commands and load generators that wait for a result.
#pragma once

#include <asio/io_context.hpp>

namespace net {

// Runs handlers until `is_done()`. REQUIRES: the loop is not running, and has pending work until then.
template <typename Condition>
void run_until(asio::io_context& loop, const Condition& is_done) {
  while (!is_done()) {
    if (loop.stopped()) loop.restart();
    loop.run_one();
  }
}

}  // namespace net
