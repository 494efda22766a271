#include "member/read_pool.h"

#include <doctest/doctest.h>

#include <deque>
#include <string>

#include "mvcc/range_reader.h"
#include "storage/leveldb/leveldb_engine.h"
#include "unit/member/replication_world.h"
#include "unit/mvcc/fixture.h"

namespace read_pool_test {
namespace {

using member::ReadPool;

struct Rig {
  explicit Rig(size_t threads_allowed) {
    machine.environment.add_read_worker = [this, threads_allowed]() -> base::Worker* {
      if (workers.size() == threads_allowed) return nullptr;
      return &workers.emplace_back(time.loop, time.rng, std::chrono::milliseconds(1));
    };
  }
  // Clients are named by letters.
  void submit(char client, bool is_wanted = true) {
    pool.submit(
        {static_cast<uint64_t>(client), 0}, [this, client] { worked += client; }, [this] { ++finished; },
        [is_wanted] { return is_wanted; });
  }
  void run() {
    while (time.loop.step()) {
    }
  }

  replication_test::Time time;
  replication_test::Machine machine{time};
  std::deque<sim::SimWorker> workers;
  member::Turns turns{time.loop};
  ReadPool pool{machine.environment, turns};
  std::string worked;
  size_t finished = 0;
};

TEST_CASE("read pool: starts threads only while all are busy, up to its limit") {
  Rig rig(1000);
  for (int i = 0; i < 3; ++i) {
    rig.submit('a');
    rig.run();
  }
  CHECK(rig.workers.size() == 1);
  for (int i = 0; i < 100; ++i) rig.submit('a');
  rig.run();
  CHECK(rig.workers.size() == ReadPool::kThreadsMax);
  CHECK(rig.finished == 103);
}

TEST_CASE("read pool: clients take turns and unwanted work is skipped, even if no thread can be started") {
  for (const size_t threads : {0, 1}) {
    CAPTURE(threads);
    Rig rig(threads);
    for (int i = 0; i < 20; ++i) rig.submit('a');
    rig.submit('b');
    rig.submit('c', /*is_wanted=*/false);
    rig.run();
    CHECK(rig.worked.size() == 21);
    CHECK(rig.worked.find('b') <= 2);
    CHECK(rig.worked.find('c') == std::string::npos);
    CHECK(rig.finished == 22);
  }
}

TEST_CASE("read pool: long work that is cancelled while it waits for the disk ends once, and the late rows do no harm") {
  Rig rig(1);
  const auto engine = std::move(storage::LevelDbEngine::open(rig.machine.disk, "/data/store").value());
  mvcc_test::Fixture db(nullptr, nullptr, {0, 0});
  db.store.reset();
  db.backend = std::make_unique<storage::Backend>(*engine);
  db.open();
  db.store->set_fetcher(&rig.pool);
  db.put("key", std::string(5000, 'o'));
  REQUIRE(db.backend->commit_now().ok());
  rig.machine.disk.set_cold_reads([] { return true; });
  etcdserverpb::RangeRequest request;
  request.set_key("key");
  std::vector<base::Result<etcdserverpb::RangeResponse>> results;
  const auto read = [&] {
    rig.turns.add_long([&] { results.push_back(db.range(request)); }, [] { return true; }, [&rig] { ++rig.finished; });
  };

  read();
  REQUIRE(rig.time.run_until([&db] { return db.store->statistics().waits == 1; }));
  rig.turns.cancel_long();
  REQUIRE(rig.finished == 1);
  CHECK(results.at(0).status().code() == base::Code::kCancelled);

  db.put("key", std::string(5000, 'n'));
  REQUIRE(db.backend->commit_now().ok());
  read();  // It queues behind the abandoned fetch.
  rig.run();
  CHECK(rig.finished == 2);
  CHECK(db.store->statistics().waits == 2);
  REQUIRE(results.size() == 2);
  CHECK(results[1]->kvs(0).value() == std::string(5000, 'n'));
}

}  // namespace
}  // namespace read_pool_test
