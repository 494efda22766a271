// Posts work behind the sockets that are ready. Asio runs a posted handler before the socket events that its next poll finds,
// so a small request would wait for all posted work. Posting twice lets those events go first.
//
//   posted as usual    turn 1: work posted    turn 2: WORK  r r      r: a request that arrived during turn 1
//   sockets first      turn 1: work posted    turn 2: r r            turn 3: WORK
#pragma once

#include <asio.hpp>
#include <utility>

#include "net/turn_meter.h"

namespace net {

// Callable from any thread. Work posted this way runs in order.
template <class Work>
void post_behind_sockets(asio::io_context& loop, Work work) {
  asio::post(loop, [&loop, work = std::move(work)]() mutable {
    asio::post(loop, [work = std::move(work)]() mutable {
      note_work();
      work();
    });
  });
}

}  // namespace net
