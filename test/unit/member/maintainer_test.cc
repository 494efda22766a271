// Background work on a store while something interrupts it: a long entry, a long read, a snapshot, a stop or a power cut.
#include "member/maintenance/maintainer.h"

#include <doctest/doctest.h>

#include <map>
#include <optional>
#include <tuple>

#include "member/engine_commits.h"
#include "member/errors.h"
#include "member/maintenance/database_export.h"
#include "member/maintenance/defragmenter.h"
#include "storage/bolt/reader.h"
#include "storage/leveldb/leveldb_engine.h"
#include "unit/member/fake_consensus.h"
#include "unit/member/replication_world.h"
#include "unit/mvcc/fixture.h"
#include "unit/quiet_log.h"

namespace maintainer_test {
namespace {

using base::Result;
using base::Status;
using namespace std::chrono_literals;

// A thread that waits for the disk until release().
struct StalledWorker final : base::Worker {
  explicit StalledWorker(base::Worker& to) : real(to) {}
  void submit(std::function<void()> work, std::function<void()> done) override {
    if (is_released) return real.submit(std::move(work), std::move(done));
    jobs.emplace_back(std::move(work), std::move(done));
  }
  void release() {
    is_released = true;
    for (auto& [work, done] : std::exchange(jobs, {})) submit(std::move(work), std::move(done));
  }

  base::Worker& real;
  std::vector<std::pair<std::function<void()>, std::function<void()>>> jobs;
  bool is_released = false;
};

struct MaintainedStore {
  MaintainedStore() { open(); }
  void open() {
    auto opened = storage::LevelDbEngine::open(machine.disk, "/data/store");
    REQUIRE(opened.ok());
    engine = std::move(*opened);
    db.store.reset();
    db.backend = std::make_unique<storage::Backend>(*engine, storage::BackendOptions{.commit_bytes_max = 4096});
    db.open();
    commits.emplace(member::EngineCommits::Parts{.backend = *db.backend,
                                                 .environment = machine.environment,
                                                 .flush = [] {},
                                                 .may_commit = [this] { return !consensus.mid_entry; },
                                                 .may_write_ahead = [this] { return consensus.mid_entry; },
                                                 .awaits_commit = [] { return false; },
                                                 .saved_index = [this] { return commits->index(); },
                                                 .on_committed = [this](base::Index, base::Term) { on_committed(); },
                                                 .on_written_ahead = [this] { ++writes_ahead; }});
    maintainer.emplace(member::Maintainer::Parts{.config = machine.config,
                                                 .environment = machine.environment,
                                                 .store = *db.store,
                                                 .commits = *commits,
                                                 .consensus = consensus,
                                                 .prepare_compaction = [] { return std::unique_ptr<mvcc::Task>(); },
                                                 .on_compacted = [] {},
                                                 .db_size_bytes = [] { return uint64_t{0}; },
                                                 .db_size_in_use_bytes = [] { return uint64_t{0}; }});
  }
  void on_committed() {
    maintainer->on_commit();
    commits->schedule();
  }
  void cut_power_and_open() {
    time.loop.clear();
    maintainer.reset();
    db.store.reset();
    db.backend.reset();
    machine.disk.lose_power_after(0);
    engine.reset();
    machine.disk.power_cut(time.rng);
    open();
  }
  // Writes revisions 2 to 6.
  void write_history() {
    for (int i = 2; i <= 6; ++i) db.put("key", std::to_string(i));
  }
  // The rows of bucket `key` in an export. `steps_to_measure` gets the number of steps before the first bytes.
  Result<size_t> export_keys(int* steps_to_measure) {
    const std::shared_ptr<member::DatabaseExport> database = maintainer->open_export().value();
    for (*steps_to_measure = 0; database->status().ok() && database->more(); database->step()) {
      if (!database->measured()) ++*steps_to_measure;
    }
    if (!database->status().ok()) return database->status();
    exported_bytes = database->buffer().size();
    CHECK(exported_bytes == database->size());
    io::MemDisk disk;
    REQUIRE(disk.open("db", io::OpenMode::kTruncate).value()->write_at(0, database->buffer()).ok());
    const auto rows = storage::bolt::Reader::open(disk, "db");
    REQUIRE(rows.ok());
    size_t keys = 0;
    while ((*rows)->next()) keys += (*rows)->bucket() == "key" ? 1u : 0u;
    CHECK((*rows)->status().ok());
    return keys;
  }
  void request_hash() {
    maintainer->hash_kv(0, [this](const Result<member::HashAnswer>& answer) { hashes.push_back(answer); });
  }

  const QuietLog quiet;
  replication_test::Time time;
  replication_test::Machine machine{time};
  std::unique_ptr<storage::LevelDbEngine> engine;
  mvcc_test::Fixture db;
  std::optional<member::EngineCommits> commits;
  std::optional<member::Maintainer> maintainer;
  std::vector<Result<member::HashAnswer>> hashes;
  member::FakeConsensus consensus;
  int writes_ahead = 0;
  size_t exported_bytes = 0;
};

TEST_CASE("maintainer: a snapshot does not wait for a hash but fails it, and later hashes are of the new store") {
  MaintainedStore world;
  world.write_history();
  Status running;
  world.maintainer->hash_database([&running](const Result<member::DatabaseHashAnswer>& answer) { running = answer.status(); });
  world.request_hash();
  world.request_hash();
  bool held = false;
  world.maintainer->hold([&held] { held = true; });
  REQUIRE(held);
  world.maintainer->give_up();
  CHECK(running.text() == member::errors::leader_changed().text());
  REQUIRE(world.hashes.size() == 2);
  for (const auto& hash : world.hashes) CHECK(hash.status().text() == member::errors::leader_changed().text());
  world.db.put("key", "from the snapshot");
  world.maintainer->resume();
  world.request_hash();
  REQUIRE(world.time.run_until([&world] { return world.hashes.size() == 3; }));
  REQUIRE(world.hashes.back().ok());
  CHECK(world.hashes.back()->hash == world.db.hash(0)->hash);
}

TEST_CASE("maintainer: a stop during the installation of a snapshot answers each hash once") {
  MaintainedStore world;
  world.write_history();
  world.request_hash();
  world.request_hash();
  bool held = false;
  world.maintainer->hold([&held] { held = true; });
  world.maintainer->stop();
  REQUIRE(world.time.run_until([&held] { return held; }));
  world.maintainer->give_up();
  world.maintainer->resume();
  world.time.run_for(1s);
  CHECK(world.hashes.size() == 2);
  for (const auto& hash : world.hashes) CHECK(hash.status().text() == member::errors::stopped().text());
}

TEST_CASE("maintainer: a compaction passes hashes that wait for the disk, and they are still right") {
  MaintainedStore world;
  StalledWorker reader(world.machine.disk_worker);
  world.machine.environment.add_read_worker = [&reader] { return &reader; };
  world.write_history();
  const uint32_t before = world.db.hash(0)->hash;
  world.request_hash();
  world.request_hash();
  REQUIRE(world.time.run_until([&reader] { return !reader.jobs.empty(); }));
  REQUIRE(world.db.store->compact(6).ok());
  world.maintainer->on_compaction();
  bool compacted = false;
  world.maintainer->when_compacted([&compacted](const Status& status) { compacted = status.ok(); });
  REQUIRE(world.time.run_until([&compacted] { return compacted; }));
  CHECK(world.hashes.empty());
  reader.release();
  REQUIRE(world.time.run_until([&world] { return world.hashes.size() == 2; }));
  CHECK(world.hashes[0]->hash == before);
  CHECK(world.hashes[0]->compact_revision == -1);
  CHECK(world.hashes[1]->hash == world.db.hash(0)->hash);
  CHECK(world.hashes[1]->compact_revision == 6);
}

TEST_CASE("maintainer: a compaction pauses behind a slow commit, and then erases the right rows") {
  constexpr uint64_t kRows = 42'000, kPendingErasuresMax = 40'000;
  MaintainedStore world;
  {
    mvcc::Store::WriteTxn write(*world.db.store);
    for (uint64_t i = 0; i < kRows; ++i) write.put("key", "old", base::LeaseId());
    write.commit();
  }
  world.db.put("key", "new");
  REQUIRE(world.db.backend->commit_now().ok());
  StalledWorker writer(world.machine.disk_worker);
  world.machine.environment.commit_worker = &writer;
  REQUIRE(world.db.store->compact(3).ok());
  world.maintainer->on_compaction();
  bool compacted = false;
  world.maintainer->when_compacted([&compacted](const Status& status) { compacted = status.ok(); });
  world.time.run_for(5s);
  CHECK(world.db.backend->pending_erasures() >= kPendingErasuresMax);
  CHECK(world.db.backend->pending_erasures() < kPendingErasuresMax + mvcc::CompactionTask::kEraseStep);
  CHECK(world.db.store->finished_compact_revision() == -1);
  writer.release();
  REQUIRE(world.time.run_until([&compacted] { return compacted; }));
  world.cut_power_and_open();
  CHECK(world.db.store->finished_compact_revision() == 3);
  CHECK(world.db.rows().size() == 1);
  etcdserverpb::RangeRequest request;
  request.set_key("key");
  CHECK(world.db.range(request)->kvs(0).value() == "new");
}

TEST_CASE("maintainer: a compaction slows down beside writes, unless a request waits for it") {
  constexpr int kRows = 40'000;
  const auto time_of = [](bool has_writes, bool is_awaited) {
    MaintainedStore world;
    {
      mvcc::Store::WriteTxn write(*world.db.store);
      for (int i = 0; i < kRows; ++i) write.put(std::to_string(i), "", base::LeaseId());
      write.commit();
    }
    REQUIRE(world.db.store->compact(2).ok());
    const base::Instant began = world.time.clock.now();
    world.maintainer->on_compaction();
    if (is_awaited) world.maintainer->when_compacted([](const Status&) {});
    REQUIRE(world.time.run_until([&] {
      if (has_writes) world.db.put("key", "value");
      return world.db.store->finished_compact_revision() == 2;
    }));
    return world.time.clock.now() - began;
  };
  const base::Duration paced = time_of(/*has_writes=*/true, /*is_awaited=*/false);
  CHECK(paced > time_of(/*has_writes=*/false, /*is_awaited=*/false) * 5 / 4);
  CHECK(paced > time_of(/*has_writes=*/true, /*is_awaited=*/true) * 5 / 4);
  CHECK(paced < kRows / 1000 * 10ms);  // etcd's pauses alone
}

// A corruption check, ours or Go etcd's, compares two hashes only if both of their revisions are equal.
TEST_CASE("maintainer: running and merged compactions do not change the hash for a pair of revisions") {
  // By history, compact revision and revision. Without a live key, a cached hash differs from a computed one, as in Go etcd.
  std::map<std::tuple<uint64_t, int64_t, int64_t, bool>, uint32_t> known;
  size_t compared = 0;
  for (uint64_t seed = 0; seed < 24; ++seed) {
    CAPTURE(seed);
    MaintainedStore world;
    mvcc::Store& store = *world.db.store;
    base::Rng history(seed / 4), timing(seed);
    const bool keeps_key = seed / 4 % 2 == 1;
    if (keeps_key) world.db.put("kept", "value");
    const auto compare = [&](bool is_cached, const Result<member::HashAnswer>& answer) {
      if (!answer.ok()) return;
      const auto [entry, is_new] =
          known.try_emplace({seed / 4, answer->compact_revision, answer->revision, is_cached && !keeps_key}, answer->hash);
      compared += is_new ? 0 : 1;
      CHECK(entry->second == answer->hash);
    };
    for (int step = 0; step < 40; ++step) {
      const std::string key = std::to_string(history.below(2));
      history.one_in(2) ? void(world.db.put(key, "value")) : void(world.db.erase(key, ""));
      const int64_t revision = store.current_revision() - static_cast<int64_t>(history.below(2));
      if (history.one_in(3) && store.compact(revision).ok()) world.maintainer->on_compaction();
      for (const int64_t asked : {int64_t{0}, store.compact_revision()}) {
        const bool is_cached = asked != 0 && store.hashes().find(asked) != nullptr;
        world.maintainer->hash_kv(asked, std::bind_front(compare, is_cached));
      }
      if (timing.one_in(1 + seed % 4)) world.time.run_for(1s);
    }
    world.time.run_for(1s);
  }
  CHECK(compared > 500);
}

TEST_CASE("maintainer: a compaction erases nothing while a read holds an older revision") {
  MaintainedStore world;
  world.write_history();
  const std::vector<std::string> rows = world.db.rows();
  bool compacted = false;
  {
    const mvcc::Store::Hold hold(*world.db.store, 3);
    REQUIRE(world.db.store->compact(6).ok());
    world.maintainer->on_compaction();
    world.maintainer->when_compacted([&compacted](const Status& status) { compacted = status.ok(); });
    world.time.run_for(1s);
    CHECK_FALSE(compacted);
    CHECK(world.db.store->versions() == rows.size());
    CHECK(world.db.rows() == rows);
  }
  REQUIRE(world.time.run_until([&compacted] { return compacted; }));
  world.cut_power_and_open();
  CHECK(world.db.rows() == std::vector{rows.back()});
}

TEST_CASE("maintainer: a hash of the database waits for the end of a partly applied entry") {
  MaintainedStore world;
  std::vector<uint32_t> sums;
  const auto record_hash = [&sums](const Result<member::DatabaseHashAnswer>& answer) {
    REQUIRE(answer.ok());
    CHECK(answer->current_revision == 2);
    sums.push_back(answer->hash);
  };
  mvcc::Store::WriteTxn write(*world.db.store);
  write.put("a", "1", base::LeaseId());
  world.consensus.mid_entry = true;
  world.maintainer->hash_database(record_hash);
  world.time.run_for(1s);
  CHECK(sums.empty());
  write.put("b", "2", base::LeaseId());
  write.commit();
  world.consensus.mid_entry = false;
  world.maintainer->hash_database(record_hash);
  REQUIRE(world.time.run_until([&sums] { return sums.size() == 2; }));
  CHECK(sums[0] == sums[1]);
}

TEST_CASE("maintainer: an export that outlives the store fails and yields no more bytes") {
  MaintainedStore world;
  world.write_history();
  const auto database = world.maintainer->open_export();
  REQUIRE(database.ok());
  (*database)->step();
  world.cut_power_and_open();
  (*database)->step();
  CHECK((*database)->status().code() == base::Code::kUnavailable);
  CHECK((*database)->buffer().empty());
}

TEST_CASE("maintainer: an export does not measure the keys, at any step of a compaction") {
  constexpr size_t kRows = 6000, kValueBytes = 400;  // two batches of a compaction
  MaintainedStore world;
  {
    mvcc::Store::WriteTxn write(*world.db.store);
    for (size_t i = 0; i < kRows; ++i) write.put("key", std::string(kValueBytes, 'v'), base::LeaseId());
    write.commit();
  }
  world.db.put("key", "new");
  REQUIRE(world.db.store->compact(3).ok());
  world.maintainer->on_compaction();
  const mvcc::Store& store = *world.db.store;
  int steps = 0;
  CHECK(world.export_keys(&steps).value() == kRows + 1);
  CHECK(steps == 1);
  REQUIRE(world.time.run_until([&store] { return store.versions() == 1; }));
  CHECK(world.export_keys(&steps).value() == kRows + 1);
  CHECK(steps == 1);
  for (const size_t erased : {size_t{1}, mvcc::CompactionTask::kDroppedRowsMax, kRows}) {
    REQUIRE(world.time.run_until([&store, erased] { return store.statistics().compacted_versions >= erased; }));
    const size_t left = kRows + 1 - store.statistics().compacted_versions;
    CHECK(world.export_keys(&steps).value() == left);
    CHECK(world.exported_bytes < 100'000 + left * kValueBytes * 5 / 4);
  }
}

TEST_CASE("maintainer: after an export has found more rows than the index counts, the next one measures them") {
  MaintainedStore world;
  world.db.put("key", std::string(300'000, 'v'));
  world.db.backend->put(mvcc::RowKey({2, 1}, true).view(), std::string(300'000, 't'));
  int steps = 0;
  CHECK(world.export_keys(&steps).status().code() == base::Code::kUnavailable);
  CHECK(world.export_keys(&steps).value() == 2);
}

TEST_CASE("engine commits: rows written ahead of a long entry survive a power cut only with its commit") {
  for (const bool finishes : {false, true}) {
    CAPTURE(finishes);
    MaintainedStore world;
    world.write_history();
    REQUIRE(world.db.backend->commit_now().ok());
    const std::vector<std::string> before = world.db.rows();
    {
      mvcc::Store::WriteTxn write(*world.db.store);
      world.consensus.mid_entry = true;
      for (int i = 0; i < 50; ++i) write.put("key" + std::to_string(i), std::string(200, 'v'), base::LeaseId());
      world.commits->schedule();
      REQUIRE(world.time.run_until([&world] { return world.writes_ahead == 1; }));
      REQUIRE(world.engine->compact("", "").ok());  // They are on disk now.
      write.put("last", "v", base::LeaseId());
      write.commit();
      world.consensus.mid_entry = false;
    }
    const std::vector<std::string> after = world.db.rows();
    REQUIRE(after.size() == before.size() + 51);
    if (finishes) {
      world.commits->set_applied(base::Index(9), base::Term(1), nullptr);
      world.commits->schedule();
      world.time.run_for(1s);
    }
    world.cut_power_and_open();
    CHECK(world.db.rows() == (finishes ? after : before));
    REQUIRE(world.commits->recover().ok());
    CHECK(world.commits->index() == base::Index(finishes ? 9 : 0));
  }
}

TEST_CASE("defragmenter: it starts by itself only above its thresholds, and keeps the live rows") {
  for (const bool at_start : {false, true}) {
    CAPTURE(at_start);
    MaintainedStore world;
    for (int i = 0; i < 200; ++i) world.db.put("key", std::string(500, 'v'));
    REQUIRE(world.db.backend->commit_now().ok());
    REQUIRE(world.engine->compact("", "").ok());
    world.db.compact(world.db.store->current_revision());
    REQUIRE(world.db.backend->commit_now().ok());
    const std::vector<std::string> rows = world.db.rows();
    const auto stored_bytes = [&world] { return world.engine->range_bytes("f", "g"); };
    const uint64_t before = stored_bytes();

    world.machine.config.bootstrap_defrag_threshold_megabytes = 2;
    uint64_t dead_bytes = (at_start ? uint64_t{2} << 20 : member::kDeadBytesMax) - 1;
    member::Defragmenter defragmenter({.config = world.machine.config,
                                       .environment = world.machine.environment,
                                       .engine = *world.engine,
                                       .size_bytes = [&dead_bytes] { return dead_bytes; },
                                       .in_use_bytes = [] { return uint64_t{0}; },
                                       .when_compacted = [](const member::Defragmenter::Done& done) { done(Status()); }});
    const auto run = [&] {
      at_start ? defragmenter.run_at_start() : defragmenter.run_if_worthwhile(false);
      world.time.run_for(10s);
    };
    run();
    CHECK(stored_bytes() == before);
    ++dead_bytes;
    run();
    CHECK(stored_bytes() < before / 10);
    world.cut_power_and_open();
    CHECK(world.db.rows() == rows);
  }
}

}  // namespace
}  // namespace maintainer_test
