#include "rpc/response_queue.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <vector>

#include "unit/rpc/full_budget.h"

namespace {

using rpc::ResponseQueue;

struct QueueRig : rpc_test::FullBudget {
  void wait(const rpc::MemoryAccount& account, char name, bool is_wanted = true) {
    const auto granted = [this, name](ResponseQueue::Grant room) {
      order += room != nullptr ? name : '-';
      rooms.push_back(std::move(room));
    };
    ResponseQueue::wait(account, kResponseBytes, [is_wanted] { return is_wanted; }, granted);
  }
  size_t count_aborted() {
    return std::ranges::count_if(unread, [](rpc::SharedResponse& response) { return response.is_aborted(); });
  }

  const std::shared_ptr<rpc::MemoryAccount> first = connect(), second = connect();
  std::string order;
  std::vector<ResponseQueue::Grant> rooms;
};

// Runs its next timer late, as a process does that was held up.
struct HeldUpLoop final : base::Loop {
  explicit HeldUpLoop(base::Loop& real) : loop(real) {}
  void post(std::function<void()> task) override { loop.post(std::move(task)); }
  base::TimerId at(base::Instant when, std::function<void()> task) override {
    return loop.at(when + std::exchange(delay, {}), std::move(task));
  }
  void cancel(base::TimerId id) override { loop.cancel(id); }
  const base::Clock& clock() const override { return loop.clock(); }

  base::Loop& loop;
  base::Duration delay = 2 * rpc::kStallTime;
};

}  // namespace

TEST_CASE("response queue: connections take turns at the room that readers free, and a slow reader is not aborted") {
  QueueRig rig;
  rig.fill();
  rig.wait(*rig.first, 'a');
  rig.wait(*rig.first, 'a');
  rig.wait(*rig.second, 'b');
  for (int i = 0; i < 10; ++i) {
    rig.run_for(rpc::kStallTime / 2);
    for (rpc::SharedResponse& response : rig.unread) REQUIRE(response.take(rpc::SharedResponse::kBlockBytes).ok());
  }
  CHECK(rig.order == "a");
  rig.unread.clear();
  rig.run_for(std::chrono::milliseconds(50));
  CHECK(rig.order == "aba");
  CHECK(ResponseQueue::has_room(rig.first.get()));
}

TEST_CASE("response queue: stalled responses are aborted only for one that waits, and the newest connection gets their room") {
  QueueRig rig;
  rig.fill();
  rig.wait(*rig.first, 'a', /*is_wanted=*/false);
  rig.run_for(10 * rpc::kStallTime);
  CHECK(rig.order == "-");
  CHECK(rig.count_aborted() == 0);
  rig.wait(*rig.first, 'a');
  rig.wait(*rig.second, 'b');
  rig.run_for(std::chrono::milliseconds(50));
  CHECK(rig.order == "-ba");
  CHECK(rig.count_aborted() == 2);
}

TEST_CASE("response queue: a client that has read while the process was held up is not aborted") {
  QueueRig rig;
  rig.queue.stop();
  HeldUpLoop loop(rig.loop);
  ResponseQueue queue(loop, rig.budget);
  while (rig.budget->shared_room().free() > 0) rig.unread.emplace_back(*rig.first, rig.unique_text());
  rig.wait(*rig.second, 'b');
  rig.run_for(2 * rpc::kStallTime + std::chrono::milliseconds(50));
  rig.first->note_read(rig.clock.now());
  rig.run_for(rpc::kStallTime / 2);
  CHECK(rig.count_aborted() == 0);
  rig.run_for(rpc::kStallTime);
  CHECK(rig.order == "b");
}

TEST_CASE("response queue: the connection that holds the most waits, and leaves room for the others") {
  QueueRig rig;
  while (ResponseQueue::has_room(rig.first.get())) rig.unread.emplace_back(*rig.first, rig.unique_text());
  CHECK(rig.budget->shared_room().used > rig.budget->shared_room().capacity / 2);
  rig.wait(*rig.first, 'a');
  for (int i = 0; i < 10; ++i) {
    rig.run_for(rpc::kStallTime / 2);
    REQUIRE(rig.unread.front().take(1).ok());
    CHECK(ResponseQueue::has_room(rig.second.get()));
  }
  CHECK(rig.order.empty());
  SUBCASE("it reads") { rig.unread.pop_front(); }
  SUBCASE("it reads nothing else before this response") { rig.run_for(rpc::kStallTime); }
  rig.run_for(std::chrono::milliseconds(50));
  CHECK(rig.order == "a");
  CHECK(rig.count_aborted() == 0);
}

TEST_CASE("response queue: a client whose socket drains is not aborted, and a quick reader goes before a slow one") {
  QueueRig rig;
  rpc::SharedResponse slow(*rig.first, rig.unique_text());
  rig.run_for(std::chrono::seconds(1));
  REQUIRE(slow.take(SIZE_MAX).ok());
  const auto holder = rig.connect();
  while (rig.budget->shared_room().free() > 0) rig.unread.emplace_back(*holder, rig.unique_text());
  rig.wait(*rig.first, 'a');
  rig.wait(*rig.second, 'b');
  for (int i = 0; i < 10; ++i) {
    holder->note_read(rig.clock.now());
    rig.run_for(rpc::kStallTime / 2);
  }
  CHECK(rig.order.empty());
  rig.unread.clear();
  rig.run_for(std::chrono::milliseconds(50));
  CHECK(rig.order == "ba");
}

TEST_CASE("response queue: a stop ends all waiting") {
  QueueRig rig;
  rig.fill();
  rig.wait(*rig.first, 'a');
  rig.queue.stop();
  CHECK(rig.order == "-");
  CHECK(ResponseQueue::has_room(rig.first.get()));
}
