// The saved index equals a scan of the rows or is not used, after any mix of writes, compactions, crashes and damage.
#include "member/maintenance/index_files.h"

#include <doctest/doctest.h>

#include <algorithm>

#include "base/rng.h"
#include "io/mem_disk.h"
#include "mvcc/index/index_compare.h"
#include "storage/leveldb/seal.h"
#include "unit/mvcc/fixture.h"
#include "unit/mvcc/image_text.h"
#include "unit/quiet_log.h"
#include "unit/sized.h"

using mvcc_test::Fixture;

namespace {

constexpr member::IndexOptions kOptions{20, 1, 3};

void run(member::IndexFiles& files, Fixture& fixture) {
  files.begin_rows(fixture.backend->view());
  while (files.step()) {
  }
}

// Loads the saved index as after a kill. True if it was used; it must then equal the rows.
bool loads(storage::Engine& engine, io::Disk& disk, const member::IndexOptions& options = kOptions) {
  storage::Backend backend(engine);
  const auto image = member::IndexFiles(backend, disk, "/m", options).load();
  if (image == nullptr) return false;
  const base::Status same = mvcc::compare_images(*image, **mvcc::StoreImage::read(*backend.view()));
  CHECK_MESSAGE(same.ok(), same.to_string());
  return true;
}

// One transaction of puts and deletes over few keys, so that it often touches a key twice.
void write_random_txn(Fixture& fixture, base::Rng& rng) {
  mvcc::Store::WriteTxn txn(*fixture.store);
  for (uint64_t n = 1 + rng.below(5); n > 0; --n) {
    const std::string key = "key" + std::to_string(rng.below(12));
    if (rng.one_in(2)) {
      txn.put(key, "value", base::LeaseId(static_cast<int64_t>(rng.below(3))));
    } else {
      txn.delete_range(key, rng.one_in(5) ? "kez" : "");
    }
  }
  txn.commit();
}

void damage(io::MemDisk& disk, const std::string& path, base::Rng& rng) {
  const uint64_t size = disk.stat(path)->size_bytes, kind = size == 0 ? 0 : rng.below(3);
  if (kind == 0) REQUIRE(disk.unlink(path).ok());
  if (kind == 1) REQUIRE((*disk.open(path, io::OpenMode::kReadWrite))->truncate(rng.below(size)).ok());
  if (kind == 2) disk.damage_for_test(path, rng.below(size), static_cast<uint8_t>(1 + rng.below(255)));
}

}  // namespace

TEST_CASE("index files: after any crash they load to the same index as the rows") {
  size_t loaded = 0, merged = 0;
  for (uint64_t seed = 0; seed < sized(37, 150); ++seed) {
    CAPTURE(seed);
    base::Rng rng(seed);
    io::MemDisk disk;
    REQUIRE(io::make_dirs(disk, "/m").ok());
    Fixture fixture;
    auto files = std::make_unique<member::IndexFiles>(*fixture.backend, disk, "/m", kOptions);
    CHECK(files->load() == nullptr);
    for (uint64_t i = 50 + rng.below(600); i > 0; --i) {
      const std::string key = "key" + std::to_string(rng.below(100));
      const int64_t current = fixture.store->current_revision();
      if (rng.one_in(5)) {
        fixture.erase(key, rng.one_in(10) ? key + "9" : "");
      } else if (rng.one_in(60) && current > std::max<int64_t>(fixture.store->compact_revision(), 1)) {
        if (!files->empty()) run(*files, fixture);
        fixture.compact(current);
      } else if (rng.one_in(40)) {
        run(*files, fixture);
        if (files->begin_merge()) {
          ++merged;
          while (files->step()) {
          }
        }
      } else if (rng.one_in(10)) {
        REQUIRE(fixture.backend->commit_now().ok());
        files->remove_unused();
      } else if (rng.one_in(50)) {
        // A kill or a power cut: uncommitted rows are lost, and files that no seal lists may remain.
        fixture.store.reset();
        fixture.backend = std::make_unique<storage::Backend>(fixture.engine);
        if (rng.one_in(2)) disk.power_cut(rng);
        files = std::make_unique<member::IndexFiles>(*fixture.backend, disk, "/m", kOptions);
        const auto all = mvcc::StoreImage::read(*fixture.backend->view());
        REQUIRE(all.ok());
        if (const auto image = files->load()) {
          ++loaded;
          image->index.verify_for_test();
          CHECK(mvcc_test::text(*image) == mvcc_test::text(**all));
        }
        fixture.open();
      } else {
        fixture.put(key, std::string(rng.below(50), 'v'), rng.one_in(4) ? 1 + static_cast<int64_t>(rng.below(3)) : 0);
      }
    }
  }
  CHECK(loaded > sized(125, 500));
  CHECK(merged > sized(5, 20));
}

TEST_CASE("index files: a rewritten chain is short, and loads to the same index as the rows") {
  for (uint64_t seed = 0; seed < 20; ++seed) {
    CAPTURE(seed);
    base::Rng rng(seed);
    io::MemDisk disk;
    REQUIRE(io::make_dirs(disk, "/m").ok());
    Fixture fixture;
    member::IndexFiles files(*fixture.backend, disk, "/m", kOptions);
    for (int i = 0; i < 300; ++i) {
      fixture.put("own" + std::to_string(i), "value");
      write_random_txn(fixture, rng);
      if (i == 20) run(files, fixture);
      if (i == 100 && seed % 2 == 0) fixture.compact(fixture.store->current_revision());
    }
    REQUIRE(fixture.backend->commit_now().ok());
    files.rewrite(fixture.backend->view());
    const std::unique_ptr<mvcc::StoreImage> image = files.load_rewritten();
    REQUIRE(image != nullptr);
    CHECK(mvcc_test::text(*image) == mvcc_test::text(**mvcc::StoreImage::read(*fixture.backend->view())));
    fixture.put("later", "value");
    REQUIRE(fixture.backend->commit_now().ok());
    files.remove_unused();
    CHECK(disk.list("/m")->size() <= kOptions.files_max);
    CHECK(loads(fixture.engine, disk));

    disk.set_capacity(1);
    const QuietLog quiet;
    files.rewrite(fixture.backend->view());
    CHECK(files.load_rewritten() == nullptr);
  }
}

TEST_CASE("index files: rows replace a damaged file and its successors; a foreign seal lists no files") {
  for (uint64_t seed = 0; seed < 60; ++seed) {
    CAPTURE(seed);
    base::Rng rng(seed);
    io::MemDisk disk;
    REQUIRE(io::make_dirs(disk, "/m").ok());
    Fixture fixture;
    member::IndexFiles files(*fixture.backend, disk, "/m", kOptions);
    for (int i = 0; i < 100; ++i) fixture.put("key" + std::to_string(rng.below(50)), "value");
    run(files, fixture);
    REQUIRE(fixture.backend->commit_now().ok());
    const auto names = disk.list("/m");
    REQUIRE(names->size() == 5);
    const std::string path = io::join("/m", (*names)[rng.below(5)]);
    disk.damage_for_test(path, rng.below(disk.stat(path)->size_bytes), static_cast<uint8_t>(1 + rng.below(255)));
    const auto all = mvcc::StoreImage::read(*fixture.backend->view());

    member::IndexFiles after(*fixture.backend, disk, "/m", kOptions);
    const auto image = after.load();
    CHECK((image == nullptr) == (path == "/m/index-00000001"));
    if (image != nullptr) CHECK(mvcc_test::text(*image) == mvcc_test::text(**all));
    // New files replace the rejected ones.
    run(after, fixture);
    fixture.put("a", "b");
    REQUIRE(fixture.backend->commit_now().ok());
    member::IndexFiles last(*fixture.backend, disk, "/m", kOptions);
    const auto reloaded = last.load();
    REQUIRE(reloaded != nullptr);
    CHECK(last.rows_behind() == 1);

    storage::WriteBatch foreign;
    foreign.put(storage::kSealKey, "other");
    REQUIRE(fixture.engine.write(foreign, true).ok());
    CHECK(member::IndexFiles(*fixture.backend, disk, "/m", kOptions).load() == nullptr);
    CHECK(disk.list("/m")->empty());
  }
}

TEST_CASE("index files: a seal of another format is ignored") {
  for (const char format : {'r', 's', 't', 'u'}) {
    CAPTURE(format);
    io::MemDisk disk;
    REQUIRE(io::make_dirs(disk, "/m").ok());
    Fixture fixture;
    member::IndexFiles files(*fixture.backend, disk, "/m", kOptions);
    for (int i = 0; i < 10; ++i) fixture.put("key" + std::to_string(i), "value");
    run(files, fixture);
    REQUIRE(fixture.backend->commit_now().ok());
    std::string seal;
    REQUIRE(fixture.engine.get(storage::kSealKey, &seal).ok());
    seal[0] = format;
    storage::WriteBatch sealing;
    sealing.put(storage::kSealKey, seal);
    REQUIRE(fixture.engine.write(sealing, true).ok());
    CHECK(member::IndexFiles(*fixture.backend, disk, "/m", kOptions).load() == nullptr);
  }
}

TEST_CASE("index files: files that are ahead of the last commit are dropped") {
  io::MemDisk disk;
  REQUIRE(io::make_dirs(disk, "/m").ok());
  Fixture fixture;
  member::IndexFiles files(*fixture.backend, disk, "/m", kOptions);
  for (int i = 0; i < 40; ++i) fixture.put("key" + std::to_string(i), "value");
  for (int i = 0; i < 40; ++i) fixture.put("key" + std::to_string(i), "more");
  run(files, fixture);
  REQUIRE(fixture.backend->commit_now().ok());

  // Release 3 could write a seal with a commit that had begun before the rows that the seal covers.
  std::string seal;
  REQUIRE(*fixture.engine.get(storage::kSealKey, &seal));
  Fixture behind;
  for (int i = 0; i < 40; ++i) behind.put("key" + std::to_string(i), "value");
  behind.backend->keep_seal(seal);
  REQUIRE(behind.backend->commit_now().ok());

  storage::Backend after(behind.engine);
  member::IndexFiles left(after, disk, "/m", kOptions);
  const auto image = left.load();
  REQUIRE(image != nullptr);
  CHECK(mvcc_test::text(*image) == mvcc_test::text(**mvcc::StoreImage::read(*after.view())));
}

TEST_CASE("index files: intact files always load, and damage to any file never changes the index") {
  const QuietLog quiet;
  size_t used_prefix = 0, scanned = 0;
  for (uint64_t seed = 0; seed < sized(50, 200); ++seed) {
    CAPTURE(seed);
    base::Rng rng(seed);
    const auto up_to = [&rng](uint64_t most) { return static_cast<size_t>(1 + rng.below(most)); };
    const member::IndexOptions options{up_to(30), 1, up_to(5), up_to(200), up_to(9), up_to(9), 1000, {up_to(100), up_to(8)}};
    io::MemDisk disk;
    REQUIRE(io::make_dirs(disk, "/m").ok());
    Fixture fixture;
    member::IndexFiles files(*fixture.backend, disk, "/m", options);
    fixture.put("first", "value");
    run(files, fixture);
    for (size_t i = up_to(80); i > 0; --i) {
      write_random_txn(fixture, rng);
      if (rng.one_in(10)) run(files, fixture);
      if (rng.one_in(10) && files.begin_merge()) {
        while (files.step()) {
        }
      }
      const int64_t revision = fixture.store->current_revision() - static_cast<int64_t>(rng.below(3));
      if (rng.one_in(25) && fixture.store->compact(revision).ok()) {
        if (!files.survives_compaction(revision)) run(files, fixture);
        REQUIRE(files.survives_compaction(revision));
        fixture.run_compactions();
        REQUIRE(fixture.backend->commit_now().ok());
      }
    }
    fixture.put("last", "value");
    REQUIRE(fixture.backend->commit_now().ok());
    files.remove_unused();
    REQUIRE(loads(fixture.engine, disk, options));

    const std::vector<std::string> names = *disk.list("/m");
    damage(disk, io::join("/m", names[rng.one_in(2) ? names.size() - 1 : rng.below(names.size())]), rng);
    ++(loads(fixture.engine, disk, options) ? used_prefix : scanned);
  }
  CHECK(used_prefix > sized(5, 20));
  CHECK(scanned > sized(5, 20));
}

TEST_CASE("index files: a chain is neither loaded nor extended across a compaction that it missed") {
  const QuietLog quiet;
  io::MemDisk disk;
  REQUIRE(io::make_dirs(disk, "/m").ok());
  Fixture fixture;
  member::IndexFiles files(*fixture.backend, disk, "/m", kOptions);
  fixture.put("deleted", "value");
  run(files, fixture);
  fixture.erase("deleted");
  fixture.compact(fixture.put("kept", "value"));
  SUBCASE("loaded") {}
  SUBCASE("extended") {
    run(files, fixture);
    CHECK(files.empty());
  }
  REQUIRE(fixture.backend->commit_now().ok());
  CHECK_FALSE(loads(fixture.engine, disk));
}

TEST_CASE("index files: files that lack compacted versions are not used while the store still has those rows") {
  io::MemDisk disk;
  REQUIRE(io::make_dirs(disk, "/m").ok());
  Fixture fixture;
  member::IndexFiles files(*fixture.backend, disk, "/m", kOptions);
  fixture.put("key", "old");
  const int64_t revision = fixture.put("key", "new");
  const auto commit = fixture.backend->begin_commit();
  fixture.compact(revision);
  run(files, fixture);
  REQUIRE(fixture.backend->run(*commit).ok());
  CHECK_FALSE(loads(fixture.engine, disk));
  fixture.backend->finish_commit(commit, base::Status());
}
