// Whatever was written, compacted, torn or damaged when: what the index on disk gives back is what all rows make.
#include "member/maintenance/index_files.h"

#include <doctest/doctest.h>

#include <algorithm>

#include "base/rng.h"
#include "io/mem_disk.h"
#include "storage/leveldb/seal.h"
#include "unit/mvcc/fixture.h"
#include "unit/mvcc/image_text.h"

using mvcc_test::Fixture;

namespace {

constexpr member::IndexOptions kOptions{20, 1, 3};

void run(member::IndexFiles& files, Fixture& fixture) {
  files.begin_rows(fixture.backend->view());
  while (files.step()) {
  }
}

}  // namespace

TEST_CASE("index files: after any end, what they give is what all rows make") {
  size_t loaded = 0, merged = 0;
  for (uint64_t seed = 0; seed < 150; ++seed) {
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
        // A kill, mostly with a power cut: what was not committed is gone, and files that no seal names yet may be there.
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
  CHECK(loaded > 500);
  CHECK(merged > 20);
}

TEST_CASE("index files: a damaged one and what follows it are read from the store; another's seal has none") {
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
    // The next ones take the place of what is gone.
    run(after, fixture);
    fixture.put("a", "b");
    REQUIRE(fixture.backend->commit_now().ok());
    member::IndexFiles last(*fixture.backend, disk, "/m", kOptions);
    const auto whole = last.load();
    REQUIRE(whole != nullptr);
    CHECK(last.rows_behind() == 1);

    storage::WriteBatch foreign;
    foreign.put(storage::kSealKey, "other");
    REQUIRE(fixture.engine.write(foreign, true).ok());
    CHECK(member::IndexFiles(*fixture.backend, disk, "/m", kOptions).load() == nullptr);
    CHECK(disk.list("/m")->empty());
  }
}

TEST_CASE("index files: those of another program are left alone, and the rows are read") {
  io::MemDisk disk;
  REQUIRE(io::make_dirs(disk, "/m").ok());
  Fixture fixture;
  member::IndexFiles files(*fixture.backend, disk, "/m", kOptions);
  for (int i = 0; i < 10; ++i) fixture.put("key" + std::to_string(i), "value");
  run(files, fixture);
  REQUIRE(fixture.backend->commit_now().ok());
  std::string seal;
  REQUIRE(fixture.engine.get(storage::kSealKey, &seal).ok());
  for (const char format : {'r', 's', 'u'}) {
    seal[0] = format;
    storage::WriteBatch sealing;
    sealing.put(storage::kSealKey, seal);
    REQUIRE(fixture.engine.write(sealing, true).ok());
    CHECK(member::IndexFiles(*fixture.backend, disk, "/m", kOptions).load() == nullptr);
  }
}

TEST_CASE("index files: a commit that was begun before the rows they have may seal them, and be the last") {
  io::MemDisk disk;
  REQUIRE(io::make_dirs(disk, "/m").ok());
  Fixture fixture;
  member::IndexFiles files(*fixture.backend, disk, "/m", kOptions);
  for (int i = 0; i < 40; ++i) fixture.put("key" + std::to_string(i), "value");
  const auto commit = fixture.backend->begin_commit();
  for (int i = 0; i < 40; ++i) fixture.put("key" + std::to_string(i), "more");
  run(files, fixture);
  REQUIRE(fixture.backend->run(*commit).ok());

  storage::Backend after(fixture.engine);
  member::IndexFiles left(after, disk, "/m", kOptions);
  const auto image = left.load();
  REQUIRE(image != nullptr);
  CHECK(mvcc_test::text(*image) == mvcc_test::text(**mvcc::StoreImage::read(*after.view())));
  fixture.backend->finish_commit(commit, base::Status());
}
