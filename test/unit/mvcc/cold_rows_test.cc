// Requests on a store whose reads miss the page cache: same results as from memory, and the core loop never waits.
#include "mvcc/cold_rows.h"

#include <atomic>
#include <deque>

#include "base/fiber.h"
#include "base/no_wait.h"
#include "io/disk_wrappers.h"
#include "io/mem_disk.h"
#include "mvcc/deferred_reply.h"
#include "mvcc/range_stream.h"
#include "storage/leveldb/leveldb_engine.h"
#include "unit/mvcc/random_requests.h"
#include "unit/mvcc/watch_fixture.h"

namespace cold_rows_test {
namespace {

using namespace mvcc_test;
using namespace random_requests;
using mvcc::Answer;
using wire::Op;

thread_local bool t_is_core_loop = false;
size_t g_blocking_reads = 0;  // on the core loop
size_t g_core_reads = 0;      // blocking or not
std::atomic<size_t> g_all_reads = 0;
size_t g_core_bytes = 0;

class WatchedDisk final : public io::ForwardingDisk {
 public:
  using ForwardingDisk::ForwardingDisk;

 private:
  struct WatchedFile final : io::ForwardingFile {
    using ForwardingFile::ForwardingFile;
    Result<size_t> read_at(uint64_t offset, char* into, size_t n) const override {
      if (t_is_core_loop && !base::NoWait::active()) ++g_blocking_reads;
      if (t_is_core_loop) ++g_core_reads;
      ++g_all_reads;
      if (t_is_core_loop) g_core_bytes += n;
      return ForwardingFile::read_at(offset, into, n);
    }
  };
  std::unique_ptr<io::File> wrap(std::unique_ptr<io::File> file) override {
    return std::make_unique<WatchedFile>(std::move(file));
  }
};

// A store on LevelDB, by default without caches. It plays the core loop and the read pool.
struct ColdStore final : mvcc::RowFetcher {
  explicit ColdStore(uint64_t cold_one_in, mvcc::Observer* observer = nullptr, size_t cache_bytes = 0)
      : f(&leases, observer, {cache_bytes, 0}) {
    storage::LevelDbOptions options;
    options.block_cache_bytes = 0;
    engine = std::move(storage::LevelDbEngine::open(disk, "/store", options).value());
    engine->set_damage_handler([this](const Status&, storage::Evidence) { ++damage_reports; });
    leases.keys[kLease];
    f.store.reset();
    f.backend = std::make_unique<storage::Backend>(*engine);
    f.open();
    f.store->set_fetcher(this);
    files.set_cold_reads([rng = base::Rng(1), cold_one_in]() mutable { return rng.one_in(cold_one_in); });
    g_blocking_reads = 0;
  }
  void flush() {
    REQUIRE(f.backend->commit_now().ok());
    REQUIRE(engine->compact("", "").ok());
  }

  void fetch(std::shared_ptr<mvcc::ColdRows> rows, std::function<void()> done) override {
    jobs.push_back([rows, view = std::exchange(rows->view, nullptr), done] {
      mvcc::ColdRows::read(*view, rows->rows);
      rows->is_fetched = true;
      done();
    });
  }
  void run_jobs() {
    const bool was_core_loop = std::exchange(t_is_core_loop, false);
    if (!jobs.empty() && meanwhile) meanwhile();
    for (; !jobs.empty(); jobs.pop_front(), ++fetches) jobs.front()();
    t_is_core_loop = was_core_loop;
  }
  void run_on_fiber(const std::function<void()>& work) {
    t_is_core_loop = true;
    for (base::Fiber fiber(work); !fiber.resume();) run_jobs();
    t_is_core_loop = false;
  }

  // As the server streams a response.
  Result<std::string> drain(mvcc::ResponseReader& reader, size_t chunk_bytes) {
    Status measured;
    run_on_fiber([&] { measured = reader.measure_all(); });
    if (!measured.ok()) return measured;
    std::string out;
    for (;;) {
      t_is_core_loop = true;
      const Result<bool> more = reader.read(&out, chunk_bytes);
      t_is_core_loop = false;
      if (more.status() == base::NoWait::error()) {
        fetch(reader.cold_rows(), [] {});
        run_jobs();
      } else if (!more.ok() || !*more) {
        return more.ok() ? Result<std::string>(out) : more.status();
      }
    }
  }
  Result<std::string> range(const RangeRequest& request, size_t chunk_bytes = 16 << 10) {
    t_is_core_loop = true;
    Result<mvcc::RangeAnswer> answer = mvcc::open_range(*f.store, request.SerializeAsString());
    t_is_core_loop = false;
    if (!answer.ok()) return answer.status();
    return answer->reader == nullptr ? Result<std::string>(answer->reply.fields) : drain(*answer->reader, chunk_bytes);
  }
  Result<std::string> apply(Op op, const std::string& body, Answer answer) {
    Result<mvcc::Reply> reply = mvcc::Reply();
    run_on_fiber([&] { reply = mvcc::execute(*f.store, op, body, answer); });
    if (!reply.ok()) return reply.status();
    return reply->deferred == nullptr ? Result<std::string>(reply->fields) : drain(*reply->deferred, 16 << 10);
  }

  io::MemDisk files;
  WatchedDisk disk{files};
  std::unique_ptr<storage::LevelDbEngine> engine;
  FakeLeases leases;
  Fixture f;
  std::deque<std::function<void()>> jobs;
  std::function<void()> meanwhile;  // runs while a read waits
  size_t fetches = 0, damage_reports = 0;
};

void check_equal(const Result<std::string>& got, const Result<mvcc::Reply>& expected) {
  REQUIRE(got.status().to_string() == expected.status().to_string());
  if (got.ok()) REQUIRE((*got == expected->fields));
}

RangeRequest range_of(std::string_view key, std::string_view range_end = {}) {
  RangeRequest request;
  request.set_key(std::string(key));
  request.set_range_end(std::string(range_end));
  return request;
}

TEST_CASE("cold rows: random requests get the same responses as from memory, without blocking") {
  for (uint64_t seed = 1; seed <= 4; ++seed) {
    CAPTURE(seed);
    Requests requests(seed);
    ColdStore cold(/*cold_one_in=*/seed);
    FakeLeases leases;
    leases.keys[kLease];
    Fixture warm(&leases);
    for (int round = 0; round < 80; ++round) {
      CAPTURE(round);
      const std::string txn = requests.txn(warm.store->current_revision(), /*only_reads=*/false).SerializeAsString();
      const Answer answer = requests.rng().one_in(2) ? Answer::kWanted : Answer::kDeferrable;
      check_equal(cold.apply(Op::kTxn, txn, answer), mvcc::execute(*warm.store, Op::kTxn, txn));
      if (requests.rng().one_in(2)) cold.flush();
      for (int i = 0; i < 5; ++i) {
        const RangeRequest request = requests.range_request(warm.store->current_revision());
        check_equal(cold.range(request, 1 + requests.rng().below(30'000)),
                    mvcc::execute_read(*warm.store, Op::kRange, request.SerializeAsString()));
      }
    }
    CHECK((cold.f.rows() == warm.rows()));
    CHECK(cold.leases.keys == leases.keys);
    CHECK(cold.fetches > 30);
    CHECK(cold.damage_reports == 0);
    CHECK(g_blocking_reads == 0);
  }
}

TEST_CASE("read-ahead: a list of scattered rows reads each block about once") {
  constexpr size_t kKeys = 4000;
  ColdStore cold(UINT64_MAX);
  for (size_t i = 0; i < kKeys; ++i) {
    cold.f.put("k" + std::to_string(kKeys + i * 1543 % kKeys), std::to_string(i * 2477 % kKeys) + std::string(400, 'v'));
  }
  cold.flush();
  std::vector<RangeRequest> requests(4, range_of("k", "l"));
  requests[1].set_sort_order(RangeRequest::DESCEND);
  requests[1].set_limit(3500);
  requests[2].set_min_mod_revision(500);
  requests[3].set_sort_target(RangeRequest::VALUE);
  for (const RangeRequest& request : requests) {
    CAPTURE(request.ShortDebugString());
    const Result<mvcc::Reply> expected = mvcc::execute_read(*cold.f.store, Op::kRange, request.SerializeAsString());
    cold.files.set_cold_reads(nullptr);
    g_core_reads = 0;
    check_equal(cold.range(request), expected);
    CHECK(g_core_reads < kKeys / 4);
    cold.files.set_cold_reads([reads = 0]() mutable { return ++reads % 60 == 0; });
    check_equal(cold.range(request), expected);
    cold.files.set_cold_reads([] { return true; });
    g_all_reads = 0;
    check_equal(cold.range(request), expected);
    CHECK(g_all_reads < kKeys / 4);
    CHECK(g_blocking_reads == 0);
  }
}

// Leased keys that were written out of key order. Each value is its key.
struct ScatteredStore {
  static constexpr size_t kKeys = 12'000, kKeyBytes = 200;
  ScatteredStore() {
    for (size_t i = 0; i < kKeys; ++i) cold.f.put(key(i * 1543 % kKeys), key(i * 1543 % kKeys), kLease);
    cold.f.put("z", "behind the range");
    cold.flush();
    g_all_reads = 0;
  }
  static std::string key(size_t number) { return "k" + std::to_string(kKeys + number) + std::string(kKeyBytes, '.'); }
  ColdStore cold{/*cold_one_in=*/200};
};

TEST_CASE_FIXTURE(ScatteredStore, "read-ahead: it continues across the chunks of a stream, while the keys change") {
  wire::RangeRequest request;
  request.key = "k";
  request.range_end = "l";
  mvcc::RangeStream stream(*cold.f.store, request, /*chunk_bytes=*/200'000);
  size_t keys = 0, replaced_at = SIZE_MAX;
  SUBCASE("in one store") {}
  SUBCASE("with a snapshot that replaces the store") { replaced_at = kKeys * 3 / 4; }
  for (bool more = true; more;) {
    if (keys >= replaced_at) {
      cold.flush();
      cold.leases.keys[kLease].clear();
      (void)cold.f.store->restart(std::move(*mvcc::StoreImage::read(*cold.f.backend->view())));
      replaced_at = SIZE_MAX;
      g_all_reads = 0;
    }
    cold.run_on_fiber([&] { more = stream.begin_chunk({}).value(); });
    etcdserverpb::RangeStreamResponse chunk;
    REQUIRE(chunk.ParseFromString(cold.drain(stream, 64 << 10).value()));
    for (const auto& pair : chunk.range_response().kvs()) REQUIRE(pair.value() == key(keys++));
    cold.f.put(key(keys), "changed");
  }
  CHECK(keys == kKeys);
  CHECK(g_all_reads < kKeys / 3);
  CHECK(g_blocking_reads == 0);
}

TEST_CASE_FIXTURE(ScatteredStore, "cold rows: a list of keys with leases reads no file, and neither does their deletion") {
  RangeRequest request = range_of("k", "l");
  request.set_keys_only(true);
  for (const auto target : {RangeRequest::KEY, RangeRequest::VERSION}) {
    request.set_sort_target(target);
    const Result<mvcc::Reply> expected = mvcc::execute_read(*cold.f.store, Op::kRange, request.SerializeAsString());
    g_core_reads = 0;
    check_equal(cold.range(request), expected);
    CHECK(g_core_reads == 0);
  }
  cold.run_on_fiber([&] { CHECK(cold.f.erase("k", "l") == kKeys); });
  CHECK(g_core_reads == 0);
  CHECK(cold.leases.keys[kLease].empty());
}

TEST_CASE_FIXTURE(ScatteredStore, "read-ahead: it serves the leases of keys that have since been deleted") {
  RangeRequest request = range_of("k", "l");
  request.set_keys_only(true);
  request.set_revision(cold.f.store->current_revision());
  cold.f.erase("k", "l");
  for (const auto target : {RangeRequest::KEY, RangeRequest::VERSION}) {
    request.set_sort_target(target);
    const Result<mvcc::Reply> expected = mvcc::execute_read(*cold.f.store, Op::kRange, request.SerializeAsString());
    g_all_reads = 0;
    check_equal(cold.range(request), expected);
    CHECK(g_all_reads < kKeys / 3);
  }
  CHECK(g_blocking_reads == 0);
}

TEST_CASE_FIXTURE(ScatteredStore, "cold rows: a sorted list of keys keeps its leases when a compaction frees their records") {
  RangeRequest request = range_of("k", "l");
  request.set_keys_only(true);
  request.set_sort_target(RangeRequest::MOD);
  const Result<mvcc::Reply> expected = mvcc::execute_read(*cold.f.store, Op::kRange, request.SerializeAsString());
  const Result<mvcc::RangeAnswer> list = mvcc::open_range(*cold.f.store, request.SerializeAsString());
  REQUIRE(list->reader->measure_all().ok());
  cold.f.erase("k", "l");
  cold.f.put("z", "later than the tombstones");
  cold.f.compact(cold.f.store->current_revision());
  REQUIRE(cold.f.store->index().size() == 1);
  check_equal(cold.drain(*list->reader, 16 << 10), expected);
  CHECK(g_blocking_reads == 0);
}

// Runs a transaction that compares `value` with that of each key from "k" to "l".
bool all_values_differ(ColdStore& cold, const std::string& value) {
  etcdserverpb::TxnRequest txn;
  etcdserverpb::Compare& compare = *txn.add_compare();
  compare.set_key("k");
  compare.set_range_end("l");
  compare.set_target(etcdserverpb::Compare::VALUE);
  compare.set_result(etcdserverpb::Compare::NOT_EQUAL);
  compare.set_value(value);
  etcdserverpb::TxnResponse response;
  REQUIRE(response.ParseFromString(cold.apply(Op::kTxn, txn.SerializeAsString(), Answer::kWanted).value()));
  return response.succeeded();
}

TEST_CASE_FIXTURE(ScatteredStore, "cold rows: a compare of many values reads each block about once, and misses none") {
  for (const size_t number : {size_t{0}, kKeys / 2, kKeys - 1, kKeys}) {
    CAPTURE(number);
    g_core_reads = 0;
    CHECK(all_values_differ(cold, key(number)) == (number == kKeys));
    CHECK(g_core_reads < kKeys / 8);
  }
  CHECK(cold.fetches > 0);
  CHECK(g_blocking_reads == 0);
}

TEST_CASE("cold rows: a compare of more values than one batch holds reads both batches") {
  constexpr size_t kKeys = mvcc::ReadAhead::kPairsMax + 3000;
  ColdStore cold(/*cold_one_in=*/200);
  for (size_t i = 0; i < kKeys; ++i) cold.f.put("k" + std::to_string(kKeys + i), std::to_string(i));
  cold.flush();
  for (const size_t number : {kKeys / 2, mvcc::ReadAhead::kPairsMax, kKeys - 1, kKeys}) {
    CAPTURE(number);
    CHECK(all_values_differ(cold, std::to_string(number)) == (number == kKeys));
  }
}

TEST_CASE("cold rows: rows that lie several blocks apart cost about one block each") {
  constexpr int64_t kKeys = 12'000;
  constexpr size_t kBlockBytes = 4500;
  ColdStore cold(UINT64_MAX);
  std::function<bool(int64_t)> is_wanted = [](int64_t i) { return i % 20 == 0; };
  SUBCASE("in every other block") {}
  SUBCASE("at random") {
    is_wanted = [rng = base::Rng(1)](int64_t) mutable { return rng.one_in(50); };
  }
  std::vector<mvcc::ColdRows::Row> rows;
  std::vector<std::string> values;
  for (int64_t i = 0; i < kKeys; ++i) {
    const std::string key = "k" + std::to_string(i), value = std::string(400, 'v') + key;
    cold.f.put(key, value);
    if (!is_wanted(i)) continue;
    rows.push_back({cold.f.store->index().find(key)->newest});
    values.push_back(value);
  }
  cold.flush();
  g_core_bytes = 0;
  t_is_core_loop = true;
  mvcc::ColdRows::read(*cold.f.backend->view(), rows);
  t_is_core_loop = false;
  CHECK(g_core_bytes < kBlockBytes * rows.size() * 5 / 4);
  for (size_t i = 0; i < rows.size(); ++i) CHECK((rows[i].pair != nullptr && rows[i].pair->ends_with(values[i])));
}

TEST_CASE("read-ahead: lists share one memory limit, and a trimmed list gives its share back") {
  constexpr size_t kKeys = 2500, kLists = 10, kChunkBytes = 64 << 10;
  ColdStore cold(UINT64_MAX);
  cold.f.store->set_fetcher(nullptr);
  for (size_t i = 0; i < kKeys; ++i) {
    cold.f.put("k" + std::to_string(kKeys + i * 1543 % kKeys), std::to_string(i) + std::string(i % 2 == 0 ? 100 : 5000, 'v'));
  }
  cold.flush();
  const std::string request = range_of("k", "l").SerializeAsString();
  std::vector<mvcc::RangeAnswer> lists;
  std::vector<std::string> texts;
  const auto begin_list = [&] {
    auto& reader = *lists.emplace_back(std::move(mvcc::open_range(*cold.f.store, request).value())).reader;
    REQUIRE(reader.measure_all().ok());
    for (std::string& text = texts.emplace_back(); text.size() < 8 * kChunkBytes;)
      REQUIRE(reader.read(&text, kChunkBytes).value());
    return reader.held_bytes();
  };
  const size_t limit = cold.f.store->options().sorted_value_bytes_max, alone = begin_list();
  REQUIRE(kLists * alone > limit);
  size_t held = alone;
  while (lists.size() < kLists) held += begin_list();
  CHECK(held <= limit);

  lists[0].reader->trim(mvcc::ResponseReader::Trim::kBuffers);
  CHECK(lists[0].reader->held_bytes() == 0);
  CHECK(begin_list() == alone);
  const Result<mvcc::Reply> expected = mvcc::execute_read(*cold.f.store, Op::kRange, request);
  for (const size_t i : {0, 3, 9}) check_equal(texts[i] + cold.drain(*lists[i].reader, kChunkBytes).value(), expected);
}

TEST_CASE("cold rows: a list of many steps keeps its revision while it is overwritten, compacted and collected") {
  for (const size_t value_bytes : {20, 3000}) {
    for (const bool keys_only : {false, true}) {
      CAPTURE(value_bytes);
      CAPTURE(keys_only);
      ColdStore cold(1);
      for (int i = 0; i < 1200; ++i) cold.f.put("k" + std::to_string(i * 7 % 1200), std::string(value_bytes, 'v'), kLease);
      RangeRequest request = range_of("k", "l");
      request.set_keys_only(keys_only);
      request.set_revision(cold.f.store->current_revision());
      // Only the leases of replaced versions are read from the rows.
      for (int i = 0; keys_only && i < 1200; ++i) cold.f.put("k" + std::to_string(i), "");
      cold.flush();
      const Result<mvcc::Reply> expected = mvcc::execute_read(*cold.f.store, Op::kRange, request.SerializeAsString());
      cold.meanwhile = [&cold] {
        if (cold.f.erase("k", "l") == 0) return;
        cold.f.compact(cold.f.store->current_revision());
        cold.flush();
        while (cold.engine->collect_value_garbage(storage::Engine::GcLevel::kFull).value()) {
        }
      };
      check_equal(cold.range(request, 128 << 10), expected);
      CHECK(cold.fetches >= 3);
      CHECK(cold.f.store->keys() == 0);
      CHECK(g_blocking_reads == 0);
    }
  }
}

TEST_CASE("cold rows: whole pairs are fetched up to the long one that ends a step") {
  ColdStore cold(1);
  for (const char* name : {"m1", "m2", "m3"}) cold.f.put(name, std::string(200'000, 'v'));
  cold.flush();
  wire::RangeRequest request;
  request.key = "m";
  request.range_end = "n";
  mvcc::RangeReader reader(*cold.f.store, request, cold.f.store->current_revision());
  std::vector<mvcc::PairBytes> pairs;
  cold.run_on_fiber([&] { CHECK((reader.measure_all().ok() && reader.read_all(&pairs).ok())); });
  CHECK(pairs.size() == 3);
  RangeRequest sorted = range_of("m", "n");
  sorted.set_sort_target(RangeRequest::VALUE);
  check_equal(cold.range(sorted), mvcc::execute_read(*cold.f.store, Op::kRange, sorted.SerializeAsString()));
  CHECK(g_blocking_reads == 0);
}

TEST_CASE("cold rows: a put with prev_kv is applied without waiting for the previous value") {
  ColdStore cold(1);
  cold.f.put("key", "old");
  cold.flush();
  etcdserverpb::PutRequest put;
  put.set_key("key");
  put.set_prev_kv(true);
  Result<mvcc::Reply> reply = mvcc::Reply();
  base::Fiber fiber([&] { reply = mvcc::execute(*cold.f.store, Op::kPut, put.SerializeAsString(), Answer::kDeferrable); });
  REQUIRE(fiber.resume());
  REQUIRE(reply->deferred != nullptr);
  reply->fields = cold.drain(*reply->deferred, 1000).value();
  CHECK(parse_reply<etcdserverpb::PutResponse>(*reply).prev_kv().value() == "old");
  CHECK(g_blocking_reads == 0);
}

TEST_CASE("cold rows: a fiber that cannot wait any longer reads the row itself") {
  ColdStore cold(1);
  cold.f.put("key", "old");
  cold.flush();
  etcdserverpb::PutRequest put;
  put.set_key("key");
  put.set_ignore_value(true);
  base::Fiber fiber([&] { CHECK(mvcc::execute(*cold.f.store, Op::kPut, put.SerializeAsString()).ok()); });
  REQUIRE_FALSE(fiber.resume());
  CHECK(fiber.resume_unbounded());
  cold.run_jobs();
  const etcdserverpb::RangeResponse now = cold.f.range(range_of("key")).value();
  CHECK(now.kvs(0).version() == 2);
  CHECK(now.kvs(0).value() == "old");
}

TEST_CASE("cold rows: a damaged value is reported, and the read fails") {
  ColdStore cold(1);
  cold.f.put("key", std::string(5000, 'v'));
  cold.flush();
  cold.files.damage_for_test("/store/00000001.values", 2500, 1);
  const Status error = cold.range(range_of("key")).status();
  CHECK(error.code() == Code::kUnavailable);
  CHECK(error.text().starts_with("etcdserver: this member cannot read key \"key\": damaged value in /store/"));
  CHECK(cold.damage_reports > 0);
}

TEST_CASE("cold rows: previous values reach a watcher through a catch-up, also those written during it") {
  Forward forward;
  ColdStore cold(1, &forward);
  for (const char* key : {"a", "b"}) cold.f.put(key, "old");
  cold.flush();
  Sink sink;
  mvcc::WatchHub hub(*cold.f.store, 1);
  forward.hub = &hub;
  mvcc::WatchStream* const stream = hub.open(sink);
  mvcc::WatchRequest request = watch_of("a", "z");
  request.prev_kv = true;
  REQUIRE(hub.watch(stream, request).ok());
  t_is_core_loop = true;
  cold.f.put("a", "new");
  CHECK(sink.queue.empty());
  const std::unique_ptr<mvcc::WatchCatchUp> catch_up = hub.work();
  cold.f.put("b", "new");
  do {
    t_is_core_loop = false;
    if (catch_up->wants_read()) catch_up->read();
    t_is_core_loop = true;
  } while (!catch_up->step());
  t_is_core_loop = false;
  CHECK(sink.take() == std::vector<std::string>{"0@4 PUT a=new/4(old)", "0@5 PUT b=new/5(old)"});
  CHECK(hub.statistics().slow_watchers == 0);
  CHECK(g_blocking_reads == 0);
  hub.close(stream);
}

// Keeps the pages of a long revision for the test to read.
struct PageKeeper final : mvcc::WatchSink {
  bool full() const override { return false; }
  void events(const mvcc::WatchEvents&) override { FAIL("the revision came whole"); }
  void long_events(const mvcc::LongWatchEvents& events) override { pages = events.pages; }
  void progress(int64_t, int64_t) override {}
  void compacted(int64_t, int64_t) override { FAIL("the watcher was cancelled"); }
  void failed(int64_t, const base::Status& error) override { FAIL(error.to_string()); }
  std::shared_ptr<const mvcc::WatchPages> pages;
};

// A stream that reads pages as the member does.
struct PageStream {
  explicit PageStream(const std::shared_ptr<const mvcc::WatchPages>& pages) : reader(pages, 0, pages->pages()) {}
  void ask(ColdStore& cold) {
    if (reader.at_end() || std::exchange(is_waiting, true)) return;
    const auto offload = [&cold](const std::function<void()>& work, const std::function<void()>& done) {
      cold.jobs.insert(cold.jobs.end(), {work, done});
    };
    reader.next(offload, [this](const Result<mvcc::WatchBody>& page) {
      REQUIRE(page.ok());
      if (*page != nullptr) events += **page;
      is_waiting = false;
    });
  }
  mvcc::PageReader reader;
  std::string events;
  bool is_waiting = false;
};

TEST_CASE("cold rows: a long revision is measured and encoded without blocking, for streams that share the work") {
  constexpr int kKeys = 300;
  const auto key_of = [](int i) { return "k" + std::to_string(1000 + i * 7 % kKeys); };
  Forward forward;
  ColdStore cold(1, &forward);
  for (int i = 0; i < kKeys; ++i) cold.f.put(key_of(i), std::string(2000, 'o') + std::to_string(i));
  mvcc::Store::WriteTxn write(*cold.f.store);
  for (int i = 0; i < kKeys; ++i) write.put(key_of(i), std::string(2000, 'n') + std::to_string(i), LeaseId());
  write.commit();
  cold.flush();
  mvcc::WatchLimits limits;
  limits.long_rows = limits.long_step = 50;
  PageKeeper sink;
  mvcc::WatchHub hub(*cold.f.store, 1, limits);
  mvcc::WatchStream* const stream = hub.open(sink);
  mvcc::WatchRequest request = watch_of("k", "l", cold.f.store->current_revision());
  request.prev_kv = true;
  REQUIRE(hub.watch(stream, request).ok());
  const std::unique_ptr<mvcc::WatchCatchUp> catch_up = hub.work();
  do {
    t_is_core_loop = false;
    if (catch_up->wants_read()) catch_up->read();
    t_is_core_loop = true;
  } while (!catch_up->step());
  PageStream first(sink.pages), second(sink.pages);
  while (!first.reader.at_end() || !second.reader.at_end()) {
    first.ask(cold);
    second.ask(cold);
    CHECK(cold.jobs.size() <= 2);
    // A revision whose job waits for the disk is not idle.
    for (int i = 0; i < 2 && !cold.jobs.empty(); ++i) CHECK(hub.rest_long_revisions());
    cold.run_jobs();
  }
  t_is_core_loop = false;
  CHECK(g_blocking_reads == 0);
  CHECK((first.events == second.events));
  etcdserverpb::WatchResponse response;
  REQUIRE(response.ParseFromString(first.events));
  REQUIRE(response.events_size() == kKeys);
  for (int i = 0; i < kKeys; ++i) {
    CHECK(response.events(i).kv().value() == std::string(2000, 'n') + std::to_string(i));
    CHECK(response.events(i).prev_kv().value() == std::string(2000, 'o') + std::to_string(i));
  }
  hub.close(stream);
}

TEST_CASE("hot values: a repeated list reads no file, and one scan does not fill the cache") {
  constexpr size_t kKeys = 6000, kCacheBytes = 12u << 20;
  const auto key_of = [](size_t number) { return "k" + std::to_string(10'000 + number); };
  for (const size_t stride : {1, 1543}) {
    CAPTURE(stride);
    ColdStore cold(UINT64_MAX, nullptr, kCacheBytes);
    for (size_t i = 0; i < kKeys; ++i) cold.f.put(key_of(i * stride % kKeys), std::string(i % 50 == 0 ? 9000 : 500, 'v'));
    cold.flush();
    (void)cold.f.store->restart(std::move(*mvcc::StoreImage::read(*cold.f.backend->view())));
    for (size_t first = 0; first < kKeys; first += 200) REQUIRE(cold.range(range_of(key_of(first), key_of(first + 200))).ok());
    for (int i = 0; i < 2; ++i) REQUIRE(cold.range(range_of("k", "l")).ok());
    CHECK(cold.f.store->hot_bytes() <= kCacheBytes / 16);

    const auto check_repeats = [](const std::function<Result<std::string>()>& read) {
      const std::string first = read().value();
      CHECK((read().value() == first));
      g_core_reads = 0;
      CHECK((read().value() == first));
      CHECK(g_core_reads == 0);
    };
    std::vector<RangeRequest> lists{range_of(key_of(1000), key_of(3000)), range_of(key_of(3000), key_of(4000)),
                                    range_of(key_of(4000), key_of(5000))};
    lists[1].set_sort_target(RangeRequest::MOD);
    lists[2].set_sort_target(RangeRequest::VALUE);
    lists[2].set_sort_order(RangeRequest::ASCEND);
    lists[2].set_limit(10);
    for (const RangeRequest& list : lists) check_repeats([&] { return cold.range(list); });
    etcdserverpb::TxnRequest txn;
    etcdserverpb::Compare& compare = *txn.add_compare();
    compare.set_key(key_of(5000));
    compare.set_range_end("l");
    compare.set_target(etcdserverpb::Compare::VALUE);
    compare.set_result(etcdserverpb::Compare::GREATER);
    check_repeats([&] { return cold.apply(Op::kTxn, txn.SerializeAsString(), Answer::kWanted); });
  }
}

TEST_CASE("hot values: a list counts as repeated until other lists have added up to the size of the cache") {
  constexpr size_t kCacheBytes = 8u << 20, kListsPerCache = 8;
  for (const size_t others : {size_t{0}, kListsPerCache - 1, kListsPerCache}) {
    CAPTURE(others);
    mvcc::HotValues cache(kCacheBytes);
    const auto admits = [&cache](size_t list_id) {
      return cache.admits_list(list_id, /*pairs=*/1, kCacheBytes / kListsPerCache - mvcc::HotValues::kOverheadBytes);
    };
    for (size_t list_id = 0; list_id <= others; ++list_id) CHECK_FALSE(admits(list_id));
    CHECK(admits(0) == (others < kListsPerCache));
    CHECK(admits(0));
  }
}

TEST_CASE("hot values: only reads make the cache grow beyond its initial size") {
  constexpr size_t kInitial = mvcc::HotValues::kInitialBytesMax, kLimit = kInitial + (8u << 20);
  Fixture f(nullptr, nullptr, {kLimit, 0});
  for (int i = 0; i < 48; ++i) f.put(std::to_string(i), std::string(1u << 20, 'v'));
  CHECK(f.store->hot_bytes() <= kInitial);
  for (int i = 0; i < 48; ++i) REQUIRE(mvcc::open_range(*f.store, range_of(std::to_string(i)).SerializeAsString()).ok());
  CHECK(f.store->hot_bytes() > kInitial + (4u << 20));
  CHECK(f.store->hot_bytes() <= kLimit);
}

}  // namespace
}  // namespace cold_rows_test
