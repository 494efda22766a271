#include "net/turn_meter.h"

#include <doctest/doctest.h>

#include <ctime>
#include <thread>

#include "net/asio_loop.h"

namespace {

constexpr double kLongSeconds = 0.02;

void run_for(double seconds) {
  const auto cpu_seconds = [] {
    timespec time{};
    (void)::clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time);
    return static_cast<double>(time.tv_sec) + static_cast<double>(time.tv_nsec) / 1e9;
  };
  const double end = cpu_seconds() + seconds;
  while (cpu_seconds() < end) {
  }
}

TEST_CASE("net: the turn meter distinguishes a busy turn from one that waited") {
  const base::metrics::Buckets bounds = base::metrics::exponential(kLongSeconds / 2, 2, 1);
  struct Row {
    const char* what;
    void (*turn)();
    bool runs;
  };
  for (const Row& row : {Row{"works", [] { run_for(kLongSeconds); }, true},
                         Row{"waits", [] { std::thread([] { run_for(kLongSeconds); }).join(); }, false}}) {
    CAPTURE(row.what);
    asio::io_context context{1};
    const base::RealClock clock;
    net::AsioLoop loop(context, clock);
    base::metrics::Histogram turns(bounds), running(bounds);
    net::measure_turns(context, &turns, &running);
    loop.post([] {});  // Shares a turn with the next task.
    loop.post([&] {
      row.turn();
      loop.post([] {});
    });
    context.run();
    net::stop_measuring_turns();
    loop.post([] {});
    context.restart();
    context.run();
    CHECK(turns.count() == 2);
    CHECK(running.count() == 2);
    CHECK(turns.bucket(1) > 0);  // On a busy machine any turn can be long.
    CHECK((running.bucket(1) > 0) == row.runs);
  }
}

TEST_CASE("net: results of workers wake a sleeping loop, and none is lost or reordered") {
  constexpr int kWorkers = 2, kTasks = 20'000;
  asio::io_context context{1};
  auto guard = asio::make_work_guard(context);
  net::WorkerThread workers[kWorkers] = {{context, "one"}, {context, "two"}};
  int ran = 0, next[kWorkers] = {};
  for (int i = 0; i < kTasks; ++i) {
    for (int worker = 0; worker < kWorkers; ++worker) {
      const auto done = [&, worker, i] {
        if (next[worker] == i) ++next[worker];
        if (++ran == kWorkers * kTasks) guard.reset();
      };
      workers[worker].submit([] {}, done);
    }
  }
  context.run();
  CHECK(next[0] == kTasks);
  CHECK(next[1] == kTasks);
}

}  // namespace
