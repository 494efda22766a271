#include "member/read_slots.h"

#include <doctest/doctest.h>

#include <string>
#include <vector>

#include "sim/sim_loop.h"

namespace read_slots_test {
namespace {

using member::SlotPool;

// Clients are named by letters.
struct Rig {
  void run() {
    while (loop.step()) {
    }
  }
  void request_slot(char client, bool is_wanted = true) {
    pool.take(
        static_cast<member::ClientKey>(client), [is_wanted] { return is_wanted; },
        [this, client](SlotPool::Slot slot) {
          if (slot == nullptr) return;
          served += client;
          held.push_back(std::move(slot));
        });
  }
  void release_oldest() {
    held.erase(held.begin());
    run();
  }

  sim::SimClock clock;
  sim::SimLoop loop{clock};
  member::Turns turns{loop};
  std::vector<SlotPool::Slot> held;  // outlives the pool
  SlotPool pool{turns, 3, 2};
  std::string served;
};

TEST_CASE("turns: clients alternate, however many tasks each has queued") {
  Rig rig;
  for (const char client : std::string("aaaabbc")) {
    rig.turns.add(static_cast<member::ClientKey>(client), [&rig, client] { rig.served += client; });
  }
  rig.run();
  CHECK(rig.served == "abcabaa");
}

TEST_CASE("read slots: a client cannot take all slots, and waiting clients take turns") {
  Rig rig;
  for (int i = 0; i < 5; ++i) rig.request_slot('a');
  rig.run();
  CHECK(rig.served == "aa");
  CHECK(rig.pool.try_take('a') == nullptr);
  CHECK(rig.pool.try_take('b') != nullptr);
  for (const char client : std::string("bbbc")) rig.request_slot(client);
  rig.run();
  CHECK(rig.served == "aab");
  CHECK(rig.pool.try_take('d') == nullptr);
  while (rig.pool.waiting() > 0) {
    rig.release_oldest();
    CHECK(rig.pool.used() <= 3);
  }
  CHECK(rig.served == "aabbcabaa");
}

TEST_CASE("read slots: requests that are no longer wanted do not pile up") {
  Rig rig;
  for (const char client : std::string("aabc")) rig.request_slot(client);
  for (int i = 0; i < 1000; ++i) rig.request_slot(static_cast<char>('a' + i % 20), /*is_wanted=*/false);
  rig.run();
  CHECK(rig.pool.waiting() < 100);
  rig.release_oldest();
  CHECK(rig.served == "abac");
  while (!rig.held.empty()) rig.release_oldest();
  CHECK(rig.pool.used() + rig.pool.waiting() == 0);
}

}  // namespace
}  // namespace read_slots_test
