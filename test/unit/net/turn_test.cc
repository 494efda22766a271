#include "net/turn.h"

#include <doctest/doctest.h>

#include <string>
#include <thread>

#include "base/fatal_handler.h"
#include "sim/harness/sim_loop.h"

namespace turn_test {
namespace {

struct Turns {
  std::function<void()> task(char name) {
    return [this, name] { ran += name; };
  }
  // Runs `handler` as input, and nothing else of Asio's queue.
  void run_input(const std::function<void()>& handler, bool is_busy = false) {
    asio::post(io, [&] { net::run_turn(io, handler, is_busy, clock); });
    REQUIRE(io.poll_one() == 1);
  }
  const std::string& run_rest() {
    io.restart();
    io.run();
    return ran;
  }

  sim::SimClock clock;
  asio::io_context io{1};
  std::string ran;
};

TEST_CASE_FIXTURE(Turns, "turns: work that input causes runs in the same handler while the turn is short") {
  run_input([this] {
    net::post_behind_sockets(io, [this] {
      ran += 'a';
      net::post_before_sockets(io, task('c'));
    });
    net::post_before_sockets(io, task('b'));
    clock.advance(net::kShortTurn - base::Duration(1));
    CHECK(ran.empty());
  });
  CHECK(ran == "abc");
}

TEST_CASE_FIXTURE(Turns, "turns: after a long handler, posted work waits for a poll") {
  run_input([this] {
    net::post_behind_sockets(io, task('c'));
    net::post_before_sockets(io, task('a'));
    net::post_behind_sockets(io, task('d'));
    net::post_before_sockets(io, task('b'));
    clock.advance(net::kShortTurn);
  });
  CHECK(ran.empty());
  CHECK(run_rest() == "abcd");
}

TEST_CASE_FIXTURE(Turns, "turns: on a busy loop, posted work waits for a poll") {
  run_input([this] { net::post_before_sockets(io, task('a')); }, /*is_busy=*/true);
  CHECK(ran.empty());
  CHECK(run_rest() == "a");
}

TEST_CASE_FIXTURE(Turns, "turns: work that keeps posting itself does not keep the loop from its sockets and timers") {
  bool is_stopped = false;
  const std::function<void()> again = [&] {
    clock.advance(net::kShortTurn / 10);
    if (!is_stopped) net::post_behind_sockets(io, again);
  };
  run_input(again);
  asio::steady_timer timer(io, std::chrono::milliseconds(1));
  timer.async_wait([&](const asio::error_code&) { is_stopped = true; });
  run_rest();
  CHECK(is_stopped);
}

TEST_CASE_FIXTURE(Turns, "turns: work does not overtake what another thread has posted before") {
  run_input([this] {
    std::thread([this] { net::post_behind_sockets(io, task('a')); }).join();
    net::post_behind_sockets(io, task('b'));
  });
  CHECK(run_rest() == "ab");
}

TEST_CASE_FIXTURE(Turns, "turns: work for another loop goes to that loop") {
  asio::io_context other{1};
  run_input([&] {
    net::post_before_sockets(io, task('b'));
    net::post_input(other, [&] { net::post_before_sockets(other, task('a')); });
    other.run();
    net::post_before_sockets(other, task('c'));
  });
  CHECK(run_rest() == "ab");
  other.restart();
  other.run();
  CHECK(ran == "abc");
}

TEST_CASE_FIXTURE(Turns, "turns: a stopped loop keeps its posted work for the next run") {
  run_input([this] {
    net::post_before_sockets(io, task('a'));
    io.stop();
  });
  CHECK(ran.empty());
  CHECK(run_rest() == "a");
}

TEST_CASE_FIXTURE(Turns, "turns: work that an aborted task has posted still runs") {
  net::post_input(io, [this] {
    net::post_behind_sockets(io, task('a'));
    throw base::TaskAborted();
  });
  CHECK_THROWS_AS(io.run(), base::TaskAborted);
  net::post_behind_sockets(io, task('b'));
  CHECK(run_rest() == "ab");
}

}  // namespace
}  // namespace turn_test
