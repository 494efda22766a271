// Random transactions against a map, and what a transaction may cost and touch.
#include "storage/bolt/appender.h"

#include <doctest/doctest.h>

#include <format>
#include <map>
#include <set>
#include <string>

#include "base/rng.h"
#include "io/mem_disk.h"
#include "storage/bolt/reader.h"
#include "storage/bolt/seal.h"
#include "unit/sized.h"

namespace appender_test {
namespace {

namespace bolt = storage::bolt;
using Name = std::pair<std::string, std::string>;  // bucket, key
using Content = std::map<Name, std::string>;
using Changes = std::map<Name, std::optional<std::string>>;

constexpr const char* kPath = "/db";

bolt::Meta create(io::Disk& disk) {
  const bolt::Meta meta =
      bolt::Appender::create(disk.open(kPath, io::OpenMode::kTruncate).value(), {"a", "b"})->commit().value();
  REQUIRE(disk.sync_dir("/").ok());
  return meta;
}

base::Result<bolt::Meta> commit(io::Disk& disk, const Changes& changes) {
  base::Result<std::unique_ptr<io::File>> file = disk.open(kPath, io::OpenMode::kReadWrite);
  const base::Result<bolt::Meta> meta = file.ok() ? bolt::read_meta(**file) : file.status();
  const auto appender = meta.ok() ? bolt::Appender::open(std::move(*file), *meta) : meta.status();
  if (!appender.ok()) return appender.status();
  for (const auto& [name, value] : changes) (*appender)->set(name.first, name.second, value);
  return (*appender)->commit();
}

Content changed(Content content, const Changes& changes) {
  for (const auto& [name, value] : changes) value ? void(content[name] = *value) : void(content.erase(name));
  return content;
}

// Also checks the seal, and the shape that bbolt relies on.
Content content_of(io::Disk& disk, size_t* depth = nullptr) {
  REQUIRE(bolt::check_seal(disk, kPath).to_string() == base::Status().to_string());
  const auto reader = bolt::Reader::open(disk, kPath).value();
  std::map<std::string, std::set<size_t>> leaf_depths;
  reader->visit_pages([&](std::string_view bucket, const bolt::Reader::PageUse& page) {
    if (page.is_leaf) leaf_depths[std::string(bucket)].insert(page.depth);
    if (depth != nullptr) *depth = std::max(*depth, page.depth);
    REQUIRE((page.is_leaf || page.elements >= 2));
  });
  Content content;
  while (reader->next()) content[{std::string(reader->bucket()), std::string(reader->key())}] = reader->value();
  REQUIRE(reader->status().ok());
  for (const auto& [bucket, depths] : leaf_depths) REQUIRE(depths.size() == 1);
  return content;
}

// Long keys make deep trees of few rows. Runs of puts and erasures fill and empty whole subtrees.
Changes draw_changes(base::Rng& rng) {
  constexpr uint64_t kKeys = 600;
  Changes changes;
  for (uint64_t runs = rng.below(4); runs > 0; --runs) {
    const std::string bucket(1, static_cast<char>('a' + rng.below(3)));
    const bool erases = rng.one_in(2);
    const uint64_t first = rng.below(kKeys), end = std::min(kKeys, first + 1 + rng.below(rng.one_in(2) ? 3 : kKeys));
    for (uint64_t key = rng.one_in(8) ? 0 : first; key < end; ++key) {
      const std::string value(rng.below(rng.one_in(50) ? 9000 : 40), static_cast<char>('a' + rng.below(26)));
      changes[{bucket, std::format("{:04}{:800}", key, "")}] = erases ? std::nullopt : std::optional(value);
    }
  }
  return changes;
}

TEST_CASE("appender: random transactions give the rows of a map, and change no old page") {
  size_t depth = 0;
  for (uint64_t seed = 1; seed <= sized(4, 40); ++seed) {
    CAPTURE(seed);
    base::Rng rng(seed);
    io::MemDisk disk;
    bolt::Meta meta = create(disk);
    Content content;
    const auto pages_until = [&disk](const bolt::Meta& last) {
      std::string bytes((last.end - bolt::kFirstPage) * last.page_bytes, '\0');
      REQUIRE(disk.open(kPath, io::OpenMode::kRead).value()->read_at(2 * last.page_bytes, bytes.data(), bytes.size()).ok());
      return bytes;
    };
    for (int step = 0; step < 40; ++step) {
      CAPTURE(step);
      const Changes changes = draw_changes(rng);
      const std::string before = pages_until(meta);
      const bolt::Meta next = commit(disk, changes).value();
      content = changed(std::move(content), changes);
      REQUIRE((content_of(disk, &depth) == content));
      REQUIRE((pages_until(meta) == before));
      REQUIRE((next.page != meta.page && next.page == next.txid % 2));
      REQUIRE(disk.stat(kPath)->size_bytes >= next.end * next.page_bytes + bolt::kMarginBytes);
      meta = next;
    }
  }
  CHECK(depth >= 4);
}

TEST_CASE("appender: a power cut at any write leaves the old rows or the new ones") {
  base::Rng rng(7);
  io::MemDisk start;
  create(start);
  Content content;
  for (int step = 0; step < 10; ++step) {
    const Changes changes = draw_changes(rng);
    const Content next = changed(content, changes);
    for (uint64_t cut = 0;; ++cut) {
      const std::unique_ptr<io::MemDisk> disk = start.clone();
      disk->lose_power_after(cut);
      const bool is_committed = commit(*disk, changes).ok();
      disk->power_cut(rng);
      const Content found = content_of(*disk);
      REQUIRE((found == next || (found == content && !is_committed)));
      if (is_committed) break;
    }
    REQUIRE(commit(start, changes).ok());
    content = next;
  }
}

TEST_CASE("appender: a change costs one path of pages") {
  struct Row {
    const char* rule;
    size_t rows, value_bytes;
    std::string key;
    uint64_t pages_max;  // with the root, and with splits of full pages
  };
  for (const Row& row : {Row{"one of many leases", 100'000, 12, "0050000x", 6}, Row{"the next revision", 20'000, 300, "9", 5},
                         Row{"a revision after a long value", 1, 1'000'000, "9", 3}}) {
    CAPTURE(row.rule);
    io::MemDisk disk;
    create(disk);
    Changes rows;
    for (size_t i = 0; i < row.rows; ++i) rows[{"a", std::format("{:07}", i)}] = std::string(row.value_bytes, 'v');
    const uint64_t end = commit(disk, rows).value().end;
    CHECK(commit(disk, {{{"a", row.key}, "value"}}).value().end - end <= row.pages_max);
    CHECK(content_of(disk).size() == row.rows + 1);
  }
}

TEST_CASE("appender: a damaged page on the path is an error, and commits nothing") {
  io::MemDisk disk;
  create(disk);
  const bolt::Meta meta = commit(disk, {{{"a", "key"}, std::string(2000, 'v')}}).value();
  disk.damage_for_test(kPath, (meta.root - 1) * meta.page_bytes, 1);
  CHECK(commit(disk, {{{"a", "later"}, "value"}}).status().code() == base::Code::kDataLoss);
  CHECK(bolt::read_meta(*disk.open(kPath, io::OpenMode::kRead).value()).value() == meta);
}

}  // namespace
}  // namespace appender_test
