#include "datadir/member_database.h"

#include <doctest/doctest.h>

#include "storage/wal/wal.h"
#include "unit/quiet_log.h"
#include "unit/stopped_data.h"

namespace member_database_test {
namespace {

namespace data = datadir::stopped_data;
using Files = std::map<std::string, std::string>;
using datadir::MemberDatabase;
using Origin = MemberDatabase::Origin;

constexpr const char* kMemberDir = "/data/member";
constexpr const char* kSnapDir = "/data/member/snap";
constexpr const char* kAside = "/data/member/snap/db.outdated";

TEST_CASE("outdated database: it is renamed durably, and replaces an earlier one") {
  const QuietLog quiet;
  for (const std::string& bytes : {data::database_of(data::content()), std::string("not a database")}) {
    io::MemDisk disk;
    data::write_file(disk, kAside, "earlier");
    data::write_file(disk, "/data/member/snap/db", bytes);
    CHECK(MemberDatabase(disk, kMemberDir).set_aside());
    disk.power_cut([] { return false; });
    CHECK_FALSE(MemberDatabase(disk, kMemberDir).set_aside());
    CHECK((data::files_of(disk, kSnapDir) == Files{{kAside, bytes}}));
  }
}

TEST_CASE("outdated database: an empty one is removed, and does not replace an earlier one") {
  io::MemDisk disk;
  data::write_file(disk, kAside, "earlier");
  data::make_database(disk, {});
  CHECK(MemberDatabase(disk, kMemberDir).set_aside());
  CHECK((data::files_of(disk, kSnapDir) == Files{{kAside, "earlier"}}));
}

TEST_CASE("outdated database: a failed rename is reported and loses nothing") {
  const QuietLog quiet;
  io::MemDisk disk;
  data::make_database(disk);
  const Files before = data::files_of(disk, kSnapDir);
  disk.fail_change_after(0);
  CHECK_FALSE(MemberDatabase(disk, kMemberDir).set_aside());
  CHECK((data::files_of(disk, kSnapDir) == before));
}

TEST_CASE("outdated database: the log reaches it until there is a later snapshot") {
  io::MemDisk disk;
  const auto wal = storage::Wal::create(disk, data::kLogDir, "metadata", {.segment_bytes = 4096});
  REQUIRE(wal.ok());
  CHECK_FALSE(MemberDatabase(disk, kMemberDir).log_reaches_outdated(data::kLogDir));
  data::write_file(disk, kAside, data::database_of(data::content()));  // at entry 100
  CHECK(MemberDatabase(disk, kMemberDir).log_reaches_outdated(data::kLogDir));
  for (const uint64_t index : {99u, 100u, 101u}) {
    CAPTURE(index);
    const storage::WalSnapshot snapshot{base::Index(index), base::Term(2), {}};
    storage::WalBatch batch;
    (*wal)->encode({}, {snapshot.term, base::kNoNode, snapshot.index}, &batch, &snapshot);
    REQUIRE((*wal)->write(batch).ok());
    CHECK(MemberDatabase(disk, kMemberDir).log_reaches_outdated(data::kLogDir) == (index <= 100));
  }
}

std::string database_at(uint64_t index, const std::string& member = "1") {
  data::Content rows = data::content();
  rows[{"meta", "consistent_index"}] = data::number(index);
  rows[{"members", member}] = "{}";
  return data::database_of(rows);
}

datadir::DatabaseFile prepare_copy(io::Disk& disk, uint64_t index) {
  datadir::DatabaseFile file = MemberDatabase(disk, kMemberDir).replacement(Origin::kCopy);
  data::write_file(disk, file.unfinished, database_at(index));
  return file;
}

TEST_CASE("member database: a copy is recognized wherever its replacement is interrupted") {
  for (int step = 0;; ++step) {
    CAPTURE(step);
    io::MemDisk disk;
    REQUIRE(datadir::put_in_place(disk, prepare_copy(disk, 7)).ok());
    const datadir::DatabaseFile next = prepare_copy(disk, 8);
    disk.fail_change_after(step);
    const bool is_placed = datadir::put_in_place(disk, next).ok();
    disk.power_cut([] { return false; });
    CHECK(MemberDatabase(disk, kMemberDir).origin() == Origin::kCopy);
    if (is_placed) break;
  }
}

TEST_CASE("member database: what a start with --db-file-interval does with a file from outside") {
  const QuietLog quiet;
  struct Row {
    const char* rule;
    std::string file;
    Origin afterwards;
  };
  for (const Row& row : {Row{"as far as the store", database_at(9), Origin::kKept},
                         Row{"behind", database_at(8), Origin::kNone}, Row{"ahead", database_at(10), Origin::kNone},
                         Row{"another cluster at the index of the store", database_at(9, "2"), Origin::kNone},
                         Row{"another cluster at the index of the copy", database_at(7, "2"), Origin::kNone}}) {
    CAPTURE(row.rule);
    io::MemDisk disk;
    const MemberDatabase database(disk, kMemberDir);
    REQUIRE(datadir::put_in_place(disk, prepare_copy(disk, 7)).ok());
    data::write_file(disk, database.path(), row.file);
    CHECK(database.origin() == Origin::kOutside);
    for (const uint64_t applied : {9u, 20u}) database.keep_if_own(base::NodeId(1), base::Index(applied));
    CHECK(database.origin() == row.afterwards);
    CHECK(data::files_of(disk, kSnapDir).at(row.afterwards == Origin::kKept ? database.path() : kAside) == row.file);
  }
}

// A copy, as another data directory would hold it.
std::string copy_at(uint64_t index) {
  io::MemDisk disk;
  REQUIRE(datadir::put_in_place(disk, prepare_copy(disk, index)).ok());
  return data::files_of(disk, kSnapDir).at(MemberDatabase(disk, kMemberDir).path());
}

TEST_CASE("member database: a file from outside is not taken for a copy with the same rows") {
  const QuietLog quiet;
  struct Row {
    const char* rule;
    std::string file;
    bool is_kept;
  };
  for (const Row& row : {Row{"from etcdutl, kept", database_at(7), true}, Row{"from etcdutl, set aside", database_at(7), false},
                         Row{"from a member, kept", copy_at(7), true}, Row{"from a member, set aside", copy_at(7), false}}) {
    CAPTURE(row.rule);
    io::MemDisk disk;
    const MemberDatabase database(disk, kMemberDir);
    data::write_file(disk, database.path(), row.file);
    database.keep_if_own(base::NodeId(row.is_kept ? 1 : 2), base::Index(7));
    REQUIRE(database.origin() == (row.is_kept ? Origin::kKept : Origin::kNone));
    REQUIRE(datadir::put_in_place(disk, prepare_copy(disk, 7)).ok());
    disk.power_cut([] { return false; });
    CHECK(database.origin() == Origin::kCopy);
    data::write_file(disk, database.path(), row.file);
    CHECK(database.origin() == (row.is_kept ? Origin::kKept : Origin::kOutside));
  }
}

TEST_CASE("member database: both meta pages of a copy are valid") {
  for (const size_t damaged : {0u, 1u}) {
    CAPTURE(damaged);
    io::MemDisk disk;
    const MemberDatabase database(disk, kMemberDir);
    data::write_file(disk, database.path(), copy_at(7).replace(damaged * storage::bolt::kWritePageBytes, 64, 64, 'x'));
    CHECK(database.head().ok());
  }
}

TEST_CASE("member database: the latest copy of release 5 is recognized") {
  io::MemDisk disk;
  const MemberDatabase database(disk, kMemberDir);
  data::write_file(disk, "/data/member/DB-COPY", "1f 1\n");
  for (const uint64_t index : {0x1fu, 0x1u, 0x1f0u}) {
    data::write_file(disk, database.path(), database_at(index));
    CHECK(database.origin() == (index == 0x1f ? Origin::kCopy : Origin::kOutside));
  }
}

}  // namespace
}  // namespace member_database_test
