#include "storage/leveldb/left_over.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <map>

#include "base/rng.h"
#include "io/mem_disk.h"
#include "io/overlay_disk.h"
#include "storage/keyspace.h"
#include "storage/leveldb/leveldb_engine.h"
#include "unit/quiet_log.h"

namespace left_over_test {
namespace {

using Contents = std::map<std::string, std::string>;

constexpr const char* kDir = "/store";

base::Result<std::unique_ptr<storage::LevelDbEngine>> open(io::Disk& disk) {
  storage::LevelDbOptions options;
  options.value_file_bytes = 8 << 10;
  return storage::LevelDbEngine::open(disk, kDir, options);
}

// One opening, which adds short and long values to `rows`.
void run(io::Disk& disk, const std::string& prefix, bool flushes, Contents* rows) {
  const auto engine = open(disk);
  REQUIRE(engine.ok());
  for (size_t i = 0; i < 10; ++i) {
    const std::string key = storage::row_key(storage::Bucket::kLease, prefix + std::to_string(i));
    storage::WriteBatch batch;
    batch.put(key, (*rows)[key] = std::string(i % 2 == 0 ? 5 : 3000, prefix.front()));
    REQUIRE((*engine)->write(batch, true).ok());
  }
  if (flushes) REQUIRE((*engine)->compact("", "").ok());
}

Contents rows_of(io::Disk& disk) {
  const auto engine = open(disk);
  REQUIRE_MESSAGE(engine.ok(), engine.status().to_string());
  Contents rows;
  const std::unique_ptr<storage::EngineIterator> row = (*engine)->iterate();
  for (row->seek(""); row->valid(); row->next()) rows.emplace(row->key(), row->value());
  return rows;
}

Contents files_of(io::Disk& disk) {
  Contents files;
  const base::Result<std::vector<std::string>> names = disk.list(kDir);
  for (const std::string& name : *names) files[name] = *io::read_file(disk, io::join(kDir, name), SIZE_MAX);
  return files;
}

// Returns the rows of the copy.
Contents put_copy_back(io::Disk& disk, int later_runs, bool flushes) {
  Contents copied, later;
  run(disk, "copied", false, &copied);
  const Contents copy = files_of(disk);
  for (int i = 0; i < later_runs; ++i) run(disk, "newrun" + std::to_string(i), flushes, &later);
  for (const auto& [name, bytes] : copy) REQUIRE(io::write_file_durably(disk, io::join(kDir, name), bytes).ok());
  return copied;
}

TEST_CASE("left over: a store that was copied back opens as what was copied, and no file is lost") {
  const QuietLog quiet;
  for (const auto& [later_runs, flushes] : {std::pair(1, false), std::pair(1, true), std::pair(3, false), std::pair(3, true)}) {
    io::MemDisk disk;
    const Contents copied = put_copy_back(disk, later_runs, flushes);
    const Contents before = files_of(disk);
    io::OverlayDisk overlay(disk);
    CHECK((rows_of(overlay) == copied));
    CHECK((files_of(disk) == before));
    CHECK((rows_of(disk) == copied));
    Contents after = files_of(disk);
    for (const auto& [name, bytes] : before) {
      const bool is_only_later = bytes.find("newrun") != std::string::npos;
      if (is_only_later) CHECK_MESSAGE((after[name + ".left-over-1"] == bytes), name);
    }
    CHECK((rows_of(disk) == copied));
  }
}

TEST_CASE("left over: a power cut while the files are set aside changes nothing") {
  const QuietLog quiet;
  io::MemDisk prepared;
  const Contents copied = put_copy_back(prepared, 2, false);
  for (uint64_t changes = 0;; ++changes) {
    const std::unique_ptr<io::MemDisk> disk = prepared.clone();
    disk->lose_power_after(changes);
    (void)open(*disk);
    if (!disk->lost_power()) break;
    base::Rng rng(changes);
    disk->power_cut(rng);
    CHECK_MESSAGE((rows_of(*disk) == copied), changes);
  }
}

TEST_CASE("left over: an interrupted opening leaves none") {
  const QuietLog quiet;
  io::MemDisk prepared;
  Contents rows;
  run(prepared, "kept", false, &rows);
  for (uint64_t changes = 0;; ++changes) {
    const std::unique_ptr<io::MemDisk> disk = prepared.clone();
    disk->lose_power_after(changes);
    (void)open(*disk);
    if (!disk->lost_power()) break;
    disk->power_cut([] { return true; });
    CHECK((rows_of(*disk) == rows));
    const auto is_left_over = [](const auto& file) { return file.first.find(storage::kLeftOverInfix) != std::string::npos; };
    CHECK(std::ranges::none_of(files_of(*disk), is_left_over));
  }
}

}  // namespace
}  // namespace left_over_test
