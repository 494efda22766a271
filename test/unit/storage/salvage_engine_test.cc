// Salvage reads everything that is not itself damaged, and nothing that was never written.
#include "storage/salvage/salvage_engine.h"

#include <doctest/doctest.h>

#include <map>
#include <string>
#include <vector>

#include "base/bytes.h"
#include "base/log.h"
#include "base/rng.h"
#include "io/mem_disk.h"
#include "storage/leveldb/leveldb_engine.h"
#include "storage/leveldb/leveldb_records.h"
#include "storage/wal/salvage_reader.h"
#include "storage/wal/wal.h"
#include "unit/quiet_log.h"
#include "unit/storage/wait_for_merges.h"

using base::Index;
using base::Rng;
using base::Term;
using storage::LevelDbEngine;
using storage::LostRows;
using storage::SalvageEngine;

namespace {

using Model = std::map<std::string, std::string>;
const std::string kStoreDir = "/data/member/db";

std::string name(uint64_t n) {
  std::string out = "f";
  base::append_be64(out, n);
  return out;
}

// Builds a store with a log and tables on several levels, with overwritten, erased and long rows. `models` gets each state.
void fill(io::Disk& disk, Rng& rng, std::vector<Model>& models, int writes = 60) {
  storage::LevelDbOptions options;
  options.write_buffer_bytes = 64 << 10;
  options.long_value_bytes = 300;
  auto engine = LevelDbEngine::open(disk, kStoreDir, options);
  REQUIRE_MESSAGE(engine.ok(), engine.status().to_string());
  Model model;
  for (int i = 0; i < writes; ++i) {
    storage::WriteBatch batch;
    for (int row = 0; row < 30; ++row) {
      const std::string key = name(rng.below(600));
      if (rng.one_in(5)) {
        batch.erase(key);
        model.erase(key);
      } else {
        const std::string value(rng.below(rng.one_in(10) ? 2000 : 120), static_cast<char>(rng.next()));
        batch.put(key, value);
        model[key] = value;
      }
    }
    REQUIRE((*engine)->write(batch, true).ok());
    // A compaction that the close interrupts would leave half a table. One write starts at most a flush and two compactions.
    wait_for_merges(/*steps_max=*/3);
    models.push_back(model);
    if (i == writes / 2) REQUIRE((*engine)->compact("", "").ok());
    if (i == writes / 3) REQUIRE((*engine)->compact("f", "g").ok());
  }
}

struct Found {
  Model rows;
  std::vector<LostRows> lost;
  size_t unreadable = 0;  // values
  bool ends_early = false;
};

Found read(io::Disk& disk) {
  const auto remains = SalvageEngine::open(disk, kStoreDir);
  REQUIRE_MESSAGE(remains.ok(), remains.status().to_string());
  Found found;
  const auto row = (*remains)->walk();
  for (row->seek(""); row->valid(); row->next()) {
    std::string value;
    if (row->read_value(&value).ok()) {
      found.rows.emplace(row->key(), value);
    } else {
      ++found.unreadable;
      CHECK(row->damage().path.ends_with(".values"));
    }
  }
  found.lost = (*remains)->lost();
  found.ends_early = (*remains)->ends_early().has_value();
  return found;
}

std::vector<std::string> files(io::Disk& disk, const std::string& suffix) {
  std::vector<std::string> paths;
  const std::vector<std::string> names = *disk.list(kStoreDir);
  for (const std::string& file : names) {
    const std::string path = io::join(kStoreDir, file);
    if (file.ends_with(suffix) && disk.stat(path)->size_bytes > 0) paths.push_back(path);
  }
  REQUIRE_FALSE(paths.empty());
  return paths;
}

// The tables in the manifest. An interrupted compaction may have left another one.
std::vector<std::string> tables_of_store(io::Disk& disk) {
  std::string manifest_name = *io::read_file(disk, kStoreDir + "/CURRENT", 100);
  manifest_name.pop_back();  // the newline
  const std::string edits = *io::read_file(disk, io::join(kStoreDir, manifest_name), 1 << 20);
  storage::Manifest manifest;
  storage::RecordReader reader(edits);
  while (reader.next()) REQUIRE(manifest.apply(reader.record()));
  std::vector<std::string> paths;
  for (const auto& [number, table] : manifest.tables) {
    paths.push_back(io::join(kStoreDir, storage::leveldb_file_name(number, ".ldb")));
  }
  return paths;
}

// Replaces `bytes` bytes with different random ones.
void damage(io::Disk& disk, const std::string& path, uint64_t at, size_t bytes, Rng& rng) {
  std::string part(bytes, '\0');
  const auto file = disk.open(path, io::OpenMode::kReadWrite);
  part.resize(*(*file)->read_at(at, part.data(), bytes));
  for (char& byte : part) byte = static_cast<char>(byte ^ static_cast<char>(1 + rng.below(255)));
  REQUIRE((*file)->write_at(at, part).ok());
}

bool covers(const LostRows& rows, const std::string& key) { return key >= rows.from && key <= rows.to; }

// Each row is correct or in a lost range. An older copy may appear only where the loss can hide a newer one.
void check_rows(const Found& found, const Model& model) {
  for (const auto& [key, value] : model) {
    const auto row = found.rows.find(key);
    if (row != found.rows.end() && row->second == value) continue;
    const bool may_be_lost = std::any_of(found.lost.begin(), found.lost.end(), [&](const LostRows& rows) {
      return covers(rows, key) && (row == found.rows.end() || rows.hides_older);
    });
    CHECK_MESSAGE(may_be_lost, base::hex_bytes(key));
  }
  for (const auto& [key, value] : found.rows) {
    const bool may_have_come_back = std::any_of(found.lost.begin(), found.lost.end(),
                                                [&](const LostRows& rows) { return covers(rows, key) && rows.hides_older; });
    CHECK_MESSAGE((model.contains(key) || may_have_come_back), base::hex_bytes(key));
  }
}

}  // namespace

TEST_CASE("salvage engine: an intact store is read correctly, with or without its manifest") {
  const QuietLog quiet;
  for (uint64_t seed = 1; seed <= 10; ++seed) {
    CAPTURE(seed);
    Rng rng(seed);
    io::MemDisk disk;
    std::vector<Model> models;
    fill(disk, rng, models);
    const Found found = read(disk);
    CHECK(found.rows == models.back());
    CHECK(found.lost.empty());
    CHECK_FALSE(found.ends_early);
    REQUIRE(disk.unlink(kStoreDir + "/CURRENT").ok());
    CHECK(read(disk).rows == models.back());
    for (const std::string& path : files(disk, "")) {
      if (path.find("MANIFEST") != std::string::npos) damage(disk, path, 20, 10, rng);
    }
    const Found all = read(disk);
    CHECK(all.rows == models.back());
    CHECK(all.lost.empty());
  }
}

TEST_CASE("salvage engine: one changed byte anywhere in a table loses nothing") {
  const QuietLog quiet;
  Rng rng(7);
  io::MemDisk disk;
  std::vector<Model> models;
  fill(disk, rng, models);
  const std::vector<std::string> tables = tables_of_store(disk);
  for (int i = 0; i < 150; ++i) {
    const std::string& path = tables[rng.below(tables.size())];
    const std::string before = *io::read_file(disk, path, 1 << 30);
    const uint64_t at = rng.below(before.size());
    CAPTURE(path);
    CAPTURE(at);
    damage(disk, path, at, 1, rng);
    const Found found = read(disk);
    CHECK(found.rows == models.back());
    CHECK(found.lost.empty());
    REQUIRE(io::write_file_durably(disk, path, before).ok());
  }
}

TEST_CASE("salvage engine: a corrupt, truncated or missing table loses only its own rows") {
  const QuietLog quiet;
  for (uint64_t seed = 1; seed <= 60; ++seed) {
    CAPTURE(seed);
    Rng rng(seed);
    io::MemDisk disk;
    std::vector<Model> models;
    fill(disk, rng, models, 30);
    const std::vector<std::string> tables = tables_of_store(disk);
    const std::string& path = tables[rng.below(tables.size())];
    const uint64_t size = disk.stat(path)->size_bytes, at = rng.below(size);
    switch (seed % 3) {
      case 0:
        damage(disk, path, at, 600, rng);
        break;
      case 1:
        REQUIRE((*disk.open(path, io::OpenMode::kReadWrite))->truncate(at).ok());
        break;
      default:
        REQUIRE(disk.unlink(path).ok());
    }
    check_rows(read(disk), models.back());
  }
}

TEST_CASE("salvage engine: swapped tables are recognized, and a table overwritten by another counts as lost") {
  const QuietLog quiet;
  for (uint64_t seed = 1; seed <= 20; ++seed) {
    CAPTURE(seed);
    Rng rng(seed);
    io::MemDisk disk;
    std::vector<Model> models;
    fill(disk, rng, models);
    const std::vector<std::string> tables = tables_of_store(disk);
    const std::string &one = tables.front(), &other = tables.back();
    const std::string first = *io::read_file(disk, one, 1 << 30), last = *io::read_file(disk, other, 1 << 30);
    if (first.size() == last.size()) continue;
    REQUIRE(io::write_file_durably(disk, one, last).ok());
    const Found found = read(disk);
    CHECK(found.lost.size() == 1);
    check_rows(found, models.back());
    REQUIRE(io::write_file_durably(disk, other, first).ok());
    CHECK(read(disk).rows == models.back());
    CHECK(read(disk).lost.empty());
  }
}

TEST_CASE("salvage engine: a damaged log yields exactly the writes before the damage") {
  const QuietLog quiet;
  for (uint64_t seed = 1; seed <= 30; ++seed) {
    CAPTURE(seed);
    Rng rng(seed);
    io::MemDisk disk;
    std::vector<Model> models;
    fill(disk, rng, models);
    const std::string path = files(disk, ".recent").back();
    if (seed % 5 == 0) {
      REQUIRE(disk.unlink(path).ok());
    } else {
      damage(disk, path, rng.below(disk.stat(path)->size_bytes), 1 + rng.below(40), rng);
    }
    const Found found = read(disk);
    const auto state = std::find(models.begin(), models.end(), found.rows);
    REQUIRE(state != models.end());
    // Damage to the last record looks like a write that a power cut tore, and is not reported. Any greater loss is.
    const auto lost_writes = models.end() - state - 1;
    CHECK(lost_writes >= 1);
    if (lost_writes > 1) CHECK(found.ends_early);
  }
}

TEST_CASE("salvage engine: an unreadable long value is reported, and can be supplied from another source") {
  const QuietLog quiet;
  Rng rng(3);
  io::MemDisk disk;
  std::vector<Model> models;
  fill(disk, rng, models);
  const std::string path = files(disk, ".values").front();
  const std::string bytes = *io::read_file(disk, path, 1 << 30);
  REQUIRE(disk.unlink(path).ok());
  const auto remains = SalvageEngine::open(disk, kStoreDir);
  REQUIRE(remains.ok());
  const auto row = (*remains)->walk();
  std::string value;
  std::vector<std::pair<storage::ValueLocation, std::string>> parts;
  for (row->seek(""); row->valid(); row->next()) {
    if (row->read_value(&value).ok()) continue;
    CHECK(row->damage().what == "missing file");
    parts.emplace_back(row->location(), bytes.substr(row->location().offset, row->location().bytes));
    CHECK(*(*remains)->get(row->key(), &value));
    CHECK(value.size() < row->value_bytes());
  }
  REQUIRE_FALSE(parts.empty());
  for (auto& [place, part] : parts) (*remains)->add_part(place, std::move(part));
  Model rows;
  const auto restored = (*remains)->iterate();
  for (restored->seek(""); restored->valid(); restored->next()) rows.emplace(restored->key(), restored->value());
  CHECK(rows == models.back());
}

TEST_CASE("salvage engine: a corrupt WAL record loses itself and at most the next one") {
  const QuietLog quiet;
  io::MemDisk disk;
  storage::WalOptions options;
  options.segment_bytes = 64 << 10;
  constexpr uint64_t kEntries = 400;
  {
    auto wal = storage::Wal::create(disk, "/wal", "who", options);
    REQUIRE(wal.ok());
    storage::WalBatch batch;
    for (uint64_t i = 1; i <= kEntries; ++i) {
      const storage::WalEntry entry{Term(1), Index(i), storage::kEntryNormal, std::make_shared<const std::string>(500, 'a')};
      (*wal)->encode({&entry, 1}, {Term(1), base::kNoNode, Index(i - 1)}, &batch);
      REQUIRE((*wal)->write(batch).ok());
    }
  }
  const auto last = [&disk](uint64_t first) {
    const auto log = storage::wal::read_salvaged(disk, "/wal", Index(first));
    REQUIRE(log.ok());
    CHECK(log->last == Index(kEntries));
    return log->entries.empty() ? Index(0) : log->entries.back().index;
  };
  CHECK(last(1) == Index(kEntries));
  CHECK(last(390) == Index(kEntries));
  CHECK(last(kEntries + 1) == Index(0));
  Rng rng(5);
  const std::string segment = io::join("/wal", disk.list("/wal")->front());
  const std::string before = *io::read_file(disk, segment, 1 << 20);
  for (int i = 0; i < 100; ++i) {
    const uint64_t at = 1000 + rng.below(50'000);
    CAPTURE(at);
    damage(disk, segment, at, 1, rng);
    std::map<uint64_t, int> seen;
    const auto see = [&seen](const storage::WalEntry& entry) { ++seen[entry.index.value()]; };
    REQUIRE(storage::wal::visit_salvaged(disk, "/wal", {see}).ok());
    CHECK(seen.size() >= kEntries - 3);
    CHECK((last(1) == Index(kEntries)) == (seen.size() == kEntries));
    CHECK(last(300) == Index(kEntries));
    REQUIRE(io::write_file_durably(disk, segment, before).ok());
  }
}
