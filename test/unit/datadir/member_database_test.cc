#include "datadir/member_database.h"

#include <doctest/doctest.h>

#include "datadir/found_store.h"
#include "storage/memory_engine.h"
#include "unit/quiet_log.h"
#include "unit/stopped_data.h"

namespace member_database_test {
namespace {

namespace data = datadir::stopped_data;
using Files = std::map<std::string, std::string>;
using datadir::ExportMode;
using datadir::MemberDatabase;

constexpr const char* kMemberDir = "/data/member";
constexpr const char* kSnapDir = "/data/member/snap";
constexpr const char* kPath = "/data/member/snap/db";
constexpr const char* kAside = "/data/member/snap/db.set-aside-1";

// One revision for each letter, from 2 on; none for '-'.
data::Content rows_at(uint64_t index, std::string_view values, const std::string& member = "1") {
  data::Content rows{{{"meta", "consistent_index"}, data::number(index)}, {{"members", member}, "{}"}};
  for (size_t i = 0; i < values.size(); ++i) {
    if (values[i] != '-') rows[{"key", data::revision_key(i + 2)}] = values.substr(i, 1);
  }
  return rows;
}

TEST_CASE("member database: a start keeps or deletes an earlier state of the store, and sets any other file aside") {
  const QuietLog quiet;
  enum class Fate { kStays, kGoes, kSetAside };
  struct Row {
    const char* rule;
    std::string file;
    Fate fate;
  };
  data::Content compacted = rows_at(9, "-bc");
  compacted[{"meta", "scheduledCompactRev"}] = compacted[{"meta", "finishedCompactRev"}] = data::revision_key(3);
  storage::MemoryEngine store;
  data::ContentRows source(compacted);
  REQUIRE(storage::bolt::import_rows(source, store).ok());
  const auto file = data::database_of;
  for (const Row& row :
       {Row{"current", file(compacted), Fate::kStays}, Row{"before the compaction", file(rows_at(8, "ab")), Fate::kStays},
        Row{"of a failed start", file({}), Fate::kStays}, Row{"ahead", file(rows_at(10, "abc")), Fate::kSetAside},
        Row{"other members", file(rows_at(9, "abc", "2")), Fate::kSetAside},
        Row{"other values", file(rows_at(8, "ax")), Fate::kSetAside},
        Row{"more revisions", file(rows_at(9, "abcd")), Fate::kSetAside},
        Row{"an imported snapshot file", file(compacted) + std::string(32, 'x'), Fate::kGoes},
        Row{"unreadable", "not a database", Fate::kSetAside}}) {
    for (const ExportMode mode : {ExportMode::kAutomatic, ExportMode::kOff}) {
      CAPTURE(row.rule);
      io::MemDisk disk;
      data::write_file(disk, kPath, row.file);
      CHECK(MemberDatabase(disk, kMemberDir).settle(store, mode).ok());
      disk.power_cut([] { return false; });
      Files expected;
      if (row.fate == Fate::kSetAside) expected[kAside] = row.file;
      if (row.fate == Fate::kStays && mode != ExportMode::kOff) expected[kPath] = row.file;
      CHECK((data::files_of(disk, kSnapDir) == expected));
    }
  }
}

TEST_CASE("member database: a failed rename is reported and loses nothing") {
  const QuietLog quiet;
  io::MemDisk disk;
  data::make_database(disk);
  const Files before = data::files_of(disk, kSnapDir);
  disk.fail_change_after(0);
  CHECK_FALSE(MemberDatabase(disk, kMemberDir).set_aside().ok());
  CHECK((data::files_of(disk, kSnapDir) == before));
}

TEST_CASE("member database: only a large automatic export gives way, and never the database of Go etcd") {
  const QuietLog quiet;
  struct Row {
    const char* rule;
    size_t bytes;
    bool has_probe, has_interval, goes;
  };
  for (const Row& row : {Row{"automatic", 5u << 20, true, false, true}, Row{"small", 4u << 20, true, false, false},
                         Row{"Go's", 5u << 20, false, false, false}, Row{"an interval", 5u << 20, true, true, false}}) {
    CAPTURE(row.rule);
    io::MemDisk disk;
    cluster::Config config = datadir::config_of_directory(data::kDataDir, "");
    if (row.has_interval) config.db_file_interval = std::chrono::hours(1);
    data::write_file(disk, kPath, std::string(row.bytes, 'x'));
    if (row.has_probe) data::write_file(disk, config.paths().probe(), "");
    CHECK(datadir::release_export(config, disk) == row.goes);
    CHECK(disk.stat(kPath).ok() != row.goes);
  }
}

}  // namespace
}  // namespace member_database_test
