#include "datadir/takeover/outdated_database.h"

#include <doctest/doctest.h>

#include "storage/wal/wal.h"
#include "unit/quiet_log.h"
#include "unit/stopped_data.h"

namespace outdated_database_test {
namespace {

namespace data = datadir::stopped_data;
using Files = std::map<std::string, std::string>;

constexpr const char* kSnapDir = "/data/member/snap";
constexpr const char* kAside = "/data/member/snap/db.outdated";

TEST_CASE("outdated database: it is renamed durably, and replaces an earlier one") {
  const QuietLog quiet;
  for (const std::string& bytes : {data::database_of(data::content()), std::string("not a database")}) {
    io::MemDisk disk;
    data::write_file(disk, kAside, "earlier");
    data::write_file(disk, "/data/member/snap/db", bytes);
    CHECK(datadir::set_database_aside(disk, kSnapDir));
    disk.power_cut([] { return false; });
    CHECK_FALSE(datadir::set_database_aside(disk, kSnapDir));
    CHECK((data::files_of(disk, kSnapDir) == Files{{kAside, bytes}}));
  }
}

TEST_CASE("outdated database: an empty one is removed, and does not replace an earlier one") {
  io::MemDisk disk;
  data::write_file(disk, kAside, "earlier");
  data::make_database(disk, {});
  CHECK(datadir::set_database_aside(disk, kSnapDir));
  CHECK((data::files_of(disk, kSnapDir) == Files{{kAside, "earlier"}}));
}

TEST_CASE("outdated database: a failed rename is reported and loses nothing") {
  const QuietLog quiet;
  io::MemDisk disk;
  data::make_database(disk);
  const Files before = data::files_of(disk, kSnapDir);
  disk.fail_change_after(0);
  CHECK_FALSE(datadir::set_database_aside(disk, kSnapDir));
  CHECK((data::files_of(disk, kSnapDir) == before));
}

TEST_CASE("outdated database: the log reaches it until there is a later snapshot") {
  cluster::Config config;
  config.data_dir = data::kDataDir;
  io::MemDisk disk;
  const auto wal = storage::Wal::create(disk, data::kLogDir, "metadata", {.segment_bytes = 4096});
  REQUIRE(wal.ok());
  CHECK_FALSE(datadir::log_reaches_outdated_database(disk, config));
  data::write_file(disk, kAside, data::database_of(data::content()));  // at entry 100
  CHECK(datadir::log_reaches_outdated_database(disk, config));
  for (const uint64_t index : {99u, 100u, 101u}) {
    CAPTURE(index);
    const storage::WalSnapshot snapshot{base::Index(index), base::Term(2), {}};
    storage::WalBatch batch;
    (*wal)->encode({}, {snapshot.term, base::kNoNode, snapshot.index}, &batch, &snapshot);
    REQUIRE((*wal)->write(batch).ok());
    CHECK(datadir::log_reaches_outdated_database(disk, config) == (index <= 100));
  }
}

}  // namespace
}  // namespace outdated_database_test
