// Which stores a member may run on, for both our store and a bbolt database. A rejected store is not written to.
#include "datadir/store_head.h"

#include <doctest/doctest.h>

#include "base/log.h"
#include "datadir/data_dir.h"
#include "datadir/received_database.h"
#include "io/tree.h"
#include "unit/quiet_log.h"
#include "unit/start.h"
#include "unit/stopped_data.h"

namespace {

using base::Code;
using base::Result;
using base::Status;
using namespace datadir::stopped_data;

cluster::Config config_with_wal(const std::string& wal_dir = "") {
  cluster::Config config = cluster::Config::defaults();
  config.data_dir = kDataDir;
  config.wal_dir = wal_dir;
  return config;
}

Status start_with_wal(io::Disk& disk, const std::string& wal_dir = "") {
  return start_on(config_with_wal(wal_dir), disk).status();
}

constexpr std::string_view kTooNew = "invalid downgrade; server version is lower than determined cluster version";

}  // namespace

TEST_CASE("store head: an unusable store is rejected before any byte is changed") {
  const SilentLog silent;
  struct Row {
    const char* what;
    const char *bucket, *key;
    std::string value;
    std::string text;  // expected error text; empty: it starts
  };
  const Row rows[] = {
      {"authentication enabled", "auth", "authEnabled", "\x01", ""},
      {"a later minor of the schema", "meta", "storageVersion", "3.8.0", "version \"3.8.0\" is not supported"},
      {"the next major of the schema", "meta", "storageVersion", "4.0.0", "changing major storage version is not supported"},
      {"a version from before schemas were versioned", "meta", "storageVersion", "3.4.0", "version \"3.5.0\" is not supported"},
      {"no version", "meta", "storageVersion", "new", "is no version"},
      {"an older schema", "meta", "storageVersion", "3.6.0", ""},
      {"a later cluster", "cluster", "clusterVersion", "3.8.0", std::string(kTooNew)},
      {"an older cluster", "cluster", "clusterVersion", "3.6.0", ""},
  };
  for (const Row& row : rows) {
    for (const bool ours : {true, false}) {
      CAPTURE(row.what);
      CAPTURE(ours);
      Content changed = content();
      changed[{row.bucket, row.key}] = row.value;
      io::MemDisk disk;
      make_ours(disk, changed);
      if (!ours) {  // One member's log with another member's database.
        REQUIRE(io::remove_tree(disk, kStoreDir).ok());
        changed[{"meta", "consistent_index"}] = number(1);
        changed[{"meta", "term"}] = number(1);
        make_database(disk, changed);
      }
      const auto before = blocks_of(disk, kDataDir);
      const Status started = start_with_wal(disk);
      CHECK(started.ok() == row.text.empty());
      CHECK(started.text().find(row.text) != std::string_view::npos);
      if (!started.ok()) CHECK(blocks_of(disk, kDataDir) == before);
    }
  }
}

TEST_CASE("store head: a store without its log does not bootstrap") {
  const SilentLog silent;
  for (const bool ours : {true, false}) {
    CAPTURE(ours);
    io::MemDisk disk;
    make_ours(disk);
    REQUIRE(disk.make_dir("/log").ok());
    const Result<std::vector<std::string>> segments = disk.list(kLogDir);
    REQUIRE(segments.ok());
    for (const std::string& name : *segments) {
      write_file(disk, "/log/" + name, io::read_file(disk, io::join(kLogDir, name), size_t{1} << 30).value());
    }
    Content moved = content();
    moved[{"meta", "consistent_index"}] = number(1);
    moved[{"meta", "term"}] = number(1);
    if (!ours) {
      REQUIRE(io::remove_tree(disk, kStoreDir).ok());
      make_database(disk, moved);
    }
    // The flag names a directory without a log, while the data directory has one.
    Status refused = start_with_wal(disk, "/elsewhere");
    CHECK(refused.code() == Code::kDataLoss);
    CHECK(refused.text().find("start without --wal-dir") != std::string_view::npos);
    // The flag is forgotten.
    REQUIRE(io::remove_tree(disk, kLogDir).ok());
    const auto before = blocks_of(disk, kDataDir);
    refused = start_with_wal(disk);
    CHECK(refused.code() == Code::kDataLoss);
    CHECK(refused.text().find("set --wal-dir if the log is in a separate directory") != std::string_view::npos);
    CHECK(refused.text().find("remove") == std::string_view::npos);
    CHECK(blocks_of(disk, kDataDir) == before);
    // The flag is corrected.
    CHECK(start_with_wal(disk, "/log").ok());
  }
}

TEST_CASE("store head: a received database is checked against its cluster version") {
  const SilentLog silent;
  const auto received = [](const char* bucket, const char* key, const std::string& value) {
    io::MemDisk disk;
    Content rows = content();
    rows[{bucket, key}] = value;
    write_file(disk, "/received", database_of(rows));
    return datadir::check_received_database(disk, "/received");
  };
  CHECK(received("auth", "authEnabled", "\x01").ok());
  CHECK(received("cluster", "clusterVersion", "3.8.0").text() == kTooNew);
  CHECK(received("cluster", "clusterVersion", "3.7.0").ok());
  CHECK(received("meta", "storageVersion", "3.8.0").ok());  // its sender is being downgraded
}
