#include "member/read_slots.h"

#include <doctest/doctest.h>

#include <string>
#include <vector>

#include "base/fatal_handler.h"
#include "sim/harness/sim_loop.h"

namespace read_slots_test {
namespace {

using member::SlotPool;

// Clients are named by letters.
member::ClientKey key_of(char name) { return {static_cast<uint64_t>(name), 0}; }

struct Rig {
  void run() {
    while (loop.step()) {
    }
  }
  void request_slot(char client, bool is_wanted = true) {
    pool.take(
        key_of(client), [is_wanted] { return is_wanted; },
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

TEST_CASE("turns: long work that was unwound is not resumed or reported as done") {
  Rig rig;
  rig.turns.add_long([] { throw base::TaskAborted(); }, [] { return true; }, [&rig] { rig.served += "done"; });
  CHECK_THROWS_AS(rig.run(), base::TaskAborted);
  rig.turns.cancel_long();
  CHECK(rig.served == "");
}

TEST_CASE("turns: clients alternate, however many tasks each has queued") {
  Rig rig;
  for (const char client : std::string("aaaabbc")) {
    rig.turns.add(key_of(client), [&rig, client] { rig.served += client; });
  }
  rig.run();
  CHECK(rig.served == "abacbaa");
}

TEST_CASE("turns: more connections give an address no larger share") {
  Rig rig;
  for (int i = 0; i < 20; ++i) {
    rig.turns.add(member::ClientKey::of("", "10.0.0.1:" + std::to_string(i), nullptr), [&rig] { rig.served += 'a'; });
  }
  for (int i = 0; i < 3; ++i) rig.turns.add(member::ClientKey::of("", "10.0.0.2:1", nullptr), [&rig] { rig.served += 'b'; });
  rig.run();
  CHECK(rig.served.rfind('b') < 7);
}

TEST_CASE("read slots: a client cannot take all slots, and waiting clients take turns") {
  Rig rig;
  for (int i = 0; i < 5; ++i) rig.request_slot('a');
  rig.run();
  CHECK(rig.served == "aa");
  CHECK(rig.pool.try_take(key_of('a')) == nullptr);
  CHECK(rig.pool.try_take(key_of('b')) != nullptr);
  for (const char client : std::string("bbbc")) rig.request_slot(client);
  rig.run();
  CHECK(rig.served == "aab");
  CHECK(rig.pool.try_take(key_of('d')) == nullptr);
  while (rig.pool.waiting() > 0) {
    rig.release_oldest();
    CHECK(rig.pool.used() <= 3);
  }
  CHECK(rig.served.size() == 9);
  CHECK(rig.served.find('c') < 6);
}

TEST_CASE("read slots: requests that are no longer wanted do not pile up") {
  Rig rig;
  for (const char client : std::string("aabc")) rig.request_slot(client);
  for (int i = 0; i < 1000; ++i) rig.request_slot(static_cast<char>('a' + i % 20), /*is_wanted=*/false);
  rig.run();
  CHECK(rig.pool.waiting() < 100);
  rig.release_oldest();
  CHECK(rig.served.size() == 4);
  CHECK(rig.served.back() == 'c');
  while (!rig.held.empty()) rig.release_oldest();
  CHECK(rig.pool.used() + rig.pool.waiting() == 0);
}

}  // namespace
}  // namespace read_slots_test
