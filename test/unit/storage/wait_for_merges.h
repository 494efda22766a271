// Lets a test wait for LevelDB's flushes and compactions.
#pragma once

#include <leveldb/env.h>

#include <future>
#include <memory>

// LevelDB works in the background on one thread of its own, a step at a time: what is asked for here comes behind a step.
inline void wait_for_merges(int steps_max = 20) {
  for (int step = 0; step < steps_max; ++step) {
    auto* const reached = new std::promise<void>;
    const std::future<void> behind = reached->get_future();
    leveldb::Env::Default()->Schedule(
        [](void* argument) {
          const std::unique_ptr<std::promise<void>> here(static_cast<std::promise<void>*>(argument));
          here->set_value();
        },
        reached);
    behind.wait();
  }
}
