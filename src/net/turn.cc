#include "net/turn.h"

#include <absl/cleanup/cleanup.h>

#include <atomic>
#include <deque>
#include <utility>

#include "net/turn_meter.h"

namespace net {
namespace {

// The work that is posted to one loop.
class PostedWork final : public asio::execution_context::service {
 public:
  static inline asio::execution_context::id id;  // With a key_type instead, each lookup would compare the names of types.

  struct Task {
    std::function<void()> run;
    bool is_behind_sockets;
  };

  explicit PostedWork(asio::io_context& loop) : asio::execution_context::service(loop), loop_(loop) {}

  static void post(asio::io_context& loop, Task task);
  void post_input(std::function<void()> handler);
  void run_turn(absl::FunctionRef<void()> handler, bool is_busy, const base::Clock& clock);

 private:
  void shutdown() override {}
  void post_to_asio(Task task);

  static inline thread_local PostedWork* t_in_turn = nullptr;

  asio::io_context& loop_;
  std::deque<Task> follow_ups_;  // empty outside run_turn()
  std::atomic<size_t> tasks_in_asio_{0};
};

void PostedWork::post(asio::io_context& loop, Task task) {
  if (t_in_turn != nullptr && &t_in_turn->loop_ == &loop) return t_in_turn->follow_ups_.push_back(std::move(task));
  asio::use_service<PostedWork>(loop).post_to_asio(std::move(task));
}

// Asio runs a posted handler before the socket events that its next poll finds. Posting twice lets those events go first.
void PostedWork::post_to_asio(Task task) {
  ++tasks_in_asio_;
  auto handler = [this, run = std::move(task.run)] {
    --tasks_in_asio_;
    if (begin_measured_turn()) end_measured_turn_at_next_poll();
    run();
  };
  if (!task.is_behind_sockets) return asio::post(loop_, std::move(handler));
  asio::post(loop_, [this, second = std::move(handler)]() mutable { asio::post(loop_, std::move(second)); });
}

void PostedWork::post_input(std::function<void()> handler) {
  ++tasks_in_asio_;
  asio::post(loop_, [this, input = std::move(handler)] {
    --tasks_in_asio_;
    run_turn(input, /*is_busy=*/false, base::RealClock());
  });
}

void PostedWork::run_turn(absl::FunctionRef<void()> handler, bool is_busy, const base::Clock& clock) {
  const base::Instant end = clock.now() + kShortTurn;
  const auto is_light = [&] { return !is_busy && tasks_in_asio_ == 0 && clock.now() < end; };
  const bool has_begun_measuring = begin_measured_turn();
  PostedWork* const outer = std::exchange(t_in_turn, this);  // A handler may run another loop.
  // This also runs after base::TaskAborted, because the loop goes on with the work that was posted before.
  const absl::Cleanup end_turn = [&] {
    t_in_turn = outer;
    if (has_begun_measuring) is_light() ? end_measured_turn() : end_measured_turn_at_next_poll();
    for (; !follow_ups_.empty(); follow_ups_.pop_front()) post_to_asio(std::move(follow_ups_.front()));
  };
  handler();
  while (!follow_ups_.empty() && is_light() && !loop_.stopped()) {
    const Task task = std::move(follow_ups_.front());
    follow_ups_.pop_front();
    task.run();
  }
}

}  // namespace

void run_turn(asio::io_context& loop, absl::FunctionRef<void()> handler, bool is_busy, const base::Clock& clock) {
  asio::use_service<PostedWork>(loop).run_turn(handler, is_busy, clock);
}

void post_input(asio::io_context& loop, std::function<void()> handler) {
  asio::use_service<PostedWork>(loop).post_input(std::move(handler));
}

void post_before_sockets(asio::io_context& loop, std::function<void()> task) {
  PostedWork::post(loop, {.run = std::move(task), .is_behind_sockets = false});
}

void post_behind_sockets(asio::io_context& loop, std::function<void()> task) {
  PostedWork::post(loop, {.run = std::move(task), .is_behind_sockets = true});
}

}  // namespace net
