// LevelDB on our disk: the contract of Engine, exact prefixes after power cuts, and damage that is named.
#include "storage/leveldb/leveldb_engine.h"

#include <doctest/doctest.h>
#include <leveldb/db.h>
#include <leveldb/env.h>
#include <leveldb/write_batch.h>

#include <algorithm>
#include <atomic>
#include <cstdlib>
#include <filesystem>
#include <functional>
#include <map>
#include <span>
#include <string>

#include "base/bytes.h"
#include "base/crc32c.h"
#include "base/log.h"
#include "base/rng.h"
#include "io/big_files.h"
#include "io/disk_wrappers.h"
#include "io/mem_disk.h"
#include "io/real_disk.h"
#include "storage/backend.h"
#include "storage/leveldb/leveldb_env.h"
#include "storage/leveldb/leveldb_log.h"
#include "storage/memory_engine.h"
#include "storage/salvage/overlay_engine.h"
#include "unit/quiet_log.h"
#include "unit/sized.h"
#include "unit/storage/wait_for_merges.h"
#include "wire/codec.h"

using base::Code;
using base::Rng;
using base::Status;
using storage::Backend;
using storage::Engine;
using storage::LevelDbEngine;
using storage::LevelDbOptions;
using storage::WriteBatch;

namespace {

using Model = std::map<std::string, std::string>;
const std::string kDir = "/data/member/db";

// While it lives, a manifest is replaced after about so many merges.
struct ShortManifests {
  explicit ShortManifests(uint64_t merges) {
    storage::set_leveldb_options_for_test([merges](LevelDbOptions& options) { options.manifest_growth_bytes = merges * 50; });
  }
  ~ShortManifests() { storage::set_leveldb_options_for_test(nullptr); }
};

LevelDbOptions small() {
  LevelDbOptions options;
  options.write_buffer_bytes = 64 << 10;
  options.block_cache_bytes = 64 << 10;
  options.long_value_bytes = 100;
  options.value_file_bytes = 32 << 10;
  return options;
}

// SEEDS=20000 for a long look.
uint64_t seeds(uint64_t otherwise) {
  const char* text = std::getenv("SEEDS");
  return text == nullptr ? sized(otherwise / 8, otherwise) : std::strtoull(text, nullptr, 10);
}

// A short run checks the data, but cannot be expected to reach every kind of outcome.
bool has_few_seeds() { return seeds(1000) < 1000; }

std::unique_ptr<LevelDbEngine> open(io::Disk& disk, const LevelDbOptions& options = small()) {
  auto engine = LevelDbEngine::open(disk, kDir, options);
  REQUIRE_MESSAGE(engine.ok(), engine.status().to_string());
  return std::move(*engine);
}

Model rows_of(const Engine& engine, const storage::EngineSnapshot* snapshot = nullptr) {
  Model rows;
  auto it = engine.iterate(snapshot);
  for (it->seek(""); it->valid(); it->next()) rows[std::string(it->key())] = it->value();
  REQUIRE_MESSAGE(it->status().ok(), it->status().to_string());
  return rows;
}

std::string number(uint64_t n) {
  std::string out;
  base::append_be64(out, n);
  return out;
}

// Puts what a few applied entries would: revision rows, now and then an erased one, and the index row. Mirrors it in `model`.
void apply_some(Backend& backend, Model& model, Rng& rng, uint64_t& revision, uint64_t commit) {
  for (uint64_t n = rng.below(12); n > 0; --n) {
    const std::string key = "f" + number(++revision);
    const std::string value(rng.below(rng.one_in(60) ? 40'000 : 200), static_cast<char>(rng.next()));
    backend.put(key, value);
    model[key] = value;
    if (rng.one_in(3)) {
      const std::string old = "f" + number(1 + rng.below(revision));
      backend.erase(old);
      model.erase(old);
    }
  }
  backend.put("jcommit", number(commit));
  model["jcommit"] = number(commit);
}

void check_contract(Engine& engine) {
  WriteBatch batch;
  batch.put("b", "1");
  batch.put("a", "2");
  batch.put("b", "3");
  batch.put("x", "gone");
  batch.erase("x");
  batch.put("empty", "");
  CHECK(batch.bytes() == 17);
  REQUIRE(engine.write(batch, true).ok());
  std::string value;
  CHECK(*engine.get("b", &value));
  CHECK(value == "3");
  CHECK(*engine.get("empty", &value));
  CHECK(value.empty());
  CHECK_FALSE(*engine.get("x", &value));
  const auto before = engine.snapshot();
  const auto walk = engine.iterate();

  WriteBatch more;
  more.erase("a");
  more.put("b", "4");
  more.put("c", "5");
  REQUIRE(engine.write(more, true).ok());
  CHECK(rows_of(engine) == Model{{"b", "4"}, {"c", "5"}, {"empty", ""}});
  CHECK(rows_of(engine, before.get()) == Model{{"a", "2"}, {"b", "3"}, {"empty", ""}});
  CHECK(*engine.get("a", &value, before.get()));
  CHECK_FALSE(*engine.get("c", &value, before.get()));
  walk->seek("");
  CHECK(walk->key() == "a");  // An iterator is a view of its own.

  const auto it = engine.iterate();
  it->seek_to_last_before("c");
  CHECK(it->key() == "b");
  it->next();
  CHECK(it->key() == "c");
  it->seek_to_last_before("zzz");
  CHECK(it->key() == "empty");
  it->seek_to_last_before("b");
  CHECK_FALSE(it->valid());
  it->seek("d");
  CHECK(it->key() == "empty");
  it->next();
  CHECK_FALSE(it->valid());
  CHECK(it->status().ok());
  CHECK(engine.compact("", "\xff").ok());
  CHECK(rows_of(engine, before.get()).size() == 3);
}

}  // namespace

TEST_CASE("engine: the contract holds in memory and on LevelDB") {
  SUBCASE("memory") {
    storage::MemoryEngine engine;
    check_contract(engine);
  }
  SUBCASE("leveldb") {
    io::MemDisk disk;
    check_contract(*open(disk));
  }
}

TEST_CASE("overlay engine: an engine like others, and what is below it stays as it was") {
  const storage::MemoryEngine nothing;
  storage::OverlayEngine alone(nothing, std::make_shared<storage::MemoryEngine>());
  check_contract(alone);
  for (uint64_t seed = 1; seed <= 20; ++seed) {
    CAPTURE(seed);
    Rng rng(seed);
    storage::MemoryEngine below;
    Model model;
    const auto write = [&](Engine& engine, bool erases) {
      WriteBatch batch;
      for (int i = 0; i < 20; ++i) {
        const std::string key = "f" + number(rng.below(60)), value = number(rng.next());
        if (erases && rng.one_in(2)) {
          batch.erase(key);
          model.erase(key);
        } else {
          batch.put(key, value);
          model[key] = value;
        }
      }
      REQUIRE(engine.write(batch, true).ok());
    };
    write(below, false);
    const Model before = model;
    const auto changes = std::make_shared<storage::MemoryEngine>();
    storage::OverlayEngine engine(below, changes);
    for (int i = 0; i < 4; ++i) {
      write(engine, true);
      REQUIRE(rows_of(engine) == model);
      const std::string limit = "f" + number(rng.below(60));
      const auto it = engine.iterate();
      it->seek_to_last_before(limit);
      const auto expected = model.lower_bound(limit);
      REQUIRE(it->valid() == (expected != model.begin()));
      if (it->valid()) CHECK(it->key() == std::prev(expected)->first);
    }
    CHECK(rows_of(storage::OverlayEngine(below, changes)) == model);
    CHECK(rows_of(below) == before);
  }
}

TEST_CASE("leveldb: one process at a time, size known, content kept over a restart") {
  io::MemDisk disk;
  auto engine = open(disk);
  CHECK(LevelDbEngine::open(disk, kDir, small()).status().code() == Code::kFailedPrecondition);
  const uint64_t before = engine->size_bytes();
  WriteBatch batch;
  for (uint64_t i = 0; i < 1000; ++i) batch.put(number(i), std::string(500, static_cast<char>(i)));
  REQUIRE(engine->write(batch, true).ok());
  CHECK(engine->size_bytes() - before > 500'000);
  const Model rows = rows_of(*engine);
  engine.reset();
  engine = open(disk);
  CHECK(rows_of(*engine) == rows);
  uint64_t sum = 0;
  const std::vector<std::string> names = *disk.list(kDir);
  for (const std::string& name : names) sum += disk.stat(io::join(kDir, name))->size_bytes;
  CHECK(engine->size_bytes() == sum);
}

TEST_CASE("leveldb: a start leaves the removal of old tables to the writes that follow, or to its end") {
  io::MemDisk disk;
  open(disk);
  for (const bool writes : {true, false}) {
    CAPTURE(writes);
    const std::vector<std::string> old = {io::join(kDir, "000001.ldb"), io::join(kDir, "000002.ldb")};
    for (const std::string& path : old) REQUIRE(io::write_file_durably(disk, path, "of a merge that was interrupted").ok());
    std::unique_ptr<LevelDbEngine> engine = open(disk);
    for (const std::string& path : old) CHECK(*io::exists(disk, path));
    for (size_t i = 0; writes && i < old.size(); ++i) {
      WriteBatch batch;
      batch.put("key", "value");
      REQUIRE(engine->write(batch, true).ok());
    }
    if (!writes) engine.reset();
    for (const std::string& path : old) CHECK(!*io::exists(disk, path));
  }
}

TEST_CASE("leveldb: new tables that get the names of old ones are not taken for them") {
  io::MemDisk disk;
  open(disk);
  for (int i = 10; i < 60; ++i) {
    const std::string path = io::join(kDir, "0000" + std::to_string(i) + ".ldb");
    REQUIRE(io::write_file_durably(disk, path, "of a merge that was interrupted").ok());
  }
  std::unique_ptr<LevelDbEngine> engine = open(disk);
  Model model;
  for (uint64_t i = 0; i < 200; ++i) {
    WriteBatch batch;
    for (uint64_t j = 0; j < 100; ++j) {
      const std::string key = number(i * 100 + j), value(90, static_cast<char>('a' + i % 26));
      batch.put(key, value);
      model[key] = value;
    }
    REQUIRE(engine->write(batch, true).ok());
  }
  engine.reset();
  CHECK(rows_of(*open(disk)) == model);
}

TEST_CASE("leveldb: what a merge left that found no room is in the way of no start") {
  const QuietLog quiet;
  io::MemDisk disk;
  Model model;
  {
    const auto engine = open(disk);
    WriteBatch batch;
    for (uint64_t i = 0; i < 100; ++i) {
      batch.put(number(i), std::string(90, 'v'));
      model[number(i)] = std::string(90, 'v');
    }
    REQUIRE(engine->write(batch, true).ok());
  }
  for (int i = 50; i < 60; ++i) {
    const std::string path = io::join(kDir, "0000" + std::to_string(i) + ".ldb");
    REQUIRE(io::write_file_durably(disk, path, std::string(10'000, 't')).ok());
  }
  disk.set_capacity(io::MemDisk::kDefaultCapacityBytes - *disk.free_bytes(kDir));
  const auto engine = open(disk);
  CHECK(rows_of(*engine) == model);
  WriteBatch more;
  more.put("one", "more");
  CHECK(engine->write(more, true).ok());
}

// LevelDB alone would merge most of what it has at once, and write all of that before it removes any.
TEST_CASE("leveldb: a disk that is nearly full has room for merges") {
  const QuietLog quiet;
  constexpr uint64_t kRows = 24'000, kStep = 100, kValueBytes = 1000;
  io::MemDisk disk;
  disk.set_capacity(kRows * kValueBytes + (1u << 20));
  LevelDbOptions options = small();
  options.write_buffer_bytes = 1 << 20;
  options.long_value_bytes = 2 * kValueBytes;
  const auto engine = open(disk, options);
  for (uint64_t from = 0; from < kRows; from += kStep) {
    WriteBatch batch;
    for (uint64_t i = from; i < from + kStep; ++i) batch.put("f" + number(i), std::string(kValueBytes, 'v'));
    batch.put("jcommit", number(from));
    const Status done = engine->write(batch, true);
    REQUIRE_MESSAGE(done.ok(), done.to_string());
    wait_for_merges();
  }
}

TEST_CASE("leveldb: after a power cut at any change the database is an exact prefix of the commits") {
  const QuietLog quiet;
  uint64_t last_kept = 0, last_lost = 0, went_ahead = 0;
  for (uint64_t seed = 0; seed < seeds(200); ++seed) {
    CAPTURE(seed);
    Rng rng(seed);
    const ShortManifests manifests(seed % 2 == 0 ? 1 : 3);
    io::MemDisk disk;
    Model model, durable, attempted;
    uint64_t revision = 0, commit = 0;
    bool any_durable = false;
    for (int life = 0; life < 4; ++life) {
      disk.lose_power_after(rng.one_in(4) ? rng.below(40) : rng.below(400));  // in the middle of opening, too
      auto engine = LevelDbEngine::open(disk, kDir, small());
      if (engine.ok()) {
        storage::BackendOptions options;
        options.commit_bytes_max = 1;  // so that anything may go ahead of its commit
        Backend backend(**engine, options);
        for (Status done; done.ok() && !disk.lost_power();) {
          apply_some(backend, model, rng, revision, ++commit);
          for (; done.ok() && rng.one_in(3); apply_some(backend, model, rng, revision, commit)) {
            const std::shared_ptr<storage::Commit> part = backend.begin_ahead();
            if (part == nullptr) continue;
            ++went_ahead;
            done = backend.run(*part);
            backend.finish_commit(part, done);
          }
          attempted = model;
          if (done.ok()) done = backend.commit_now();
          if (done.ok()) {
            durable = model;
            any_durable = true;
          }
          if (done.ok() && rng.one_in(3)) done = (*engine)->collect_value_garbage(Engine::GcLevel::kFull).status();
        }
      }
      REQUIRE((disk.lost_power() || !engine.ok()));
      if (engine.ok()) engine->reset();
      disk.power_cut(rng);
      const Model found = rows_of(*open(disk));
      const bool is_durable = found == durable, is_attempted = found == attempted;
      REQUIRE((is_durable || is_attempted));
      (is_attempted ? last_kept : last_lost) += any_durable ? 1 : 0;
      model = durable = attempted = found;
    }
  }
  if (has_few_seeds()) return;
  CHECK((last_kept > 50 && last_lost > 50));
  CHECK(went_ahead > 1000);
}

TEST_CASE("leveldb: a power cut amid writes in bulk leaves a prefix of them, and none is lost once they are ended") {
  const QuietLog quiet;
  uint64_t cut_amid = 0, cut_behind = 0;
  for (uint64_t seed = 0; seed < seeds(300); ++seed) {
    CAPTURE(seed);
    Rng rng(seed);
    io::MemDisk disk;
    auto engine = open(disk);
    Model model;  // with what is being written
    const auto write = [&](uint64_t i) {
      WriteBatch batch;
      const std::string key = "k" + number(rng.below(50)), value = number(i) + std::string(rng.below(400), 'v');
      batch.put(key, value);
      model[key] = value;
      return engine->write(batch, true);
    };
    for (uint64_t i = 0; i < 10; ++i) REQUIRE(write(i).ok());
    std::vector<Model> prefixes = {model};
    disk.lose_power_after(rng.below(300));
    Status bulk = engine->begin_bulk();
    for (uint64_t i = 0; bulk.ok() && i < 60; ++i) {
      bulk = write(i);
      prefixes.push_back(model);
    }
    if (bulk.ok()) bulk = engine->end_bulk();
    const bool ended = bulk.ok() && !disk.lost_power();
    uint64_t logged = 0;  // as ever again
    if (ended) {
      for (Status done; done.ok() && !disk.lost_power() && logged < 100;) {
        const Model before = model;
        done = write(++logged);
        prefixes = {before, model};
      }
    }
    engine.reset();
    disk.power_cut(rng);
    const Model found = rows_of(*open(disk));
    REQUIRE(std::find(prefixes.begin(), prefixes.end(), found) != prefixes.end());
    ++(ended ? cut_behind : cut_amid);
  }
  if (has_few_seeds()) return;
  CHECK((cut_amid > 50 && cut_behind > 50));
}

TEST_CASE("leveldb: damage is named, or what is read is right") {
  const QuietLog quiet;
  uint64_t refused = 0, found_while_reading = 0, cut = 0;
  for (uint64_t seed = 0; seed < seeds(800); ++seed) {
    CAPTURE(seed);
    Rng rng(seed);
    io::MemDisk disk;
    Model model;
    std::vector<Model> history = {model};  // after each commit
    uint64_t revision = 0;
    {
      auto engine = open(disk);
      Backend backend(*engine);
      const uint64_t commits = 5 + rng.below(60);
      for (uint64_t commit = 1; commit <= commits; ++commit) {
        apply_some(backend, model, rng, revision, commit);
        REQUIRE(backend.commit_now().ok());
        history.push_back(model);
      }
    }
    const std::vector<std::string> names = *disk.list(kDir);
    const std::string path = io::join(kDir, names[rng.below(names.size())]);
    const uint64_t size = disk.stat(path)->size_bytes;
    if (size == 0) continue;
    // A log that is gone or ends early has forgotten commits and nothing can know it; what is left is still a prefix.
    const uint64_t kind = rng.below(4);
    const bool is_file_cut = kind <= 1;
    switch (kind) {
      case 0:
        REQUIRE(disk.unlink(path).ok());
        break;
      case 1: {
        const auto file = disk.open(path, io::OpenMode::kReadWrite);
        REQUIRE((*file)->truncate(rng.below(size)).ok());
        break;
      }
      default:
        disk.damage_for_test(path, rng.below(size), static_cast<uint8_t>(1 + rng.below(255)));
    }
    const auto engine = LevelDbEngine::open(disk, kDir, small());
    if (!engine.ok()) {
      REQUIRE(engine.status().code() == Code::kDataLoss);
      REQUIRE(engine.status().text().find(kDir) != std::string_view::npos);
      ++refused;
      continue;
    }
    Model rows;
    auto it = (*engine)->iterate();
    for (it->seek(""); it->valid(); it->next()) rows[std::string(it->key())] = it->value();
    if (!it->status().ok()) {
      CHECK(it->status().code() == Code::kDataLoss);
      CHECK_MESSAGE(it->status().text().find(kDir) != std::string_view::npos, it->status().to_string());
      ++found_while_reading;
      continue;
    }
    // The last record may be mistaken for a torn one; then its changes are missing as a whole.
    size_t kept = history.size();
    while (kept > 0 && rows != history[kept - 1]) --kept;
    REQUIRE_MESSAGE(kept > 0, path);
    REQUIRE_MESSAGE((is_file_cut || kept + 1 >= history.size()), path);
    cut += kept < history.size() ? 1 : 0;
  }
  if (has_few_seeds()) return;
  CHECK(refused > 50);
  CHECK(cut > 0);
  CHECK(found_while_reading > 0);
}

TEST_CASE("leveldb: damage that a compaction finds is named by the write that fails of it") {
  const QuietLog quiet;
  io::MemDisk disk;
  auto engine = open(disk);
  const auto put = [&engine](int round) {
    WriteBatch batch;
    for (int i = 0; i < 200; ++i) batch.put("key" + std::to_string(i), std::string(400, static_cast<char>('a' + round)));
    return engine->write(batch, true);
  };
  REQUIRE(put(0).ok());
  REQUIRE(engine->compact("", "").ok());
  std::string damaged;
  const std::vector<std::string> names = *disk.list(kDir);
  for (const std::string& name : names) {
    if (name.ends_with(".ldb")) damaged = io::join(kDir, name);
  }
  REQUIRE(!damaged.empty());
  disk.damage_for_test(damaged, 100, 1);
  Status status;
  for (int round = 1; status.ok() && round < 200; ++round) {
    status = put(round);
    if (status.ok()) status = engine->compact("key", "kez");
  }
  CHECK(status.code() == Code::kDataLoss);
  CHECK_MESSAGE(status.text().find(damaged + " at offset 0") != std::string_view::npos, status.to_string());
}

TEST_CASE("leveldb: a failing disk is an error of the write, and of all writes after it") {
  const QuietLog quiet;
  io::MemDisk disk;
  auto engine = open(disk);
  WriteBatch batch;
  batch.put("a", "1");
  SUBCASE("sync") { disk.fail_sync_after(0); }
  SUBCASE("write") { disk.fail_change_after(0); }
  SUBCASE("full") { disk.set_capacity(1); }
  CHECK(engine->write(batch, true).code() == Code::kInternal);
  disk.set_capacity(io::MemDisk::kDefaultCapacityBytes);
  CHECK(engine->write(batch, true).code() == Code::kInternal);
  engine.reset();
  Rng rng(1);
  disk.power_cut(rng);
  CHECK(rows_of(*open(disk)).size() <= 1);
}

// LevelDB begins a manifest then, and takes it back where it cannot be sure that CURRENT names it.
TEST_CASE("leveldb: a start or a merge that fails of a sync leaves what the next start needs") {
  const QuietLog quiet;
  const ShortManifests manifests(1);
  Rng rng(1);
  for (uint64_t sync = 0; sync < 60; ++sync) {
    CAPTURE(sync);
    io::MemDisk disk;
    Model model = {{"key", "0"}};
    const auto write = [&](Engine& engine, uint64_t n) {
      WriteBatch batch;
      batch.put("key", std::to_string(n));
      batch.put("f" + number(n), std::string(90, 'v'));
      const Status done = engine.write(batch, true);
      if (done.ok()) model["key"] = std::to_string(n), model["f" + number(n)] = std::string(90, 'v');
      return done;
    };
    for (uint64_t n = 1; n <= 3; ++n) REQUIRE(write(*open(disk), n).ok());
    disk.fail_sync_after(sync);
    if (auto engine = LevelDbEngine::open(disk, kDir, small()); engine.ok()) {
      for (uint64_t n = 4; n < 10 && (*engine)->compact("", "").ok() && write(**engine, n).ok();) ++n;
    }
    disk.fail_sync_after(io::MemDisk::kNever);
    if (rng.one_in(2)) disk.power_cut(rng);
    const Model found = rows_of(*open(disk));
    for (const auto& [key, value] : model) CHECK((key == "key" || found.count(key) == 1));
  }
}

TEST_CASE("leveldb: its manifest does not grow with all that was ever written") {
  const ShortManifests manifests(4);
  io::MemDisk disk;
  auto engine = open(disk);
  Model model;
  uint64_t begun = 0;
  std::string before;
  for (uint64_t commit = 0; commit < 2000; ++commit) {
    WriteBatch batch;
    const std::string key = "j" + number(commit * 7919 % 50), value(90, static_cast<char>('a' + commit % 26));
    for (int i = 0; i < 100; ++i) {
      batch.put(key + std::to_string(i), value);
      model[key + std::to_string(i)] = value;
    }
    REQUIRE(engine->write(batch, true).ok());
    const std::string current = *io::read_file(disk, io::join(kDir, "CURRENT"), 100);
    begun += std::exchange(before, current) == current ? 0 : 1;
  }
  CHECK(begun > 3);
  engine.reset();
  const std::vector<std::string> names = *disk.list(kDir);
  const auto is_manifest = [](const std::string& name) { return name.starts_with("MANIFEST-"); };
  CHECK(std::count_if(names.begin(), names.end(), is_manifest) == 1);
  CHECK(disk.stat(io::join(kDir, *std::find_if(names.begin(), names.end(), is_manifest)))->size_bytes < 10'000);
  CHECK(rows_of(*open(disk)) == model);
}

TEST_CASE("engine: compacting a range gives back the space of what was erased in it, also where LevelDB has it at the bottom") {
  io::MemDisk disk;
  LevelDbOptions in_rows = small();
  in_rows.long_value_bytes = 1 << 20;
  const auto engine = open(disk, in_rows);
  for (int round = 0; round < 3; ++round) {
    CAPTURE(round);
    storage::WriteBatch puts, erases;
    for (int i = 0; i < 500; ++i) puts.put("f" + std::to_string(10'000 + i), std::string(4000, 'v'));
    puts.put("f", "the smallest");
    puts.put("f\x7f", "the largest");
    REQUIRE(engine->write(puts, true).ok());
    if (round == 1) REQUIRE(engine->compact("", "").ok());  // the rows alone go to disk first
    for (int i = 0; i < 500; ++i) erases.erase("f" + std::to_string(10'000 + i));
    REQUIRE(engine->write(erases, true).ok());
    const uint64_t before = engine->size_bytes();
    REQUIRE(engine->compact("f", "g").ok());
    CHECK(before > 2'000'000);
    CHECK(engine->size_bytes() < 100'000);
    // What is there, and marks of a compaction are not.
    CHECK(rows_of(*engine) == Model{{"f", "the smallest"}, {"f\x7f", "the largest"}});
  }
}

namespace {

std::string long_value(uint64_t n, size_t bytes = 5000) {
  return number(n) + std::string(bytes, static_cast<char>('a' + n % 26));
}

Status put(Engine& engine, uint64_t from, uint64_t to) {
  WriteBatch batch;
  for (uint64_t i = from; i < to; ++i) batch.put("f" + number(i), long_value(i));
  return engine.write(batch, true);
}

Status erase(Engine& engine, uint64_t from, uint64_t to, uint64_t step = 1) {
  WriteBatch batch;
  for (uint64_t i = from; i < to; i += step) batch.erase("f" + number(i));
  return engine.write(batch, true);
}

void collect_all_garbage(Engine& engine) {
  for (base::Result<bool> more = true; *more;) {
    more = engine.collect_value_garbage(Engine::GcLevel::kFull);
    REQUIRE_MESSAGE(more.ok(), more.status().to_string());
  }
}

size_t value_files(io::Disk& disk) {
  const std::vector<std::string> names = *disk.list(kDir);
  return static_cast<size_t>(
      std::count_if(names.begin(), names.end(), [](const std::string& name) { return name.ends_with(".values"); }));
}

}  // namespace

// A LevelDB snapshot would put an erased row and its deletion into two tables of a level: see leveldb_handle.h.
TEST_CASE("leveldb: what was erased beside a reader does not come back") {
  const QuietLog quiet;
  constexpr uint64_t kRows = 30'000, kStep = 500;
  io::MemDisk disk;
  const auto engine = open(disk);
  // An erasure has the whole key, and the row behind it shares that: so most tables end with erasures.
  const auto key = [](uint64_t i) { return "f" + number(i) + std::string(200, 'k'); };
  const auto write = [&](uint64_t from, bool erases) {
    WriteBatch batch;
    for (uint64_t i = from; i < from + kStep; ++i) erases ? batch.erase(key(i)) : batch.put(key(i), "value");
    REQUIRE(engine->write(batch, true).ok());
  };
  for (uint64_t from = 0; from < kRows; from += kStep) write(from, false);
  auto reader = engine->snapshot();
  for (uint64_t from = 0; from < kRows; from += kStep) write(from, true);
  REQUIRE(engine->compact("f", "g").ok());
  CHECK(rows_of(*engine, reader.get()).size() == kRows);
  reader.reset();
  for (uint64_t from = 0; from < kRows; from += kStep) REQUIRE(engine->compact(key(from), key(from + 1)).ok());
  CHECK(rows_of(*engine).empty());
}

TEST_CASE("leveldb: a key that an earlier release split over two tables stays erased") {
  const QuietLog quiet;
  constexpr uint64_t kRows = 30'000;
  const auto key = [](uint64_t i) { return "f" + number(i) + std::string(200, 'k'); };
  io::MemDisk disk;
  REQUIRE(io::make_dirs(disk, kDir).ok());
  {
    storage::LevelDbEnv env(disk);
    leveldb::Options options;
    options.env = &env;
    options.compression = leveldb::kNoCompression;
    options.create_if_missing = true;
    leveldb::DB* db = nullptr;
    REQUIRE(leveldb::DB::Open(options, kDir, &db).ok());
    const std::unique_ptr<leveldb::DB> owner(db);
    leveldb::WriteBatch puts, erases;
    for (uint64_t i = 0; i < kRows; ++i) puts.Put(key(i), "value"), erases.Delete(key(i));
    REQUIRE(db->Write({}, &puts).ok());
    db->CompactRange(nullptr, nullptr);
    const leveldb::Snapshot* const reader = db->GetSnapshot();
    REQUIRE(db->Write({}, &erases).ok());
    db->CompactRange(nullptr, nullptr);
    db->ReleaseSnapshot(reader);
  }
  REQUIRE_FALSE(storage::check_leveldb(disk, kDir)->split_keys.empty());
  auto engine = open(disk);
  for (uint64_t from = 0; from < kRows; from += 500) REQUIRE(engine->compact(key(from), key(from + 1)).ok());
  CHECK(rows_of(*engine).empty());
  engine.reset();
  CHECK(storage::check_leveldb(disk, kDir)->split_keys.empty());
}

TEST_CASE("leveldb: readers of one view move independently, whatever is written or merged after it") {
  io::MemDisk disk;
  const auto engine = open(disk);
  Model model;
  Rng rng(3);
  const auto random_key = [&] { return (rng.one_in(2) ? "f" : "j") + number(1 + rng.below(200)); };
  const auto write = [&] {
    WriteBatch batch;
    for (int i = 0; i < 100; ++i) {
      const std::string key = random_key(), value = long_value(rng.next(), rng.below(200));
      rng.one_in(3) ? (batch.erase(key), void(model.erase(key))) : (batch.put(key, value), void(model[key] = value));
    }
    REQUIRE(engine->write(batch, true).ok());
  };
  write();
  write();
  const Model rows = model;
  const auto view = engine->snapshot();
  for (int round = 0; round < 4; ++round) {
    const std::unique_ptr<storage::EngineIterator> cursors[] = {engine->iterate(view.get()), engine->iterate(view.get())};
    Model::const_iterator expected[] = {rows.end(), rows.end()};
    for (int step = 0; step < 500; ++step) {
      const size_t i = rng.below(2);
      const std::string key = random_key();
      if (expected[i] != rows.end() && !rng.one_in(5)) {
        cursors[i]->next();
        ++expected[i];
      } else if (key > rows.begin()->first && rng.one_in(2)) {
        cursors[i]->seek_to_last_before(key);
        expected[i] = std::prev(rows.lower_bound(key));
      } else {
        cursors[i]->seek(key);
        expected[i] = rows.lower_bound(key);
      }
      std::string value;
      REQUIRE(*engine->get(key, &value, view.get()) == rows.contains(key));
      if (rows.contains(key)) REQUIRE(value == rows.at(key));
      REQUIRE(cursors[i]->valid() == (expected[i] != rows.end()));
      if (cursors[i]->valid()) REQUIRE((cursors[i]->key() == expected[i]->first && cursors[i]->value() == expected[i]->second));
    }
    write();
    collect_all_garbage(*engine);
    REQUIRE(engine->compact("", "\xff").ok());
  }
}

TEST_CASE("leveldb: a view finds the revisions of its moment after later ones are added, erased and moved") {
  io::MemDisk disk;
  const auto engine = open(disk);
  REQUIRE(put(*engine, 1, 40).ok());
  REQUIRE(erase(*engine, 1, 40, 3).ok());
  const Model rows = rows_of(*engine);
  const auto view = engine->snapshot();
  REQUIRE(put(*engine, 40, 50).ok());
  REQUIRE(erase(*engine, 2, 40, 3).ok());
  collect_all_garbage(*engine);
  for (uint64_t i = 1; i < 50; ++i) {
    const std::string key = "f" + number(i);
    std::string value;
    REQUIRE(*engine->get(key, &value, view.get()) == rows.contains(key));
    if (rows.contains(key)) CHECK(value == rows.at(key));
  }
}

TEST_CASE("leveldb: a new manifest waits for readers, and the directory stays locked") {
  class LockCounter final : public io::ForwardingDisk {
   public:
    using ForwardingDisk::ForwardingDisk;
    base::Result<std::unique_ptr<io::File>> open(const std::string& path, io::OpenMode how, uint32_t mode) override {
      if (path.ends_with("/LOCK")) ++opens;
      return ForwardingDisk::open(path, how, mode);
    }
    int opens = 0;

   private:
    std::unique_ptr<io::File> wrap(std::unique_ptr<io::File> file) override { return file; }
  };
  const ShortManifests manifests(1);
  io::MemDisk memory;
  LockCounter disk(memory);
  const auto engine = open(disk);
  const int opens = disk.opens;
  const auto current = [&] { return *io::read_file(disk, io::join(kDir, "CURRENT"), 100); };
  const std::string first = current();
  auto view = engine->snapshot();
  for (uint64_t i = 0; i < 10; ++i) REQUIRE((put(*engine, i, i + 1).ok() && engine->compact("", "").ok()));
  CHECK(current() == first);
  CHECK(rows_of(*engine, view.get()).empty());
  view.reset();
  REQUIRE(put(*engine, 10, 11).ok());
  CHECK(current() != first);
  CHECK(rows_of(*engine).size() == 11);
  CHECK(disk.opens == opens);
  CHECK(LevelDbEngine::open(memory, kDir, small()).status().code() == Code::kFailedPrecondition);
}

// LevelDB's public API cannot end a table at a chosen key, so one table per level has both kinds of rows. It overlaps all new
// revisions, which must not make merges rewrite them again and again.
TEST_CASE("leveldb: the rows behind the revisions do not multiply the writes of revisions") {
  class CountedFile final : public io::ForwardingFile {
   public:
    CountedFile(std::unique_ptr<io::File> file, std::atomic<uint64_t>& bytes)
        : ForwardingFile(std::move(file)), bytes_(bytes) {}
    Status write_at(uint64_t offset, std::string_view bytes) override {
      bytes_ += bytes.size();
      return ForwardingFile::write_at(offset, bytes);
    }

   private:
    std::atomic<uint64_t>& bytes_;
  };
  class CountedDisk final : public io::ForwardingDisk {
   public:
    using ForwardingDisk::ForwardingDisk;
    std::atomic<uint64_t> bytes = 0;

   private:
    std::unique_ptr<io::File> wrap(std::unique_ptr<io::File> file) override {
      return std::make_unique<CountedFile>(std::move(file), bytes);
    }
  };
  const QuietLog quiet;
  constexpr uint64_t kCommits = 300, kRows = 100, kValueBytes = 900;
  io::MemDisk memory;
  CountedDisk disk(memory);
  LevelDbOptions options;
  options.write_buffer_bytes = 2 << 20;
  auto engine = open(disk, options);
  const auto key = [](uint64_t revision) { return "f" + number(revision); };
  for (uint64_t commit = 0; commit < kCommits; ++commit) {
    WriteBatch batch;
    for (uint64_t i = 0; i < kRows; ++i) batch.put(key(kRows * commit + i), std::string(kValueBytes, 'v'));
    batch.put("jcommit", number(commit));
    REQUIRE(engine->write(batch, true).ok());
    wait_for_merges();
  }
  // At most once each for the log and levels 0 to 2.
  CHECK(disk.bytes < 4 * kCommits * kRows * kValueBytes);
  REQUIRE(engine->compact("", "\xff").ok());
  engine.reset();
  size_t with_revisions_only = 0, with_others = 0;
  const std::vector<std::string> names = *disk.list(kDir);
  for (const std::string& name : names) {
    if (!name.ends_with(".ldb")) continue;
    const bool has_other = io::read_file(disk, io::join(kDir, name), SIZE_MAX)->find("jcommit") != std::string::npos;
    ++(has_other ? with_others : with_revisions_only);
  }
  CHECK(with_revisions_only > 0);
  CHECK(with_others == 1);
}

TEST_CASE("long values: an outline has everything but the value, and knows the size and checksum of the whole") {
  io::MemDisk disk;
  const auto engine = open(disk);
  const std::string value(3000, 'v');
  const std::string pair = wire::encode(wire::KeyValue{"key", 7, 9, 3, value, 12});
  const Model rows = {{"f1", pair},
                      {"f2", std::string(500, 'x')},  // no KeyValue
                      {"f3", "\xffval"},              // as references begin
                      {"f4", "\xffval" + std::string(500, 'y')},
                      {"f5", "short"}};
  WriteBatch batch;
  for (const auto& [key, row] : rows) batch.put(key, row);
  REQUIRE(engine->write(batch, true).ok());
  CHECK(rows_of(*engine) == rows);
  std::string read;
  for (const auto& [key, row] : rows) {
    CHECK(*engine->get(key, &read));
    CHECK(read == row);
  }
  const auto outline = engine->iterate_outlines();
  outline->seek("");
  CHECK(outline->value() == wire::encode(wire::KeyValue{"key", 7, 9, 3, "", 12}));
  for (const auto& [key, row] : rows) {
    CAPTURE(key);
    REQUIRE(outline->valid());
    CHECK(outline->value_bytes() == row.size());
    CHECK(outline->extend_crc(5) == base::crc32c_extend(5, row));
    REQUIRE(outline->read_value(&read).ok());
    CHECK(read == row);
    outline->next();
  }
  CHECK_FALSE(outline->valid());
}

TEST_CASE("long values: what was erased gives its space back through garbage collection") {
  io::MemDisk disk;
  auto engine = open(disk);
  REQUIRE(put(*engine, 0, 100).ok());
  CHECK(value_files(disk) > 10);
  REQUIRE(erase(*engine, 0, 60).ok());
  collect_all_garbage(*engine);
  CHECK(engine->size_bytes() < 300'000);
  REQUIRE(erase(*engine, 60, 100, 2).ok());
  const auto before = engine->snapshot();
  const Model rows = rows_of(*engine);
  CHECK(rows.size() == 20);
  collect_all_garbage(*engine);
  REQUIRE(erase(*engine, 61, 80).ok());
  collect_all_garbage(*engine);
  CHECK(rows_of(*engine, before.get()) == rows);  // a view keeps what it reads
  CHECK(rows_of(*engine).size() == 10);
}

TEST_CASE("long values: files in which nothing lives take the next values, and go at rest") {
  const QuietLog quiet;
  io::MemDisk disk;
  auto engine = open(disk);
  REQUIRE(put(*engine, 0, 100).ok());
  const size_t files = value_files(disk);
  const uint64_t bytes = engine->size_bytes();
  for (uint64_t round = 1; round < 10; ++round) {
    REQUIRE(put(*engine, round * 100, round * 100 + 100).ok());
    REQUIRE(erase(*engine, round * 100 - 100, round * 100).ok());
    CHECK(value_files(disk) <= 2 * files + 2);
    CHECK(engine->size_bytes() < 5 * bytes / 2);
    if (round % 3 == 0) engine.reset(), engine = open(disk);
  }
  CHECK(rows_of(*engine).size() == 100);
  std::string read;
  for (uint64_t i = 900; i < 1000; ++i) CHECK((*engine->get("f" + number(i), &read) && read == long_value(i)));
  collect_all_garbage(*engine);
  CHECK(value_files(disk) <= files + 1);
}

TEST_CASE("long values: a copy of the store that was made of links keeps what it had") {
  const QuietLog quiet;
  io::RealDisk disk;
  char pattern[] = "/tmp/etcd-unit-XXXXXX";
  REQUIRE(mkdtemp(pattern) != nullptr);
  const std::string dir = std::string(pattern) + "/store", copy = std::string(pattern) + "/copy";
  const auto open_in = [&disk](const std::string& where) { return std::move(*LevelDbEngine::open(disk, where, small())); };
  auto engine = open_in(dir);
  REQUIRE(put(*engine, 0, 30).ok());
  const Model rows = rows_of(*engine);
  engine.reset();
  using How = std::filesystem::copy_options;
  std::filesystem::copy(dir, copy, How::recursive | How::create_hard_links);
  engine = open_in(dir);
  REQUIRE(erase(*engine, 0, 30).ok());
  REQUIRE(put(*engine, 30, 60).ok());
  engine.reset();
  CHECK(rows_of(*open_in(copy)) == rows);
  std::filesystem::remove_all(pattern);
}

TEST_CASE("long values: no file has the number of an earlier one, whatever is left at a start") {
  const QuietLog quiet;
  io::MemDisk disk;
  const auto newest = [&] {
    const std::vector<std::string> names = *disk.list(kDir);
    std::string name;
    for (const std::string& each : names) name = each.ends_with(".values") ? std::max(name, each) : name;
    return name;
  };
  std::string before;
  for (uint64_t from = 0; from < 100; from += 20) {
    const auto engine = open(disk);
    REQUIRE(put(*engine, from, from + 20).ok());
    CHECK(newest() > before);
    before = newest();
    REQUIRE(erase(*engine, from, from + 20).ok());
    collect_all_garbage(*engine);
  }
}

TEST_CASE("long values: files that only a view needs go with it, or with the next start") {
  io::MemDisk disk;
  auto engine = open(disk);
  REQUIRE(put(*engine, 0, 100).ok());
  auto view = engine->snapshot();
  const Model rows = rows_of(*engine);
  REQUIRE(erase(*engine, 0, 100).ok());
  const size_t held = value_files(disk);
  CHECK(held > 10);
  CHECK(rows_of(*engine, view.get()) == rows);
  SUBCASE("the view ends") {
    view.reset();
    collect_all_garbage(*engine);
  }
  SUBCASE("the process ends") {
    view.reset();
    engine.reset();
    engine = open(disk);
  }
  CHECK(value_files(disk) <= 1);
}

TEST_CASE("long values: a full disk stops moving them and nothing else") {
  const QuietLog quiet;
  for (uint64_t room = 0; room < 30'000; room += 997) {
    CAPTURE(room);
    io::MemDisk disk;
    const auto engine = open(disk);
    REQUIRE(put(*engine, 0, 60).ok());
    REQUIRE(erase(*engine, 0, 60, 2).ok());
    const Model rows = rows_of(*engine);
    uint64_t used = 0;
    const std::vector<std::string> names = *disk.list(kDir);
    for (const std::string& name : names) used += disk.stat(io::join(kDir, name))->size_bytes;
    disk.set_capacity(used + room);
    for (int i = 0; i < 100; ++i) {
      const auto more = engine->collect_value_garbage(Engine::GcLevel::kFull);
      if (!more.ok() || !*more) break;  // a commit that finds no room is an error as ever
    }
    CHECK(rows_of(*engine) == rows);
    disk.set_capacity(io::MemDisk::kDefaultCapacityBytes);
  }
}

TEST_CASE("long values: a disk that is nearly full gets back what is dead, if what lives has room beside it") {
  const QuietLog quiet;
  io::MemDisk disk;
  const auto engine = open(disk);
  REQUIRE(put(*engine, 0, 60).ok());
  for (uint64_t from = 0; from < 3; ++from) REQUIRE(erase(*engine, from, 60, 4).ok());  // some live in each file
  const uint64_t before = engine->size_bytes(), used = io::MemDisk::kDefaultCapacityBytes - *disk.free_bytes(kDir);
  disk.set_capacity(used + small().value_file_bytes - 1000);
  collect_all_garbage(*engine);
  CHECK(engine->size_bytes() < before / 2);
}

TEST_CASE("long values: a disk that has no room for one more file stops moving them only as long as that is so") {
  class Crowded final : public io::ForwardingDisk {
   public:
    using ForwardingDisk::ForwardingDisk;
    base::Result<std::unique_ptr<io::File>> open(const std::string& path, io::OpenMode how, uint32_t mode) override {
      if (is_full && how == io::OpenMode::kTruncate) return Status(Code::kResourceExhausted, "no space left on device");
      return ForwardingDisk::open(path, how, mode);
    }
    bool is_full = false;

   private:
    std::unique_ptr<io::File> wrap(std::unique_ptr<io::File> file) override { return file; }
  };
  const QuietLog quiet;
  io::MemDisk memory;
  Crowded disk(memory);
  const auto engine = open(disk);
  REQUIRE(put(*engine, 0, 60).ok());
  REQUIRE(erase(*engine, 0, 60, 2).ok());
  const Model rows = rows_of(*engine);
  disk.is_full = true;
  const auto moved = engine->collect_value_garbage(Engine::GcLevel::kFull);
  REQUIRE_MESSAGE(moved.ok(), moved.status().to_string());
  CHECK_FALSE(*moved);
  disk.is_full = false;
  collect_all_garbage(*engine);
  CHECK(rows_of(*engine) == rows);
  CHECK(engine->size_bytes() < 250'000);
}

TEST_CASE("long values: files that are cut, missing, altered or of another member are named") {
  const QuietLog quiet;
  io::MemDisk disk, other;
  const std::string path = io::join(kDir, "00000001.values");
  for (io::MemDisk* each : {&disk, &other}) {
    const auto engine = open(*each);
    WriteBatch batch;
    for (uint64_t i = 0; i < 4; ++i) batch.put("f" + number(i), long_value(each == &disk ? i : i + 7));
    REQUIRE(engine->write(batch, true).ok());
  }
  const auto refusal = [&disk] {
    const auto engine = LevelDbEngine::open(disk, kDir, small());
    CHECK(engine.status().code() == Code::kDataLoss);
    return std::string(engine.status().text());
  };
  SUBCASE("missing") {
    REQUIRE(disk.unlink(path).ok());
    CHECK(refusal().find("file " + path + " is missing") != std::string::npos);
  }
  SUBCASE("cut") {
    REQUIRE((*disk.open(path, io::OpenMode::kReadWrite))->truncate(7000).ok());
    CHECK(refusal().find("file " + path + " has 7000 bytes instead of") != std::string::npos);
  }
  SUBCASE("of another member") {
    const std::string bytes = *io::read_file(other, path, 1 << 20);
    REQUIRE((*disk.open(path, io::OpenMode::kTruncate))->write_at(0, bytes).ok());
    CHECK(refusal().find(path + " at offset ") != std::string::npos);
  }
  SUBCASE("altered") {
    disk.damage_for_test(path, 6000, 1);
    SUBCASE("only there") {}
    SUBCASE("and in the head and the value of its last record") {
      const uint64_t last_record = disk.stat(path)->size_bytes / 4 * 3;
      for (const uint64_t at : {0, 100}) disk.damage_for_test(path, last_record + at, 1);
    }
    const auto engine = open(disk);
    std::string value;
    CHECK(*engine->get("f" + number(0), &value));
    const auto damaged = engine->get("f" + number(1), &value);
    CHECK(damaged.status().code() == Code::kDataLoss);
    CHECK_MESSAGE(damaged.status().text().find("damaged value in " + path + " at offset ") != std::string_view::npos,
                  damaged.status().to_string());
    const auto walk = engine->iterate();
    walk->seek("");
    walk->next();
    CHECK_FALSE(walk->valid());
    CHECK(walk->status().code() == Code::kDataLoss);
  }
}

TEST_CASE("long values: damage outside live values is reported, loses nothing and is collected") {
  const QuietLog quiet;
  constexpr uint64_t kRecords = 5, kHeadBytes = 16 + 9, kRecordBytes = kHeadBytes + 8 + 5000;
  const std::string path = io::join(kDir, "00000001.values");
  LevelDbOptions options = small();
  options.value_gc_step_records = 2;
  options.value_window_bytes = 64;
  // Records 1 and 3 are live. Each damage is an offset to flip, or a size to truncate to.
  std::vector<std::pair<bool, uint64_t>> damages = {{true, 4 * kRecordBytes}, {true, 5 * kRecordBytes - 1}};
  for (uint64_t record = 0; record < kRecords; ++record) {
    for (uint64_t at = 0; at < kHeadBytes; at += 3) damages.emplace_back(false, record * kRecordBytes + at);
    if (record % 2 == 0) damages.emplace_back(false, record * kRecordBytes + 100);
  }
  for (const auto& damage_done : damages) {
    const bool truncates = damage_done.first;
    const uint64_t at = damage_done.second;
    for (const bool checks : {false, true}) {
      INFO("offset " << std::to_string(at) << (checks ? ", checked" : ""));
      io::MemDisk disk;
      auto engine = open(disk, options);
      REQUIRE(put(*engine, 0, kRecords).ok());
      REQUIRE(erase(*engine, 0, kRecords, 2).ok());
      const Model rows = rows_of(*engine);
      CHECK(engine->check_value_files().empty());
      engine.reset();
      if (truncates) {
        REQUIRE((*disk.open(path, io::OpenMode::kReadWrite))->truncate(at).ok());
      } else {
        disk.damage_for_test(path, at, 0x10);
      }
      engine = open(disk, options);
      if (checks) {
        const std::vector<std::string> damage = engine->check_value_files();
        REQUIRE(damage.size() == 1);
        CHECK(damage[0].find(path) != std::string::npos);
      }
      collect_all_garbage(*engine);
      CHECK_FALSE(*io::exists(disk, path));
      engine.reset();
      engine = open(disk, options);
      CHECK(rows_of(*engine) == rows);
      CHECK(engine->check_value_files().empty());
    }
  }
}

TEST_CASE("long values: a missing file without live values does not prevent a start") {
  const QuietLog quiet;
  io::MemDisk disk;
  auto engine = open(disk, LevelDbOptions());
  REQUIRE((put(*engine, 0, 1).ok() && erase(*engine, 0, 1).ok()));
  engine.reset();
  REQUIRE(disk.unlink(io::join(kDir, "00000001.values")).ok());
  engine = open(disk, LevelDbOptions());
  CHECK(engine->check_value_files().size() == 1);
  REQUIRE(put(*engine, 1, 2).ok());
  collect_all_garbage(*engine);
  CHECK(engine->check_value_files().empty());
  CHECK(rows_of(*engine) == Model{{"f" + number(1), long_value(1)}});
}

TEST_CASE("long values: a collection that meets a damaged live value leaves the other values in place") {
  const QuietLog quiet;
  io::MemDisk disk;
  LevelDbOptions options = small();
  options.value_file_bytes = 1 << 20;  // one step takes the whole file
  auto engine = open(disk, options);
  REQUIRE((put(*engine, 0, 10).ok() && erase(*engine, 2, 10).ok()));
  const std::string path = io::join(kDir, "00000001.values");
  disk.damage_for_test(path, 6000, 1);
  collect_all_garbage(*engine);
  CHECK(disk.stat(path).ok());
  REQUIRE(erase(*engine, 1, 2).ok());
  collect_all_garbage(*engine);
  engine.reset();
  CHECK(rows_of(*open(disk, options)) == Model{{"f" + number(0), long_value(0)}});
}

TEST_CASE("formats: a store of format 1 opens and goes on") {
  io::MemDisk disk;
  REQUIRE(io::make_dirs(disk, kDir).ok());
  storage::LevelDbEnv env(disk);
  leveldb::Options options;
  options.env = &env;
  options.create_if_missing = true;
  leveldb::DB* db = nullptr;
  REQUIRE(leveldb::DB::Open(options, kDir, &db).ok());
  Model rows;
  for (uint64_t i = 0; i < 20; ++i) {
    rows["f" + number(i)] = long_value(i);
    REQUIRE(db->Put({}, "f" + number(i), long_value(i)).ok());
  }
  delete db;
  REQUIRE(disk.rename(io::join(kDir, "000003.recent"), io::join(kDir, "000003.log")).ok());  // its name before format 3
  for (uint64_t i = 20; i < 40; i += 10) {
    const auto engine = open(disk);
    CHECK(rows_of(*engine) == rows);
    REQUIRE(put(*engine, i, i + 10).ok());
    REQUIRE(erase(*engine, i - 15, i - 5).ok());
    for (uint64_t n = i; n < i + 10; ++n) rows["f" + number(n)] = long_value(n);
    for (uint64_t n = i - 15; n < i - 5; ++n) rows.erase("f" + number(n));
    CHECK(rows_of(*engine) == rows);
  }
}

namespace {

// Rows of revisions, every fourth with a value of its own place, written in small commits.
Model fill_revisions(Engine& engine, uint64_t count, uint64_t from = 1) {
  Model rows;
  for (uint64_t i = from; i < from + count;) {
    WriteBatch batch;
    for (const uint64_t end = std::min(i + 50, from + count); i < end; ++i) {
      const std::string key = "f" + number(i) + "_" + number(0), value = long_value(i, i % 4 == 0 ? 300 : 40);
      batch.put(key, value);
      rows.emplace(key, value);
    }
    REQUIRE(engine.write(batch, true).ok());
  }
  return rows;
}

// Erases all rows but the first 1000, as the leader's snapshot does on a member that was ahead.
// Gives them new values in `rows`, and returns the batch that writes those.
WriteBatch erase_for_reuse(Engine& engine, Model& rows) {
  WriteBatch erased, again;
  for (auto row = std::next(rows.begin(), 1000); row != rows.end(); ++row) {
    erased.erase(row->first);
    row->second = std::string(row->second.size(), 'n');
    again.put(row->first, row->second);
  }
  REQUIRE(engine.write(erased, true).ok());
  return again;
}

// Looks for each row in the order of `keys`.
void check_finds(storage::EngineIterator& it, const Model& rows, const std::vector<std::string>& keys) {
  std::string value;
  for (const std::string& key : keys) {
    CAPTURE(key);
    REQUIRE(it.find(key));
    CHECK(it.value_bytes() == rows.at(key).size());
    REQUIRE(it.read_value(&value).ok());
    CHECK(value == rows.at(key));
  }
}

}  // namespace

TEST_CASE("engine: rows that never change are found in any order, wherever they are") {
  io::MemDisk disk;
  storage::MemoryEngine memory;
  const auto leveldb = open(disk);
  for (Engine* engine : {static_cast<Engine*>(&memory), static_cast<Engine*>(leveldb.get())}) {
    CAPTURE(engine == &memory);
    Model rows = fill_revisions(*engine, 4000);
    // The newest wait for their commit.
    Backend backend(*engine);
    for (uint64_t i = 4001; i < 4011; ++i) backend.put("f" + number(i) + "_" + number(0), "new");
    for (uint64_t i = 4001; i < 4011; ++i) rows["f" + number(i) + "_" + number(0)] = "new";
    const auto view = backend.view();
    std::vector<std::string> keys;
    for (const auto& [key, value] : rows) keys.push_back(key);
    // What a later compaction erases, and values that move, are of no concern to the view.
    const auto it = view->iterate_outlines();
    check_finds(*it, rows, keys);
    REQUIRE(erase(*engine, 0, 2000).ok());
    WriteBatch erased;
    for (size_t i = 0; i < 3000; i += i % 10 == 0 ? 4 : 1) erased.erase(keys[i]);
    REQUIRE(engine->write(erased, true).ok());
    collect_all_garbage(*engine);
    REQUIRE(engine->compact("", "\xff").ok());
    check_finds(*it, rows, keys);
    Rng rng(7);
    for (int round = 0; round < 3; ++round) {
      std::vector<std::string> some;
      for (size_t i = rng.below(20); i < keys.size(); i += 1 + rng.below(round == 0 ? 3 : 300)) some.push_back(keys[i]);
      if (round == 2) std::reverse(some.begin(), some.end());
      check_finds(*view->iterate_outlines(), rows, some);
    }
    CHECK_FALSE(it->find("f" + number(5) + "_" + number(1)));
    CHECK_FALSE(it->find("f" + number(9999)));
    CHECK(it->status().ok());
    check_finds(*it, rows, {keys[1], keys[0], keys[0], keys[4005], keys[3999], keys[3]});
  }
}

TEST_CASE("leveldb: scattered revisions are read without LevelDB, through merges, new manifests and a restart") {
  io::MemDisk disk;
  storage::LevelDbOptions options;
  options.write_buffer_bytes = 64 << 10;
  options.open_files_max = 8;
  options.manifest_growth_bytes = 40 << 10;  // more than a block of records
  auto engine = open(disk, options);
  Rng rng(3);
  std::vector<std::pair<std::string, std::string>> rows;
  for (uint64_t round = 1; round <= 60; ++round) {
    CAPTURE(round);
    WriteBatch batch;
    // Long keys of other buckets share the blocks, and make long manifest records.
    for (const char bucket : {'a', 'j'}) batch.put(std::string(300, bucket), number(round));
    for (uint64_t i = 0; i < 300; ++i) {
      const uint64_t main = 100'000 * round + (round % 2 == 0 ? 300 * i : 0);
      rows.emplace_back("f" + number(main) + "_" + number(round % 2 * 3 * i), long_value(rows.size(), 20 + rng.below(1200)));
      batch.put(rows.back().first, rows.back().second);
    }
    REQUIRE(engine->write(batch, true).ok());
    REQUIRE(engine->compact("", "").ok());
    if (round == 50) {
      engine.reset();
      engine = open(disk, options);
    }
    wait_for_merges();
    const auto it = engine->iterate_outlines();
    const uint64_t reads = storage::LevelDbEnv::reads();
    for (int i = 0; i < 100; ++i) {
      const auto& [key, expected] = i == 0 ? rows.back() : rows[rng.below(rows.size())];
      std::string alone, in_walk;
      REQUIRE((*engine->find(key, &alone, nullptr) && it->find(key) && it->read_value(&in_walk).ok()));
      REQUIRE((alone == expected && in_walk == expected));
    }
    CHECK(storage::LevelDbEnv::reads() == reads);
  }
}

TEST_CASE("leveldb: short revisions are erased without a lookup, and long ones among them still free their values") {
  io::MemDisk disk;
  LevelDbOptions options = small();
  options.block_cache_bytes = 0;
  const auto engine = open(disk, options);
  const Model rows = fill_revisions(*engine, 2000);
  REQUIRE(engine->compact("", "\xff").ok());
  WriteBatch short_rows, long_rows;
  for (const auto& [key, value] : rows) (value.size() < options.long_value_bytes ? short_rows : long_rows).erase(key);
  const uint64_t reads = storage::LevelDbEnv::reads();
  REQUIRE(engine->write(short_rows, true).ok());
  CHECK(storage::LevelDbEnv::reads() == reads);

  SUBCASE("also one whose old copy in a table is short") {
    WriteBatch replaced;
    replaced.put(rows.begin()->first, long_value(1, 20'000));
    REQUIRE(engine->write(replaced, true).ok());
    long_rows.erase(rows.begin()->first);
  }
  SUBCASE("that were written once") {}
  REQUIRE(engine->write(long_rows, true).ok());
  collect_all_garbage(*engine);
  CHECK(rows_of(*engine).empty());
  CHECK(engine->apart_bytes() < 10'000);
}

TEST_CASE("leveldb: a revision that was changed after all is found as it is, and by older views as it was") {
  io::MemDisk disk;
  auto engine = open(disk);
  Model rows = fill_revisions(*engine, 2000);
  REQUIRE(engine->compact("", "").ok());
  auto before = engine->snapshot();
  const Model old_rows = rows;
  WriteBatch batch;
  for (auto row = std::next(rows.begin(), 1000); row != rows.end(); ++row) {
    row->second = std::string(row->second.size(), 'n');
    batch.put(row->first, row->second);
  }
  REQUIRE(engine->write(batch, true).ok());
  REQUIRE(engine->compact("", "").ok());
  std::vector<std::string> keys;
  for (const auto& [key, value] : rows) keys.push_back(key);
  check_finds(*engine->iterate_outlines(before.get()), old_rows, keys);
  check_finds(*engine->iterate_outlines(), rows, keys);
  // Later ones are read where they lie again.
  const Model later = fill_revisions(*engine, 3000, 5000);
  REQUIRE(engine->compact("", "\xff").ok());  // into few tables
  auto it = engine->iterate_outlines();
  std::vector<std::string> later_keys;
  for (const auto& [key, value] : later) later_keys.push_back(key);
  const uint64_t reads = storage::LevelDbEnv::reads();
  check_finds(*it, later, later_keys);
  CHECK(storage::LevelDbEnv::reads() - reads < 40);
  it.reset();
  before.reset();
  engine.reset();
  engine = open(disk);
  check_finds(*engine->iterate_outlines(), rows, keys);
}

TEST_CASE("leveldb: replaced revisions are read directly again once the tables have one copy of each") {
  io::MemDisk disk;
  auto engine = open(disk);
  Model rows = fill_revisions(*engine, 2000);
  REQUIRE(engine->compact("", "\xff").ok());
  std::vector<std::string> keys;
  for (const auto& [key, value] : rows) keys.push_back(key);
  const auto replace_all = [&](char filling) {
    WriteBatch batch;
    for (auto& [key, value] : rows) batch.put(key, value.assign(value.size(), filling));
    REQUIRE(engine->write(batch, true).ok());
    REQUIRE(engine->compact("", "").ok());
    CHECK(engine->has_replaced_revisions());
  };
  const auto check_direct_reads = [&] {
    CHECK_FALSE(engine->has_replaced_revisions());
    wait_for_merges();
    const auto it = engine->iterate_outlines();
    const uint64_t reads = storage::LevelDbEnv::reads();
    check_finds(*it, rows, keys);
    CHECK(storage::LevelDbEnv::reads() == reads);
  };
  {
    const Model old_rows = rows;
    const auto old_view = engine->snapshot();
    const auto old_iterator = engine->iterate_outlines();
    check_finds(*old_iterator, old_rows, {keys[0]});  // It now holds the old tables.
    replace_all('n');
    check_finds(*engine->iterate_outlines(), rows, keys);
    REQUIRE(engine->compact("", "\xff").ok());
    check_direct_reads();
    check_finds(*old_iterator, old_rows, keys);
    check_finds(*engine->iterate_outlines(old_view.get()), old_rows, keys);
    std::string value;
    CHECK((*engine->find(keys[1], &value, old_view.get()) && value == old_rows.at(keys[1])));
  }
  engine.reset();
  engine = open(disk);
  check_direct_reads();

  replace_all('m');
  engine.reset();
  engine = open(disk);
  CHECK(engine->has_replaced_revisions());
  check_finds(*engine->iterate_outlines(), rows, keys);
}

TEST_CASE("leveldb: revisions that come again are not taken from the tables of those that were erased") {
  io::MemDisk disk;
  auto engine = open(disk);
  Model rows = fill_revisions(*engine, 2000);
  REQUIRE(engine->compact("", "").ok());
  const WriteBatch again = erase_for_reuse(*engine, rows);
  SUBCASE("without a start") {}
  SUBCASE("after a start") {
    engine.reset();
    engine = open(disk);
  }
  REQUIRE(engine->write(again, true).ok());
  std::vector<std::string> keys;
  for (const auto& [key, value] : rows) keys.push_back(key);
  check_finds(*engine->iterate_outlines(), rows, keys);
}

TEST_CASE("leveldb: a compaction keeps the mark for erased revisions that a table still holds") {
  const QuietLog quiet;
  io::MemDisk disk;
  const LevelDbOptions options;  // The write buffer holds all rows, so the first restart leaves one table.
  auto engine = open(disk, options);
  fill_revisions(*engine, 10);
  Model rows = fill_revisions(*engine, 2000);  // The mark in memory covers only the ten that this replaces.
  engine.reset();
  engine = open(disk, options);
  REQUIRE(engine->has_replaced_revisions());
  const WriteBatch again = erase_for_reuse(*engine, rows);
  REQUIRE(engine->compact("", "").ok());
  engine.reset();
  engine = open(disk, options);
  REQUIRE(engine->write(again, true).ok());
  std::vector<std::string> keys;
  for (const auto& [key, value] : rows) keys.push_back(key);
  check_finds(*engine->iterate_outlines(), rows, keys);
}

TEST_CASE("leveldb: a snapshot that erases the last revision and adds later ones leaves the old ones as fast as they were") {
  io::MemDisk disk;
  auto engine = open(disk);
  Model rows = fill_revisions(*engine, 2000);
  WriteBatch erased;
  erased.erase(rows.extract(std::prev(rows.end())).key());
  REQUIRE(engine->write(erased, true).ok());
  rows.merge(fill_revisions(*engine, 10, 5000));
  std::vector<std::string> keys;
  for (const auto& [key, value] : rows) keys.push_back(key);
  engine.reset();
  engine = open(disk);
  REQUIRE(engine->compact("", "\xff").ok());
  wait_for_merges();
  const auto it = engine->iterate_outlines();
  const uint64_t reads = storage::LevelDbEnv::reads();
  check_finds(*it, rows, keys);
  CHECK(storage::LevelDbEnv::reads() == reads);
}

TEST_CASE("leveldb: revisions that an earlier version changed are found as they are") {
  const QuietLog quiet;
  io::MemDisk disk;
  REQUIRE(io::make_dirs(disk, kDir).ok());
  Model rows;
  {
    storage::LevelDbEnv env(disk);
    leveldb::Options options;
    options.env = &env;
    options.compression = leveldb::kNoCompression;
    options.create_if_missing = true;
    leveldb::DB* db = nullptr;
    REQUIRE(leveldb::DB::Open(options, kDir, &db).ok());
    const std::unique_ptr<leveldb::DB> owner(db);
    for (const char value : {'a', 'b'}) {
      for (uint64_t i = 1; i < 2000; ++i) {
        const std::string key = "f" + number(i) + "_" + number(0);
        if (value == 'b' && i % 2 == 0) continue;
        rows[key] = std::string(90, value);
        REQUIRE(db->Put({}, key, rows[key]).ok());
      }
      if (value == 'a') db->CompactRange(nullptr, nullptr);
    }
  }
  const auto engine = open(disk);
  std::vector<std::string> keys;
  for (const auto& [key, value] : rows) keys.push_back(key);
  check_finds(*engine->iterate_outlines(), rows, keys);
}

TEST_CASE("leveldb: rows side by side are read without LevelDB, and damage among them is named all the same") {
  const QuietLog quiet;
  io::MemDisk disk;
  auto engine = open(disk);
  const Model rows = fill_revisions(*engine, 4000);
  REQUIRE(engine->compact("", "\xff").ok());  // into few tables
  {
    const auto it = engine->iterate_outlines();
    const uint64_t before = storage::LevelDbEnv::reads();
    for (const auto& [key, value] : rows) REQUIRE(it->find(key));
    CHECK(storage::LevelDbEnv::reads() - before < 40);
  }
  std::string table;
  uint64_t bytes = 0;
  const std::vector<std::string> names = *disk.list(kDir);
  for (const std::string& name : names) {
    const uint64_t size = disk.stat(io::join(kDir, name))->size_bytes;
    if (name.ends_with(".ldb") && size > bytes) table = name, bytes = size;
  }
  disk.damage_for_test(io::join(kDir, table), bytes / 2, 1);
  const auto it = engine->iterate_outlines();
  auto row = rows.begin();
  for (std::string value; row != rows.end() && it->find(row->first); ++row) {
    REQUIRE(it->read_value(&value).ok());
    REQUIRE(value == row->second);
  }
  REQUIRE(row != rows.end());
  CHECK(it->status().code() == Code::kDataLoss);
  CHECK(it->status().text().find(table) != std::string_view::npos);
}

TEST_CASE("leveldb: a running member frees an unused value file in slices, and can reuse the rest of it") {
  const QuietLog quiet;
  io::MemDisk disk;
  auto engine = std::move(LevelDbEngine::open(disk, kDir).value());
  WriteBatch written, erased, again;
  written.put("old", std::string(3 * io::kSliceBytes, 'o'));
  erased.erase("old");
  REQUIRE(engine->write(written, true).ok());
  REQUIRE(engine->write(erased, true).ok());
  const uint64_t before = engine->apart_bytes();
  REQUIRE(engine->collect_value_garbage(Engine::GcLevel::kIdle).value());
  CHECK(engine->apart_bytes() == before - io::kSliceBytes);
  CHECK(disk.stat(io::join(kDir, "00000001.values")).value().size_bytes == engine->apart_bytes());

  Model rows;
  SUBCASE("to its end") {
    while (engine->collect_value_garbage(Engine::GcLevel::kIdle).value()) {
    }
    CHECK(engine->apart_bytes() == 0);
  }
  SUBCASE("until it is needed") {
    again.put("new", rows["new"] = std::string(3 * io::kSliceBytes, 'n'));
    REQUIRE(engine->write(again, true).ok());
    CHECK(engine->apart_bytes() == before);
  }
  disk.lose_power_after(0);
  engine.reset();
  Rng rng(1);
  disk.power_cut(rng);
  CHECK(rows_of(*open(disk)) == rows);
}

TEST_CASE("leveldb: an unused value file is kept for reuse only while the disk has room") {
  const QuietLog quiet;
  using storage::kCrowdedDiskBytes;
  constexpr uint64_t kValueBytes = 4u << 20;
  for (const auto& [free_bytes, is_kept] :
       {std::pair(kCrowdedDiskBytes + kValueBytes, true), std::pair(kCrowdedDiskBytes - kValueBytes, false)}) {
    CAPTURE(free_bytes);
    io::MemDisk disk;
    const auto engine = std::move(LevelDbEngine::open(disk, kDir).value());
    WriteBatch written, erased;
    written.put("old", std::string(kValueBytes, 'o'));
    erased.erase("old");
    REQUIRE(engine->write(written, true).ok());
    disk.set_capacity(io::MemDisk::kDefaultCapacityBytes - disk.free_bytes(kDir).value() + free_bytes);
    REQUIRE(engine->write(erased, true).ok());
    CHECK(disk.stat(io::join(kDir, "00000001.values")).ok() == is_kept);
  }
}

TEST_CASE("leveldb: a failed read inside a write is reported as one") {
  struct UnreadableDisk final : io::ForwardingDisk {
    using ForwardingDisk::ForwardingDisk;
    struct File final : io::ForwardingFile {
      File(std::unique_ptr<io::File> file, const std::atomic<bool>& flag) : ForwardingFile(std::move(file)), fails(flag) {}
      base::Result<size_t> read_at(uint64_t offset, char* into, size_t n) const override {
        if (fails) return Status(Code::kInternal, "input/output error", base::Cause::kIoError);
        return ForwardingFile::read_at(offset, into, n);
      }
      const std::atomic<bool>& fails;
    };
    std::unique_ptr<io::File> wrap(std::unique_ptr<io::File> file) override {
      return std::make_unique<File>(std::move(file), fails);
    }
    std::atomic<bool> fails = false;
  };
  const QuietLog quiet;
  io::MemDisk files;
  UnreadableDisk disk(files);
  LevelDbOptions options = small();
  options.block_cache_bytes = 0;
  const std::unique_ptr<LevelDbEngine> engine = open(disk, options);
  int reports = 0;
  engine->set_damage_handler([&reports](const Status&, storage::Evidence) { ++reports; });
  Backend backend(*engine);
  backend.put("f" + number(1), std::string(1000, 'v'));
  REQUIRE(backend.commit_now().ok());
  REQUIRE(engine->compact("", "").ok());
  disk.fails = true;
  WriteBatch batch;
  batch.erase("f" + number(1));  // The engine looks up where its value is.
  CHECK_FALSE(engine->write(batch, true).ok());
  CHECK(reports > 0);
}
