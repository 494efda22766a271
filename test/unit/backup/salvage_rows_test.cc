// The key index shows which rows a damaged table held.
#include "backup/salvage/salvage_rows.h"

#include <doctest/doctest.h>

#include "base/log.h"
#include "io/mem_disk.h"
#include "member/maintenance/index_files.h"
#include "mvcc/store.h"
#include "storage/leveldb/leveldb_engine.h"
#include "unit/quiet_log.h"

namespace {

constexpr const char *kDataDir = "/data", *kMemberDir = "/data/member", *kStoreDir = "/data/member/store", *kOut = "/out.db";
constexpr int kKeys = 600, kPuts = 900;

std::string key_of(int i) { return "key" + std::to_string(i % kKeys); }

// Keys that were written once or twice, some of them deleted, and an index of all of it. In tables.
void fill(io::Disk& disk) {
  auto engine = storage::LevelDbEngine::open(disk, kStoreDir);
  REQUIRE_MESSAGE(engine.ok(), engine.status().to_string());
  storage::Backend backend(**engine);
  mvcc::Store store(backend);
  REQUIRE(store.recover().ok());
  for (int i = 0; i < kPuts; ++i) {
    mvcc::Store::WriteTxn txn(store);
    txn.put(key_of(i), "value " + std::to_string(i) + std::string(40, 'x'), base::kNoLease);
    if (i % 50 == 0 && i > 0) txn.delete_range(key_of(i - 1), "");
    txn.commit();
  }
  member::IndexFiles index(backend, disk, kMemberDir, {});
  CHECK(index.load() == nullptr);
  index.begin_rows(backend.view());
  while (index.step()) {
  }
  REQUIRE(backend.commit_now().ok());
  REQUIRE((*engine)->compact("", "").ok());
}

// Zeroes part of the table that contains `text`.
void damage(io::Disk& disk, const std::string& text, size_t bytes) {
  const std::vector<std::string> names = *disk.list(kStoreDir);
  for (const std::string& name : names) {
    const std::string path = io::join(kStoreDir, name), content = *io::read_file(disk, path, 1 << 30);
    const size_t at = content.find(text);
    if (!name.ends_with(".ldb") || at == std::string::npos) continue;
    REQUIRE((*disk.open(path, io::OpenMode::kReadWrite))->write_at(at, std::string(bytes, '\0')).ok());
    return;
  }
  FAIL("no table has " << text);
}

offline::SalvageReport salvage(io::Disk& disk, bool with_index) {
  auto opened = offline::Salvage::open(disk, kDataDir, nullptr);
  REQUIRE_MESSAGE(opened.ok(), opened.status().to_string());
  const auto find = [&disk](const storage::SalvageEngine& remains) {
    return backup::find_lost_rows(remains, disk, kMemberDir);
  };
  REQUIRE((*opened)->survey(nullptr, with_index ? offline::Salvage::FindRows(find) : nullptr).ok());
  const base::Status saved = (*opened)->save(kOut, false, nullptr);
  REQUIRE_MESSAGE(saved.ok(), saved.to_string());
  return (*opened)->report();
}

}  // namespace

TEST_CASE("salvage: with the key index, a damaged block loses only the keys that it held") {
  const QuietLog quiet;
  io::MemDisk disk;
  fill(disk);
  const offline::SalvageReport intact = salvage(disk, true);
  CHECK(intact.is_complete());
  damage(disk, "value 700x", 300);
  const offline::SalvageReport without = salvage(disk, false), with = salvage(disk, true);
  CHECK(without.lost.size() > 300);
  CHECK(without.other_losses.size() == 1);
  CHECK(with.other_losses.empty());
  CHECK(with.lost.size() > 10);
  CHECK(with.lost.size() < 80);
  CHECK(with.keys + with.lost.size() == intact.keys);
  CHECK(with.revision == intact.revision);
  int64_t expected = with.lost.front().revision;
  for (const offline::LostKey& lost : with.lost) expected = std::min(expected, lost.revision);
  for (const offline::LostKey& lost : with.lost) {
    CHECK(lost.revision - expected < 80);
    CHECK(lost.key == key_of(static_cast<int>(lost.revision) - 2));
    CHECK(lost.readable == lost.revision - kKeys);
  }
}
