// The steps of storage/engine.h that leave no erased byte in any file.
#include <doctest/doctest.h>

#include <algorithm>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "base/bytes.h"
#include "base/rng.h"
#include "io/mem_disk.h"
#include "storage/leveldb/leveldb_engine.h"
#include "storage/slices.h"

namespace erasure_test {
namespace {

using storage::Engine;
using storage::LevelDbEngine;

constexpr const char* kStoreDir = "/store";
constexpr std::string_view kSecret = "<planted secret>";

bool has_secret(io::Disk& disk) {
  const std::vector<std::string> names = disk.list(kStoreDir).value();
  return std::ranges::any_of(names, [&disk](const std::string& name) {
    const base::Result<std::string> bytes = io::read_file(disk, io::join(kStoreDir, name), SIZE_MAX);
    return bytes.ok() && bytes->find(kSecret) != std::string::npos;
  });
}

void rewrite(Engine& engine) {
  engine.mark_value_garbage();
  REQUIRE(engine.compact("", "").ok());
  storage::Slices slices(engine, 8 << 10);
  while (const auto range = slices.next()) REQUIRE(engine.compact(range->begin, range->limit).ok());
  while (engine.collect_value_garbage(Engine::GcLevel::kFull).value()) {
  }
}

void write_one(Engine& engine, const std::string& key, const std::string& value) {
  storage::WriteBatch batch;
  value.empty() ? batch.erase(key) : batch.put(key, value);
  REQUIRE(engine.write(batch, true).ok());
}

TEST_CASE("erasure: no table, log, manifest or value file keeps an erased value") {
  for (uint64_t seed = 1; seed <= 5; ++seed) {
    CAPTURE(seed);
    base::Rng rng(seed);
    io::MemDisk disk;
    const auto engine =
        LevelDbEngine::open(disk, kStoreDir, {.write_buffer_bytes = 64 << 10, .value_file_bytes = 32 << 10}).value();
    std::map<std::string, std::string> kept;
    std::vector<std::string> secret_keys;
    for (uint64_t revision = 1; revision <= 600; ++revision) {
      std::string key = "f";
      base::append_be64(key, revision);
      const std::string padding(rng.one_in(4) ? 2000 : 500, '.');
      const bool is_secret = rng.one_in(20);
      write_one(*engine, key, is_secret ? padding + std::string(kSecret) : kept[key] = padding);
      if (is_secret) secret_keys.push_back(key);
      if (!rng.one_in(100)) continue;
      for (const std::string& old : std::exchange(secret_keys, {})) write_one(*engine, old, "");
    }
    for (const std::string& old : secret_keys) write_one(*engine, old, "");
    REQUIRE(has_secret(disk));
    rewrite(*engine);
    REQUIRE(engine->remove_old_files().ok());
    CHECK_FALSE(has_secret(disk));
    std::map<std::string, std::string> found;
    const auto row = engine->iterate();
    for (row->seek(""); row->valid(); row->next()) found.emplace(row->key(), row->value());
    CHECK(found == kept);
  }
}

TEST_CASE("erasure: a recycled value file loses the records of its past") {
  io::MemDisk disk;
  const auto engine = LevelDbEngine::open(disk, kStoreDir).value();
  write_one(*engine, "old", std::string(2 << 20, '.') + std::string(kSecret));
  write_one(*engine, "old", "");
  write_one(*engine, "new", std::string(2000, 'n'));
  rewrite(*engine);
  REQUIRE(has_secret(disk));
  REQUIRE(engine->remove_old_files().ok());
  CHECK_FALSE(has_secret(disk));
  write_one(*engine, "newer", std::string(2000, 'm'));
  CHECK(engine->check_value_files().empty());
}

TEST_CASE("erasure: a view keeps its files until it ends") {
  for (const size_t padding : {size_t{1}, size_t{2000}}) {
    io::MemDisk disk;
    const auto engine = LevelDbEngine::open(disk, kStoreDir).value();
    const std::string value = std::string(padding, '.') + std::string(kSecret);
    write_one(*engine, "key", value);
    REQUIRE(engine->compact("", "").ok());
    auto view = engine->snapshot();
    write_one(*engine, "key", "");
    rewrite(*engine);
    REQUIRE(engine->remove_old_files().ok());
    std::string read;
    CHECK((engine->get("key", &read, view.get()).value() && read == value));
    CHECK(engine->has_old_readers());
    view = engine->snapshot();
    CHECK_FALSE(engine->has_old_readers());
    REQUIRE(engine->remove_old_files().ok());
    CHECK_FALSE(has_secret(disk));
  }
}

}  // namespace
}  // namespace erasure_test
