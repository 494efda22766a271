// Spreads the TLS handshakes that a loop accepts over its turns. A step of a handshake takes up to milliseconds, so thousands
// that are ready at once would hold up the established connections for seconds. Owner: the loop's thread.
#pragma once

#include <asio.hpp>
#include <atomic>
#include <cstddef>
#include <deque>

#include "net/wake.h"

namespace net {

// One for each io_context: asio::use_service<HandshakePacer>(loop).
class HandshakePacer final : public asio::execution_context::service {
 public:
  using key_type = HandshakePacer;
  static asio::execution_context::id id;
  // So many first steps, and as many later ones, run between two polls of the sockets.
  static constexpr size_t kStepsPerTurn = 8;
  static constexpr size_t kBacklogMax = 64;

  explicit HandshakePacer(asio::execution_context& loop);

  // Returns when the next step may run. Handshakes that have begun do not wait behind new ones, so they end in time.
  asio::awaitable<void> wait_for_turn(bool has_begun);

  // Call for each accepted connection, before it is handed to the loop. Any thread.
  void note_accepted() { backlog_.fetch_add(1, std::memory_order_relaxed); }
  // That connection then waits here for the handshakes before it.
  asio::awaitable<void> wait_to_start();
  // Whether further connections should wait in the kernel, where no handshake timeout runs. Any thread.
  bool is_backlogged() const { return backlog_.load(std::memory_order_relaxed) >= kBacklogMax; }

 private:
  void shutdown() override {}
  void schedule_turn();
  void run_turn();

  asio::io_context& loop_;
  std::deque<Wake*> first_steps_, later_steps_;
  std::atomic<size_t> backlog_{0};  // accepted connections that have not started
  bool is_scheduled_ = false;
};

}  // namespace net
