#include "net/tls/handshake_pacer.h"

#include <utility>

#include "net/turn.h"

namespace net {

asio::execution_context::id HandshakePacer::id;

HandshakePacer::HandshakePacer(asio::execution_context& loop)
    : asio::execution_context::service(loop), loop_(static_cast<asio::io_context&>(loop)) {}

asio::awaitable<void> HandshakePacer::wait_for_turn(bool has_begun) {
  Wake turn(loop_);
  (has_begun ? later_steps_ : first_steps_).push_back(&turn);
  schedule_turn();
  co_await turn.wait();
}

asio::awaitable<void> HandshakePacer::wait_to_start() {
  co_await wait_for_turn(/*has_begun=*/false);
  backlog_.fetch_sub(1, std::memory_order_relaxed);
}

void HandshakePacer::schedule_turn() {
  if (first_steps_.empty() && later_steps_.empty()) return;
  if (!std::exchange(is_scheduled_, true)) post_behind_sockets(loop_, [this] { run_turn(); });
}

void HandshakePacer::run_turn() {
  is_scheduled_ = false;
  for (std::deque<Wake*>* steps : {&later_steps_, &first_steps_}) {
    for (size_t i = 0; i < kStepsPerTurn && !steps->empty(); ++i) {
      steps->front()->notify();
      steps->pop_front();
    }
  }
  schedule_turn();
}

}  // namespace net
