// The rare paths of the LevelDB engine and of salvage: each case provokes one, then checks the rows.
#include <doctest/doctest.h>

#include <algorithm>
#include <functional>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "base/bytes.h"
#include "base/crc32c.h"
#include "base/rng.h"
#include "io/disk_wrappers.h"
#include "io/mem_disk.h"
#include "storage/bolt/buckets.h"
#include "storage/leveldb/leveldb_engine.h"
#include "storage/leveldb/leveldb_records.h"
#include "storage/salvage/overlay_engine.h"
#include "storage/salvage/salvage_engine.h"
#include "unit/quiet_log.h"

namespace leveldb_recovery_test {
namespace {

using base::Code;
using base::Result;
using base::Status;
using Rows = std::map<std::string, std::string>;

constexpr const char* kStore = "/store";

// Runs once, before this thread's next read of a file. LevelDB's own thread is not affected.
thread_local std::function<void()> before_next_read;

class HookedDisk final : public io::ForwardingDisk {
 public:
  using ForwardingDisk::ForwardingDisk;
  Result<std::unique_ptr<io::File>> open(const std::string& path, io::OpenMode how, uint32_t mode) override {
    if (path.ends_with(".values") && how == io::OpenMode::kRead) {
      ++value_opens;
      if (std::exchange(fails_value_open, false)) return Status(Code::kResourceExhausted, "too many open files");
    }
    return ForwardingDisk::open(path, how, mode);
  }

  size_t value_opens = 0;
  bool fails_value_open = false;

 private:
  class HookedFile final : public io::ForwardingFile {
   public:
    using ForwardingFile::ForwardingFile;
    Result<size_t> read_at(uint64_t offset, char* into, size_t n) const override {
      if (before_next_read) std::exchange(before_next_read, nullptr)();
      return ForwardingFile::read_at(offset, into, n);
    }
  };
  std::unique_ptr<io::File> wrap(std::unique_ptr<io::File> file) override {
    return std::make_unique<HookedFile>(std::move(file));
  }
};

Rows read_all(const storage::Engine& engine) {
  Rows rows;
  const auto row = engine.iterate();
  for (row->seek(""); row->valid(); row->next()) rows.emplace(row->key(), row->value());
  REQUIRE(row->status().ok());
  return rows;
}

std::string numbered_key(char bucket, uint64_t n) {
  std::string key(1, bucket);
  base::append_be64(key, n);
  return key;
}

// A valid log record of one fragment.
std::string framed(const std::string& data) {
  const std::string typed = "\x01" + data;
  const uint32_t crc = storage::masked_crc(base::crc32c(typed));
  std::string record;
  for (int shift = 0; shift < 32; shift += 8) record += static_cast<char>(crc >> shift);
  record += static_cast<char>(data.size());
  record += static_cast<char>(data.size() >> 8);
  return record + typed;
}

// A store and the rows that it should have.
struct ModelStore {
  void open() {
    engine.reset();
    auto opened = storage::LevelDbEngine::open(hooked, kStore, options);
    REQUIRE_MESSAGE(opened.ok(), opened.status().to_string());
    engine = std::move(*opened);
  }
  void put(char bucket, uint64_t count, size_t value_bytes) {
    storage::WriteBatch batch;
    for (uint64_t i = 0; i < count; ++i) {
      const std::string key = numbered_key(bucket, i);
      batch.put(key, rows[key] = key + std::string(value_bytes, 'v'));
    }
    REQUIRE(engine->write(batch, true).ok());
  }
  void flush() { REQUIRE(engine->compact("", "").ok()); }
  // Closes the store with one table and one log.
  void fill_and_close() {
    open();
    put('a', 10, 20);
    flush();
    put('b', 10, 20);
    engine.reset();
  }
  // Leaves the first value file with two live values of five.
  void fill_value_file() {
    options.value_file_bytes = 32 << 10;
    open();
    put('a', 5, 5000);
    storage::WriteBatch batch;
    for (uint64_t i = 0; i < 5; i += 2) {
      batch.erase(numbered_key('a', i));
      rows.erase(numbered_key('a', i));
    }
    REQUIRE(engine->write(batch, true).ok());
    flush();
    open();
  }
  void collect_garbage() {
    for (Result<bool> more = true; *more;) {
      more = engine->collect_value_garbage(storage::Engine::GcLevel::kFull);
      REQUIRE_MESSAGE(more.ok(), more.status().to_string());
    }
    CHECK_FALSE(*io::exists(disk, io::join(kStore, "00000001.values")));
  }

  // The last file whose name has `part`.
  std::string path_with(std::string_view part) {
    const std::vector<std::string> names = *disk.list(kStore);
    const auto found = std::find_if(names.rbegin(), names.rend(),
                                    [part](const std::string& name) { return name.find(part) != std::string::npos; });
    REQUIRE(found != names.rend());
    return io::join(kStore, *found);
  }
  std::string content(const std::string& path) { return *io::read_file(disk, path, 1 << 20); }
  void append(const std::string& path, const std::string& bytes) {
    REQUIRE(io::write_file_durably(disk, path, content(path) + bytes).ok());
  }
  void damage_last_byte(const std::string& path) { disk.damage_for_test(path, content(path).size() - 1, 1); }
  Rows files() {
    Rows all;
    const std::vector<std::string> names = *disk.list(kStore);
    for (const std::string& name : names) all[name] = content(io::join(kStore, name));
    return all;
  }
  // A refused start changes no file: the next start must be refused too, and salvage must see the original damage.
  void check_refused(std::string_view reason, Code code = Code::kDataLoss) {
    const Rows before = files();
    const Status status = storage::LevelDbEngine::open(disk, kStore, options).status();
    CHECK(status.code() == code);
    CHECK_MESSAGE(status.text().find(reason) != std::string_view::npos, status.to_string());
    CHECK(files() == before);
  }
  std::unique_ptr<storage::SalvageEngine> salvage() {
    auto remains = storage::SalvageEngine::open(disk, kStore);
    REQUIRE(remains.ok());
    return std::move(*remains);
  }

  const QuietLog quiet;
  io::MemDisk disk;
  HookedDisk hooked{disk};
  storage::LevelDbOptions options;
  std::unique_ptr<storage::LevelDbEngine> engine;
  Rows rows;
};

TEST_CASE("leveldb recovery: a malformed manifest record is refused, and salvage reads all tables") {
  // An unknown field, an unfinished number, and a length beyond the record.
  for (const char* edit : {"\x63", "\x02\x80", "\x01\x7f"}) {
    ModelStore store;
    store.fill_and_close();
    store.append(store.path_with("MANIFEST"), framed(edit));
    store.check_refused("not a version edit");
    CHECK(read_all(*store.salvage()) == store.rows);
  }
}

TEST_CASE("leveldb recovery: a torn manifest record is ignored by salvage and truncated by a start") {
  ModelStore store;
  store.fill_and_close();
  store.append(store.path_with("MANIFEST"), framed("\x03\x7f").substr(0, 8));
  const auto remains = store.salvage();
  CHECK(read_all(*remains) == store.rows);
  CHECK(remains->repaired().empty());
  store.open();
  CHECK(read_all(*store.engine) == store.rows);
}

TEST_CASE("leveldb recovery: a damaged last manifest record that was in effect loses no row in salvage") {
  ModelStore store;
  store.fill_and_close();
  store.damage_last_byte(store.path_with("MANIFEST"));
  store.check_refused("is missing");
  CHECK(read_all(*store.salvage()) == store.rows);
}

TEST_CASE("leveldb recovery: a table of the wrong size is refused, and salvage reads its blocks") {
  ModelStore store;
  store.fill_and_close();
  const std::string table = store.path_with(".ldb"), bytes = store.content(table);
  REQUIRE(io::write_file_durably(store.disk, table, bytes.substr(0, bytes.size() - 1)).ok());
  store.check_refused("bytes instead of");
  CHECK(read_all(*store.salvage()) == store.rows);
}

TEST_CASE("leveldb recovery: logs that end before the manifest's sequence number are refused") {
  ModelStore store;
  store.fill_and_close();
  store.append(store.path_with("MANIFEST"), framed("\x04\x7f"));
  store.check_refused("end before sequence 127");
  CHECK(read_all(*store.salvage()) == store.rows);
}

TEST_CASE("leveldb recovery: a store of an unknown format is refused and left alone") {
  ModelStore store;
  store.fill_and_close();
  store.append(store.path_with("MANIFEST"), framed("\x01\x05newer"));
  store.check_refused("with this version of etcd: newer", Code::kFailedPrecondition);
}

TEST_CASE("leveldb recovery: a damaged last record is not taken for torn if a later log has data") {
  ModelStore store;
  store.fill_and_close();
  store.damage_last_byte(store.path_with(".recent"));
  REQUIRE(io::write_file_durably(store.disk, io::join(kStore, "000099.recent"), "torn").ok());
  store.check_refused("000099.recent has data");
  const auto remains = store.salvage();
  REQUIRE(remains->ends_early().has_value());
  CHECK(remains->ends_early()->text() == "writes are missing before it: /store/000099.recent at offset 0");
  std::erase_if(store.rows, [](const auto& row) { return row.first.front() == 'b'; });
  CHECK(read_all(*remains) == store.rows);
}

TEST_CASE("leveldb recovery: a long record of which only the later fragments reached the disk is truncated") {
  ModelStore store;
  store.open();
  store.put('a', 10, 20);
  const Rows before = store.rows;
  const std::string log = store.path_with(".recent");
  const size_t start = store.content(log).size();
  store.put('b', 100, 900);  // three blocks of the log
  store.engine.reset();
  store.disk.damage_for_test(log, start + 100, 1);
  CHECK(read_all(*store.salvage()) == before);
  store.open();
  CHECK(read_all(*store.engine) == before);
}

TEST_CASE("leveldb recovery: rows written ahead are rolled back in several writes, with a power cut at any of them") {
  ModelStore store;
  store.options.rollback_batch_bytes = 200;
  store.open();
  store.put('f', 3, 20);
  storage::WriteBatch ahead;
  for (uint64_t i = 3; i < 100; ++i) ahead.put(numbered_key('f', i), "uncommitted");
  REQUIRE(store.engine->write_ahead(ahead).ok());
  store.flush();
  store.engine.reset();
  base::Rng rng(1);
  for (uint64_t changes = 0;; ++changes) {
    CAPTURE(changes);
    const std::unique_ptr<io::MemDisk> disk = store.disk.clone();
    disk->lose_power_after(changes);
    const bool has_finished = storage::LevelDbEngine::open(*disk, kStore, store.options).ok();
    disk->power_cut(rng);
    const auto engine = storage::LevelDbEngine::open(*disk, kStore, store.options);
    REQUIRE_MESSAGE(engine.ok(), engine.status().to_string());
    CHECK(read_all(**engine) == store.rows);
    if (has_finished) break;
  }
  // The new log has a record for each write of the rollback.
  store.open();
  const std::string log = store.content(store.path_with(".recent"));
  size_t writes = 0;
  for (storage::RecordReader reader(log); reader.next();) ++writes;
  CHECK(writes > 3);
}

TEST_CASE("leveldb recovery: a value file that cannot be opened for a walk is collected through the rows") {
  ModelStore store;
  store.fill_value_file();
  CHECK(read_all(*store.engine) == store.rows);  // Reads of values now have an open descriptor.
  store.hooked.fails_value_open = true;
  store.collect_garbage();
  CHECK_FALSE(store.hooked.fails_value_open);
  store.open();
  CHECK(read_all(*store.engine) == store.rows);
}

TEST_CASE("leveldb recovery: a get reads its row again if the value was moved meanwhile") {
  ModelStore store;
  store.fill_value_file();
  before_next_read = [&store] { store.collect_garbage(); };
  std::string value;
  const Result<bool> found = store.engine->get(numbered_key('a', 1), &value);
  CHECK_FALSE(static_cast<bool>(std::exchange(before_next_read, nullptr)));
  REQUIRE_MESSAGE(found.ok(), found.status().to_string());
  CHECK(value == store.rows.at(numbered_key('a', 1)));
}

TEST_CASE("leveldb recovery: with more value files than descriptors, files are closed and opened again") {
  ModelStore store;
  store.options.open_files_max = 8;
  store.options.value_file_bytes = 8 << 10;
  store.open();
  for (const char bucket : {'a', 'b', 'c', 'd'}) store.put(bucket, 2, 5000);
  CHECK(read_all(*store.engine) == store.rows);
  const size_t opens = store.hooked.value_opens;
  CHECK(read_all(*store.engine) == store.rows);
  CHECK(store.hooked.value_opens > opens);
}

TEST_CASE("import: the rows of an unknown bucket are counted and left out, and later buckets are imported") {
  class ThreeBuckets final : public storage::bolt::Rows {
   public:
    bool next() override { return ++at_ <= names_.size(); }
    std::string_view bucket() const override { return names_[at_ - 1]; }
    std::string_view key() const override { return "k"; }
    std::string_view value() const override { return bucket(); }
    const Status& status() const override { return status_; }

   private:
    const std::vector<std::string> names_ = {"alarm", "junk", "meta"};
    size_t at_ = 0;
    Status status_;
  } source;
  storage::MemoryEngine engine;
  const Result<storage::bolt::Imported> imported = storage::bolt::import_rows(source, engine);
  REQUIRE(imported.ok());
  CHECK(imported->skipped == 1);
  CHECK(read_all(engine) == Rows{{"ak", "alarm"}, {"jk", "meta"}});
}

TEST_CASE("salvage engine: compressed tables are read, and a changed byte in them is corrected") {
  ModelStore store;
  store.options.snappy = true;
  store.open();
  store.put('a', 50, 500);
  store.flush();
  store.engine.reset();
  const std::string table = store.path_with(".ldb");
  REQUIRE(store.content(table).size() < 50 * 500 / 2);
  store.disk.damage_for_test(table, 30, 0x55);
  const auto remains = store.salvage();
  CHECK(read_all(*remains) == store.rows);
  CHECK(remains->repaired().size() == 1);
  CHECK(remains->lost().empty());
}

TEST_CASE("salvage engine: a missing table between two others loses only its rows, which another source can supply") {
  ModelStore store;
  store.open();
  std::vector<std::string> tables;
  for (const char bucket : {'a', 'b', 'c'}) {
    store.put(bucket, 5, 20);
    store.flush();
    tables.push_back(store.path_with(".ldb"));
  }
  store.engine.reset();
  REQUIRE(store.disk.unlink(tables[1]).ok());
  const auto remains = store.salvage();
  CHECK(read_all(*remains).size() == 10);
  REQUIRE(remains->lost().size() == 1);
  CHECK_FALSE(remains->lost().front().hides_older);  // The tables do not overlap.

  for (uint64_t i = 0; i < 5; ++i) remains->add_row(numbered_key('b', i), store.rows.at(numbered_key('b', i)));
  remains->add_row(numbered_key('c', 4), std::nullopt);
  store.rows.erase(numbered_key('c', 4));
  CHECK(read_all(*remains) == store.rows);
  const auto row = remains->iterate();
  row->seek_to_last_before("d");
  REQUIRE(row->valid());
  CHECK(row->key() == numbered_key('c', 3));
  row->seek_to_last_before("a");
  CHECK_FALSE(row->valid());
}

TEST_CASE("salvage engine: outlines through an overlay give the whole values of both layers") {
  ModelStore store;
  store.open();
  store.put('a', 3, 5000);
  store.engine.reset();
  const auto remains = store.salvage();
  storage::OverlayEngine overlay(*remains, std::make_shared<storage::MemoryEngine>());
  storage::WriteBatch batch;
  batch.put(numbered_key('a', 1), store.rows[numbered_key('a', 1)] = "replayed");
  CHECK(remains->write(batch, true).code() == Code::kFailedPrecondition);
  REQUIRE(overlay.write(batch, true).ok());
  Rows found;
  const auto row = overlay.iterate_outlines();
  for (row->seek(""); row->valid(); row->next()) {
    std::string& value = found[std::string(row->key())];
    REQUIRE(row->read_value(&value).ok());
    CHECK(row->extend_crc(0) == base::crc32c(value));
  }
  CHECK(found == store.rows);
}

}  // namespace
}  // namespace leveldb_recovery_test
