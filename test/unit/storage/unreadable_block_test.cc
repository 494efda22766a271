// The LevelDB engine on a disk on which single blocks give I/O errors.
#include <doctest/doctest.h>

#include <algorithm>
#include <atomic>
#include <map>
#include <string>
#include <thread>
#include <vector>

#include "io/disk_wrappers.h"
#include "io/mem_disk.h"
#include "storage/keyspace.h"
#include "storage/leveldb/leveldb_engine.h"
#include "storage/leveldb/long_value.h"
#include "storage/salvage/salvage_engine.h"
#include "unit/quiet_log.h"

namespace unreadable_block_test {
namespace {

using base::Result;
using base::Status;

// Fails the next reads of other threads than the test's, which are LevelDB's merges.
class MergeFaults final : public io::ForwardingDisk {
 public:
  using ForwardingDisk::ForwardingDisk;
  std::atomic<int> failures_left = 0;

 private:
  class File final : public io::ForwardingFile {
   public:
    File(std::unique_ptr<io::File> file, MergeFaults& disk) : ForwardingFile(std::move(file)), disk_(disk) {}
    Result<size_t> read_at(uint64_t offset, char* into, size_t n) const override {
      if (std::this_thread::get_id() == disk_.test_thread_ || disk_.failures_left == 0)
        return ForwardingFile::read_at(offset, into, n);
      --disk_.failures_left;
      return Status(base::Code::kInternal, "read: input/output error", base::Cause::kIoError);
    }

   private:
    MergeFaults& disk_;
  };
  std::unique_ptr<io::File> wrap(std::unique_ptr<io::File> file) override {
    return std::make_unique<File>(std::move(file), *this);
  }
  const std::thread::id test_thread_ = std::this_thread::get_id();
};

struct BlockStore {
  void open() {
    engine.reset();
    auto opened = storage::LevelDbEngine::open(faults, "/store", options);
    REQUIRE_MESSAGE(opened.ok(), opened.status().to_string());
    engine = std::move(*opened);
    engine->set_damage_handler([this](const Status& error, storage::Evidence) { reported.push_back(error); });
  }
  static std::string key_of(int number) {
    return storage::row_key(storage::Bucket::kKey, std::to_string(100'000'000 + number));
  }
  Status put(int first, int count, size_t value_bytes) {
    storage::WriteBatch batch;
    for (int i = first; i < first + count; ++i) batch.put(key_of(i), rows[i] = std::string(value_bytes, '\x07') + key_of(i));
    return engine->write(batch, true);
  }
  void fill_table() {
    open();
    REQUIRE(put(0, 400, 100).ok());
    REQUIRE(engine->compact("", "").ok());
  }
  Status merge() {
    const Status merged = engine->compact(key_of(0), key_of(1000));
    return merged.ok() ? put(1000, 1, 10) : merged;
  }
  std::string spoil(std::string_view suffix, uint64_t offset) {
    const std::vector<std::string> names = *disk.list("/store");
    std::string path =
        "/store/" + *std::ranges::find_if(names, [&](const std::string& name) { return name.ends_with(suffix); });
    disk.spoil_block_for_test(path, offset, io::MemDisk::BlockFault::kUnreadable);
    disk.drop_cache_for_test();
    return path;
  }
  std::vector<int> unreadable_rows() {
    std::vector<int> numbers;
    std::string value;
    for (const auto& [number, expected] : rows) {
      const Result<bool> found = engine->find(key_of(number), &value, nullptr);
      if (found.ok()) REQUIRE((*found && value == expected));
      if (!found.ok()) numbers.push_back(number);
    }
    return numbers;
  }
  Status rewrite(int number) {
    const storage::LongPart part = storage::find_long_part(rows[number]);
    return engine->rewrite_long_part(key_of(number), rows[number].substr(part.begin, part.bytes));
  }

  const QuietLog quiet;
  io::MemDisk disk;
  MergeFaults faults{disk};
  storage::LevelDbOptions options;
  std::vector<Status> reported;
  std::unique_ptr<storage::LevelDbEngine> engine;
  std::map<int, std::string> rows;
};

TEST_CASE_FIXTURE(BlockStore, "unreadable block: reads that fail for a moment in a merge change nothing") {
  fill_table();
  faults.failures_left = 3;
  CHECK(merge().to_string() == "OK");
  CHECK(faults.failures_left == 0);
  CHECK((unreadable_rows().empty() && reported.empty()));
}

TEST_CASE_FIXTURE(BlockStore, "unreadable block: a merge that keeps failing is reported as damage, and loses nothing") {
  options.merge_patience = std::chrono::milliseconds(100);
  fill_table();
  const std::string table = spoil(".ldb", 20'000);
  CHECK(merge().cause() == base::Cause::kIoError);
  REQUIRE_FALSE(reported.empty());
  CHECK(reported.front().text().find(table) != std::string::npos);
  disk.end_read_errors_for_test();
  rows.erase(1000);
  open();
  CHECK(unreadable_rows().empty());
}

TEST_CASE_FIXTURE(BlockStore, "unreadable block: a write that fails is not taken for damage") {
  fill_table();
  disk.fail_sync_after(0);
  CHECK(put(1000, 1, 10).cause() == base::Cause::kIoError);
  CHECK(reported.empty());
}

TEST_CASE_FIXTURE(BlockStore, "unreadable block: a scan that ends before it does not fail") {
  fill_table();
  spoil(".ldb", 30'000);
  const auto row = engine->iterate();
  int count = 0;
  for (row->seek(key_of(0)); row->valid(); row->next()) ++count;
  CHECK(count > 150);
  CHECK(row->status().cause() == base::Cause::kIoError);
}

TEST_CASE_FIXTURE(BlockStore, "damaged value: a scan that has read ahead sees its repair, and reports no damage") {
  open();
  REQUIRE(put(0, 20, 2000).ok());
  disk.damage_for_test("/store/00000001.values", 21'500, 1);
  REQUIRE(unreadable_rows() == std::vector{10});
  reported.clear();
  const std::unique_ptr<storage::EngineIterator> row = engine->iterate();
  row->seek(key_of(0));
  for (int number = 0; number < 20; ++number, row->next()) {
    REQUIRE(row->valid());
    CHECK(row->value() == rows[number]);
    if (number == 9) REQUIRE(rewrite(10).ok());
  }
  CHECK(reported.empty());
}

TEST_CASE_FIXTURE(BlockStore, "unreadable block: a value is written elsewhere, and the others in its block are not destroyed") {
  open();
  REQUIRE(put(0, 20, 1500).ok());
  REQUIRE(engine->compact("", "").ok());
  spoil(".values", 10'000);
  std::vector<int> damaged = unreadable_rows();
  REQUIRE(damaged.size() >= 3);
  CHECK(rewrite(damaged[1]).to_string() == "OK");
  damaged.erase(damaged.begin() + 1);
  CHECK(unreadable_rows() == damaged);
  engine.reset();
  disk.power_cut([] { return false; });
  open();
  CHECK(unreadable_rows() == damaged);
  SUBCASE("the error passes") { disk.end_read_errors_for_test(); }
  SUBCASE("the others are written too, and the file is collected") {
    for (const int number : damaged) CHECK(rewrite(number).ok());
    while (engine->collect_value_garbage(storage::Engine::GcLevel::kFull).value()) continue;
    CHECK(engine->check_value_files().empty());
  }
  CHECK(unreadable_rows().empty());
}

TEST_CASE_FIXTURE(BlockStore, "unreadable block: salvage reads what comes before it in a log, and a table without its index") {
  fill_table();
  for (int i = 400; i < 500; ++i) REQUIRE(put(i, 1, 100).ok());
  engine.reset();
  const std::string table = spoil(".ldb", 0);
  disk.end_read_errors_for_test();
  spoil(".ldb", disk.stat(table)->size_bytes - 1);
  spoil(".recent", 10'000);
  const auto remains = storage::SalvageEngine::open(disk, "/store");
  REQUIRE(remains.ok());
  for (const int number : {0, 200, 410}) {
    std::string value;
    (void)(*remains)->get(key_of(number), &value);
    CHECK(value == rows[number]);
  }
}

TEST_CASE_FIXTURE(BlockStore, "unreadable block: writes go on if a value file ends in one") {
  open();
  REQUIRE(put(0, 2, 5000).ok());
  spoil(".values", 10'000);
  SUBCASE("at once") {}
  SUBCASE("after a start") { open(); }
  CHECK(put(2, 2, 5000).to_string() == "OK");
  open();
  CHECK(unreadable_rows() == std::vector{1});
}

TEST_CASE_FIXTURE(BlockStore, "unreadable block: one in a recycled value file does no harm") {
  options.value_file_bytes = 32 << 10;
  open();
  REQUIRE(put(0, 8, 5000).ok());
  spoil(".values", 10'000);
  storage::WriteBatch erase;
  for (const auto& [number, value] : std::exchange(rows, {})) erase.erase(key_of(number));
  REQUIRE(engine->write(erase, true).ok());
  for (int i = 10; i < 60; ++i) REQUIRE(put(i, 1, 1500).to_string() == "OK");
  CHECK_FALSE(*io::exists(disk, "/store/00000001.values"));
  CHECK(unreadable_rows().empty());
}

}  // namespace
}  // namespace unreadable_block_test
