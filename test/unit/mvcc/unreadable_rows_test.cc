// Compactions and watches that meet an unreadable row report it, skip nothing, and complete once the row is readable again.
#include <algorithm>

#include "io/mem_disk.h"
#include "storage/leveldb/leveldb_engine.h"
#include "unit/mvcc/watch_fixture.h"

namespace unreadable_rows_test {
namespace {

using namespace mvcc_test;
using Responses = std::vector<std::string>;

std::string row_of(int64_t main, int64_t sub = 0) { return std::string(mvcc::RowKey({main, sub}, false).view()); }

// The real engine, whose iterators fail at chosen rows.
class FaultyEngine final : public storage::Engine {
 public:
  FaultyEngine() {
    auto opened = storage::LevelDbEngine::open(disk_, "/store");
    REQUIRE(opened.ok());
    below_ = std::move(*opened);
  }
  Result<bool> get(std::string_view key, std::string* value, const storage::EngineSnapshot* at) const override {
    return below_->get(key, value, at);
  }
  std::unique_ptr<storage::EngineIterator> iterate(const storage::EngineSnapshot* at) const override {
    return std::make_unique<FaultyRows>(*this, below_->iterate(at));
  }
  std::unique_ptr<storage::EngineIterator> iterate_outlines(const storage::EngineSnapshot* at) const override {
    return std::make_unique<FaultyRows>(*this, below_->iterate_outlines(at));
  }
  std::shared_ptr<const storage::EngineSnapshot> snapshot() const override { return below_->snapshot(); }
  Status write(const storage::Changes& changes, bool sync) override { return below_->write(changes, sync); }
  uint64_t size_bytes() const override { return 0; }
  uint64_t range_bytes(std::string_view, std::string_view) const override { return 0; }
  Status compact(std::string_view, std::string_view) override { return {}; }

  std::string bad_block, bad_value, malformed;  // keys of rows

 private:
  class FaultyRows final : public storage::EngineIterator {
   public:
    FaultyRows(const FaultyEngine& engine, std::unique_ptr<EngineIterator> rows) : engine_(engine), rows_(std::move(rows)) {}
    void seek(std::string_view key) override { rows_->seek(key); }
    void seek_to_last_before(std::string_view limit) override { rows_->seek_to_last_before(limit); }
    bool valid() const override { return rows_->valid() && !is_at(engine_.bad_block); }
    void next() override { rows_->next(); }
    std::string_view key() const override { return rows_->key(); }
    std::string_view value() const override { return is_at(engine_.malformed) ? "\xff" : rows_->value(); }
    size_t value_bytes() const override { return rows_->value_bytes(); }
    uint32_t extend_crc(uint32_t crc) const override { return rows_->extend_crc(crc); }
    Status copy_value(char* to) const override { return is_at(engine_.bad_value) ? damage() : rows_->copy_value(to); }
    Status status() const override { return is_at(engine_.bad_block) ? damage() : rows_->status(); }

   private:
    static Status damage() { return Status(Code::kDataLoss, "checksum mismatch"); }
    bool is_at(const std::string& row) const { return rows_->valid() && rows_->key() == row; }

    const FaultyEngine& engine_;
    const std::unique_ptr<EngineIterator> rows_;
  };

  io::MemDisk disk_;
  std::unique_ptr<storage::LevelDbEngine> below_;
};

struct FaultyStore {
  FaultyStore() { restart(); }
  void restart() {
    db.store.reset();
    REQUIRE(db.backend->commit_now().ok());
    db.backend = std::make_unique<storage::Backend>(engine);
    db.open();
  }

  FaultyEngine engine;
  Fixture db{nullptr, nullptr, {.compaction_batch_rows = 2}};
};

// Runs catch-ups until one fails or none is left.
Status catch_up(mvcc::WatchHub& hub) {
  while (hub.has_work()) {
    const std::unique_ptr<mvcc::WatchCatchUp> task = hub.work();
    if (task == nullptr) continue;
    do {
      if (task->wants_read()) task->read();
    } while (!task->step());
    if (!task->status().ok()) return task->status();
  }
  return {};
}

TEST_CASE("unreadable rows: a compaction waits at a row that it cannot read, and goes on later or after the next start") {
  FaultyStore faulty;
  Fixture healthy;
  for (Fixture* db : {&faulty.db, &healthy}) {
    for (int i = 0; i < 10; ++i) db->put("key" + std::to_string(i % 2), std::to_string(i));
  }
  faulty.restart();
  healthy.compact(10);
  faulty.engine.bad_block = row_of(7);
  REQUIRE(faulty.db.store->compact(10).ok());
  auto task = faulty.db.store->next_compaction();
  for (int steps = 0; steps < 100; ++steps) {
    if (task->wants_read()) task->read();
    REQUIRE_FALSE(task->step());
  }
  CHECK(task->status().code() == Code::kDataLoss);
  CHECK(task->erased() > 0);
  CHECK(faulty.db.store->finished_compact_revision() < 10);
  faulty.engine.bad_block.clear();
  SUBCASE("the row can be read again") {
    Fixture::run(*task);
    CHECK(task->status().ok());
    CHECK(task->hash() == healthy.store->hashes().find(10)->hash);
  }
  SUBCASE("a start") {
    task.reset();
    faulty.restart();
    faulty.db.run_compactions();
  }
  CHECK(faulty.db.store->finished_compact_revision() == 10);
  CHECK(faulty.db.rows() == healthy.rows());
  CHECK(faulty.db.hash(0)->hash == healthy.hash(0)->hash);
}

TEST_CASE("unreadable rows: a watcher that needs one ends without events, and the next one gets every event once") {
  FaultyStore faulty;
  const std::string long_value(2000, 'v');
  faulty.db.put("a", "old");
  {
    mvcc::Store::WriteTxn write(*faulty.db.store);
    write.put("a", "new", LeaseId());
    write.put("b", long_value, LeaseId());
    write.put("aa", "last", LeaseId());  // Out of key order, so that pages cannot take it from the index.
    write.commit();
  }
  faulty.restart();
  mvcc::WatchLimits limits;
  SUBCASE("a block") { faulty.engine.bad_block = row_of(3, 2); }
  SUBCASE("a long value") { faulty.engine.bad_value = row_of(3, 1); }
  SUBCASE("a malformed row") { faulty.engine.malformed = row_of(3, 2); }
  SUBCASE("the previous pair") { faulty.engine.bad_block = row_of(2); }
  SUBCASE("a block of a revision that is sent in pages") {
    limits.long_rows = 1;
    faulty.engine.bad_block = row_of(3, 2);
  }
  Sink sink;
  mvcc::WatchHub hub(*faulty.db.store, 1, limits);
  mvcc::WatchStream* stream = hub.open(sink);
  mvcc::WatchRequest request = watch_of("a", "z", 3);
  request.prev_kv = true;
  REQUIRE(hub.watch(stream, request).ok());
  CHECK(catch_up(hub).code() == Code::kDataLoss);
  CHECK(sink.take().empty());
  CHECK(sink.errors[0].code() == Code::kUnavailable);

  faulty.engine.bad_block = faulty.engine.bad_value = faulty.engine.malformed = "";
  REQUIRE(hub.watch(stream, request).ok());
  CHECK(catch_up(hub).ok());
  CHECK(sink.take() == Responses{"1@3 PUT a=new/3(old) PUT b=" + long_value + "/3 PUT aa=last/3"});
  hub.close(stream);
}

TEST_CASE("unreadable rows: watchers that share a catch-up with one that fails get their events") {
  FaultyStore faulty;
  for (const char* key : {"a", "b", "a"}) faulty.db.put(key, key == std::string("a") ? std::string(2000, 'v') : "short");
  faulty.db.put("c", "last");
  faulty.restart();
  mvcc::WatchRequest needs_it = watch_of("a", "z", 2), other = watch_of("b", "z", 2);
  SUBCASE("a value of another key") { faulty.engine.bad_value = row_of(2); }
  SUBCASE("a block before its start") {
    faulty.engine.bad_block = row_of(3);
    other.start_revision = 5;
  }
  SUBCASE("a previous value that it does not want") {
    faulty.engine.bad_value = row_of(2);
    needs_it = other = watch_of("a", "z", 4);
    needs_it.prev_kv = true;
  }
  Sink sink;
  mvcc::WatchHub hub(*faulty.db.store, 1);
  mvcc::WatchStream* stream = hub.open(sink);
  REQUIRE((hub.watch(stream, needs_it).ok() && hub.watch(stream, other).ok()));
  CHECK_FALSE(catch_up(hub).ok());
  CHECK(catch_up(hub).ok());
  CHECK((sink.errors.size() == 1 && sink.errors.contains(0)));
  const Responses responses = sink.take();
  CHECK((responses.size() == 1 && responses[0].starts_with("1@5 ") && responses[0].ends_with("PUT c=last/5")));
  hub.close(stream);
}

TEST_CASE("unreadable rows: a put and a tombstone of one revision fail the scan at a start") {
  Fixture db;
  db.put("a", "1");
  db.backend->put(mvcc::RowKey({2, 0}, true).view(), wire::encode(wire::KeyValue{"a", 0, 0, 0, {}, 0}));
  CHECK(mvcc::Store(*db.backend, {}).recover().code() == Code::kDataLoss);
}

TEST_CASE("watch: watchers beyond the bound of one commit get its events from a catch-up") {
  mvcc::WatchLimits limits;
  limits.live_sends_max = 1;
  WatchFixture world(limits);
  Sink sink;
  mvcc::WatchStream* stream = world.hub.open(sink);
  for (int i = 0; i < 3; ++i) world.watch(stream, watch_of("a"));
  world.db.put("a", "1");
  CHECK(sink.queue.size() == 1);
  world.run();
  Responses all = sink.take();
  std::ranges::sort(all);
  CHECK(all == Responses{"0@2 PUT a=1/2", "1@2 PUT a=1/2", "2@2 PUT a=1/2"});
  world.hub.close(stream);
}

}  // namespace
}  // namespace unreadable_rows_test
