// Lets a test wait for LevelDB's flushes and compactions.
#pragma once

#include <leveldb/env.h>

#include <future>
#include <memory>

// LevelDB runs its background work on one thread, a step at a time, so each task scheduled here runs after one more step.
inline void wait_for_merges(int steps_max = 20) {
  for (int step = 0; step < steps_max; ++step) {
    auto* const reached = new std::promise<void>;
    const std::future<void> done = reached->get_future();
    leveldb::Env::Default()->Schedule(
        [](void* argument) {
          const std::unique_ptr<std::promise<void>> promise(static_cast<std::promise<void>*>(argument));
          promise->set_value();
        },
        reached);
    done.wait();
  }
}
