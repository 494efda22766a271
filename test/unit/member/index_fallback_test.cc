// The saved index when its files or the rows behind them cannot be used: the chain is discarded and written again.
#include <doctest/doctest.h>

#include "base/varint.h"
#include "io/mem_disk.h"
#include "member/maintenance/index_files.h"
#include "mvcc/index/index_compare.h"
#include "storage/leveldb/seal.h"
#include "unit/mvcc/fixture.h"
#include "unit/quiet_log.h"

namespace index_fallback_test {
namespace {

constexpr member::IndexOptions kSmallFiles{10, 1, 3};
constexpr const char* kNewestFile = "/m/index-00000004";

// A store with a chain of four files, one more than needs no merge.
struct IndexedStore {
  IndexedStore() {
    REQUIRE(io::make_dirs(disk, "/m").ok());
    for (int i = 0; i < 38; ++i) db.put("key" + std::to_string(i % 7), "value");
    save();
  }
  void save() {
    files.begin_rows(db.backend->view());
    finish();
  }
  void finish() {
    while (files.step()) {
    }
    storage::put_row(*db.backend, storage::Bucket::kMeta, "term", "1");  // Only a commit with changes writes the seal.
    REQUIRE(db.backend->commit_now().ok());
    files.remove_unused();
  }
  // Whether a start uses the saved index, which must then equal the rows.
  bool is_used() {
    storage::Backend backend(db.engine);
    const auto image = member::IndexFiles(backend, disk, "/m", kSmallFiles).load();
    if (image != nullptr) CHECK(mvcc::compare_images(*image, **mvcc::StoreImage::read(*backend.view())).ok());
    return image != nullptr;
  }
  std::string seal() const {
    std::string row;
    REQUIRE(db.engine.get(storage::kSealKey, &row).ok());
    return row;
  }

  const QuietLog quiet;
  io::MemDisk disk;
  mvcc_test::Fixture db;
  member::IndexFiles files{*db.backend, disk, "/m", kSmallFiles};
};

TEST_CASE("index files: a merge that meets a missing or corrupt file discards the chain, and the rows rebuild it") {
  for (const bool is_missing : {false, true}) {
    CAPTURE(is_missing);
    IndexedStore store;
    if (is_missing) {
      REQUIRE(store.disk.unlink(kNewestFile).ok());
    } else {
      store.disk.damage_for_test(kNewestFile, store.disk.stat(kNewestFile)->size_bytes - 1, 1);
    }
    CHECK(store.files.begin_merge() == !is_missing);  // Only the headers are read at first.
    store.finish();
    CHECK(store.files.empty());
    CHECK(store.disk.list("/m")->empty());
    CHECK_FALSE(store.is_used());
    store.save();
    CHECK(store.is_used());
  }
}

TEST_CASE("index files: they are not used if a row is missing behind them") {
  IndexedStore store;
  const int64_t lost = store.db.put("key0", "lost");
  store.db.put("key0", "newest");
  store.db.backend->erase(mvcc::RowKey({lost, 0}, false).view());
  REQUIRE(store.db.backend->commit_now().ok());
  CHECK_FALSE(store.is_used());
}

TEST_CASE("index files: those that an earlier release sealed are deleted, and the rows rebuild the index") {
  IndexedStore store;
  const datadir::IndexFile first = datadir::parse_index_seal(store.seal()).front();
  std::string legacy = "t";
  for (const uint64_t field : {uint64_t{first.number}, first.digest.bytes, uint64_t{first.digest.crc}, first.versions,
                               static_cast<uint64_t>(first.last.main), static_cast<uint64_t>(first.last.sub)}) {
    base::append_varint(legacy, field);
  }
  storage::WriteBatch sealing;
  sealing.put(storage::kSealKey, legacy);
  REQUIRE(store.db.engine.write(sealing, true).ok());
  CHECK(store.files.load() == nullptr);
  CHECK(store.disk.list("/m")->empty());
  store.save();
  CHECK(store.is_used());
}

TEST_CASE("index files: a stray file that cannot be removed does not affect the index") {
  IndexedStore store;
  REQUIRE(io::write_file_durably(store.disk, "/m/index-00000009", "stray").ok());
  store.disk.fail_change_after(0);
  CHECK(store.is_used());
  CHECK(store.disk.list("/m")->size() == 5);
  CHECK(store.is_used());
  CHECK(store.disk.list("/m")->size() == 4);
}

TEST_CASE("index files: salvage gets the sealed files only if all of them are there") {
  IndexedStore store;
  const auto sealed = member::IndexFiles::open_sealed(store.disk, "/m", store.seal());
  REQUIRE(sealed.has_value());
  CHECK(sealed->last.main == store.db.store->current_revision());
  size_t versions = 0;
  mvcc::IndexMerge records(sealed->readers, -1);
  while (mvcc::KeyRecord* record = records.next()) {
    versions += record->versions();
    mvcc::KeyRecord::free(record);
  }
  CHECK(versions == store.db.rows().size());
  CHECK_FALSE(member::IndexFiles::open_sealed(store.disk, "/m", "").has_value());
  REQUIRE(store.disk.unlink(kNewestFile).ok());
  CHECK_FALSE(member::IndexFiles::open_sealed(store.disk, "/m", store.seal()).has_value());
}

}  // namespace
}  // namespace index_fallback_test
