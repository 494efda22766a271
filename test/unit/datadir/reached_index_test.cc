// What the damaged recent writes of a store still say about its last entry.
#include "datadir/repair/reached_index.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <string>

#include "base/bytes.h"
#include "datadir/proof/last_request.h"
#include "io/mem_disk.h"
#include "storage/keyspace.h"
#include "storage/leveldb/leveldb_engine.h"
#include "storage/leveldb/leveldb_records.h"
#include "unit/quiet_log.h"

namespace reached_index_test {
namespace {

using base::Index;

constexpr const char* kStore = "/member/store";

// Two writes, which end at the entries 100 and 300. The second has `rows` values that look like the row of a higher index.
std::string write_store(io::MemDisk& disk, int rows) {
  const auto engine = storage::LevelDbEngine::open(disk, kStore);
  for (const uint64_t index : {100, 300}) {
    storage::WriteBatch batch;
    std::string number, forged = "\1\x11jconsistent_index\x08";
    base::append_be64(number, index);
    base::append_be64(forged, 9999);
    for (int i = 0; index == 300 && i < rows; ++i) batch.put("f" + std::to_string(i), forged + "and more");
    batch.put("jconsistent_index", number);
    batch.put(storage::kLastRequestKey, datadir::encode_last_request({Index(index), 0x12345678}, Index(index), base::Term(2)));
    REQUIRE(engine.value()->write(batch, true).ok());
  }
  const std::vector<std::string> names = disk.list(kStore).value();
  return io::join(kStore, *std::ranges::find_if(names, storage::is_log_name));
}

TEST_CASE("reached index: no flipped bit hides or raises it") {
  const QuietLog quiet;
  io::MemDisk disk;
  const std::string path = write_store(disk, 1);
  CHECK(datadir::index_behind_damage(disk, kStore) == Index(0));
  for (uint64_t bit = 0; bit < 8 * disk.stat(path)->size_bytes; ++bit) {
    CAPTURE(bit);
    disk.damage_for_test(path, bit / 8, static_cast<uint8_t>(1 << bit % 8));
    CHECK(datadir::index_behind_damage(disk, kStore) == Index(300));
    disk.damage_for_test(path, bit / 8, static_cast<uint8_t>(1 << bit % 8));
  }
}

TEST_CASE("reached index: a write of several blocks counts if it is damaged, but not if it is unfinished") {
  const QuietLog quiet;
  io::MemDisk disk;
  const std::string path = write_store(disk, 2000);
  const uint64_t size = disk.stat(path)->size_bytes;
  const auto file = disk.open(path, io::OpenMode::kReadWrite);
  REQUIRE(file.value()->write_at(4096, std::string(4096, '\0')).ok());
  CHECK(datadir::index_behind_damage(disk, kStore) == Index(300));
  for (uint64_t end = size / 512 * 512; end >= 512; end -= 512) {
    CAPTURE(end);
    for (const uint64_t length : {end, size}) {  // The rest is missing, or zeros.
      REQUIRE(file.value()->truncate(length).ok());
      CHECK(datadir::index_behind_damage(disk, kStore) == Index(0));
    }
  }
}

TEST_CASE("reached index: the tables have it without a manifest") {
  const QuietLog quiet;
  io::MemDisk disk;
  write_store(disk, 1);
  REQUIRE(storage::LevelDbEngine::open(disk, kStore).ok());
  const std::vector<std::string> names = disk.list(kStore).value();
  for (const std::string& name : names) {
    if (name.starts_with("MANIFEST-")) disk.damage_for_test(io::join(kStore, name), 10, 1);
  }
  CHECK(datadir::index_in_remains(disk, "/member") == Index(300));
}

}  // namespace
}  // namespace reached_index_test
