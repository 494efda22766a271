// What earlier releases have left in a data directory, with a power cut at each write of its upgrade.
#include "datadir/upgrade.h"

#include <doctest/doctest.h>

#include <cstdlib>
#include <functional>

#include "datadir/found_store.h"
#include "datadir/markers.h"
#include "datadir/repair/store_finding.h"
#include "datadir/survey.h"
#include "io/real_disk.h"
#include "offline/stopped_member.h"
#include "storage/leveldb/leveldb_engine.h"
#include "unit/backup/temporary_folder.h"
#include "unit/quiet_log.h"
#include "unit/sized.h"
#include "unit/stopped_data.h"

namespace upgrade_test {
namespace {

namespace data = datadir::stopped_data;
using base::Index;
using datadir::Exclusion;
using Kind = Exclusion::Kind;

constexpr const char *kMember = "/data/member", *kMark = "/data/member/store/DAMAGED";
constexpr const char* kDiverged = "data diverged from the majority at log index 9";

cluster::Config config() { return datadir::config_of_directory(data::kDataDir, ""); }
base::Status upgrade(io::Disk& disk) { return datadir::upgrade_directory(disk, config()); }

// Runs `work` on copies of `disk`: with a power cut at every `step`th write, after which it is run again, and with one after
// it.
void cut_power(const io::MemDisk& disk, uint64_t step, const std::function<base::Status(io::Disk&)>& work,
               const std::function<void(io::Disk&)>& check) {
  base::Rng rng(1);
  for (uint64_t write = 0;; write += step) {
    CAPTURE(write);
    const std::unique_ptr<io::MemDisk> copy = disk.clone();
    copy->lose_power_after(write);
    const bool is_done = work(*copy).ok() && !copy->lost_power();
    REQUIRE((is_done || copy->lost_power()));
    copy->power_cut(rng);
    if (!is_done) REQUIRE(work(*copy).ok());
    CHECK_FALSE(datadir::needs_upgrade(*copy, config()).value());
    check(*copy);
    if (is_done) return;
  }
}

std::unique_ptr<offline::StoppedMember> read_only(io::Disk& disk) {
  auto member = offline::StoppedMember::open_read_only(disk, data::kDataDir, [] { return false; });
  REQUIRE_MESSAGE(member.ok(), member.status().to_string());
  return std::move(*member);
}

// The archive has member/store as each release left it. The revisions and hashes are what a member then reported.
TEST_CASE("upgrade: the store of every release keeps its data") {
  const SilentLog silent;
  const backup::TemporaryFolder folder;
  // NOLINTNEXTLINE(bugprone-command-processor): the path is our own
  REQUIRE(std::system(("tar -xJf test/unit/datadir/released_stores.tar.xz -C " + folder.path).c_str()) == 0);
  struct Release {
    std::string name;
    int64_t revision;
    uint32_t hash;
  };
  const auto upgrade_and_open = [](io::Disk& disk) {
    const base::Status upgraded = upgrade(disk);
    return upgraded.ok() ? storage::LevelDbEngine::open(disk, data::kStoreDir).status() : upgraded;
  };
  for (const Release& release : {Release{"1", 747, 3325652365}, Release{"2", 696, 568857635}, Release{"3", 552, 2552862079},
                                 Release{"4a", 593, 3564655661}, Release{"4", 583, 386626879}, Release{"5", 583, 1801335031},
                                 Release{"6", 583, 1301203453}, Release{"7", 583, 2886811535}, Release{"8", 583, 210507233}}) {
    CAPTURE(release.name);
    io::RealDisk real;
    io::MemDisk old;
    for (const auto& [path, bytes] : data::files_of(real, io::join(folder.path, release.name))) {
      data::write_file(old, io::join(data::kStoreDir, io::base_name(path)), bytes);
    }
    data::write_file(old, kMark, kDiverged);
    cut_power(old, sized(7, 1), upgrade_and_open, [&](io::Disk& disk) {
      const mvcc::KeyHash found = read_only(disk)->hash(0).value();
      CHECK(found.revision == release.revision);
      CHECK(found.hash == release.hash);
      CHECK(datadir::Markers(disk, kMember).read().store.divergence.has_value());
    });
  }
}

TEST_CASE("upgrade: every verdict is kept, and what was none is deleted") {
  const QuietLog quiet;
  struct Case {
    std::string name, text;
    std::optional<Exclusion> exclusion = std::nullopt;
    std::optional<std::string> divergence = std::nullopt;
  };
  const std::string lost = "the log of member 1 lacks entries that it has acknowledged";
  io::MemDisk sound;
  data::make_ours(sound);
  REQUIRE_FALSE(datadir::needs_upgrade(sound, config()).value());
  for (const Case& row :
       {Case{"store/DAMAGED", kDiverged, std::nullopt, kDiverged}, Case{"store/DAMAGED", "read: input/output error"},
        Case{"store/DAMAGED", ""}, Case{"EXCLUDED", "damaged\nwhy\n", Exclusion{Kind::kCopy, "why"}},
        Case{"EXCLUDED", "damaged\r\n" + lost + "\r\n", Exclusion{Kind::kRolledBack, lost}},
        Case{"EXCLUDED", "damaged\n" + lost + "\n4d\n", Exclusion{Kind::kRolledBack, lost, Index(77)}},
        Case{"EXCLUDED", "removed\nan HTTP 403\n"}, Case{"DB-COPY", "4 2\n"}, Case{"store.outdated/000005.ldb", "rows"},
        Case{"index", "keys"}}) {
    CAPTURE(row.name);
    CAPTURE(row.text);
    const std::unique_ptr<io::MemDisk> old = sound.clone();
    data::write_file(*old, io::join(kMember, row.name), row.text);
    const uint64_t changes = old->changes();
    CHECK(datadir::needs_upgrade(*old, config()).value());
    CHECK(read_only(*old)->revision().value() == 1 + data::kKeys);
    CHECK(old->changes() == changes);
    cut_power(*old, 1, upgrade, [&](io::Disk& disk) {
      CHECK((datadir::Markers(disk, kMember).read().exclusion == row.exclusion));
      CHECK((datadir::Markers(disk, kMember).read().store.divergence == row.divergence));
      CHECK(read_only(disk)->revision().value() == 1 + data::kKeys);
    });
  }
}

TEST_CASE("upgrade: the exclusions that this release writes, and those that make no sense, stay") {
  for (const char* text : {"copy\nwhy\n", "rolled-back\nwhy\n4d\n", "removed\nwhy\nhttp://10.0.0.1:2380\n", "superseded\nwhy\n",
                           "", "removed", "damaged"}) {
    io::MemDisk disk;
    data::write_file(disk, "/data/member/EXCLUDED", text);
    CHECK_FALSE(datadir::needs_upgrade(disk, config()).value());
  }
}

TEST_CASE("upgrade: a listed copy that is ahead of the store is set aside, unless the store is damaged") {
  const QuietLog quiet;
  for (const bool is_damaged : {false, true}) {
    io::MemDisk old;
    data::make_ours(old);
    data::make_database(old);  // at index 100
    data::write_file(old, "/data/member/DB-COPY", "copy 64-1f2e\n");
    if (is_damaged) data::write_file(old, "/data/member/store/CURRENT", "nonsense");
    cut_power(old, 1, upgrade, [&](io::Disk& disk) {
      CHECK(disk.stat("/data/member/snap/db").ok() == is_damaged);
      CHECK(disk.stat("/data/member/snap/db.set-aside-1").ok() != is_damaged);
    });
  }
}

TEST_CASE("upgrade: db.outdated is deleted only if it is an earlier state of a sound store") {
  const QuietLog quiet;
  struct Case {
    const char* rule;
    uint64_t index;
    bool is_damaged, stays;
  };
  for (const Case& row :
       {Case{"earlier", 0, false, false}, Case{"ahead", 1000, false, true}, Case{"no store", 0, true, true}}) {
    CAPTURE(row.rule);
    io::MemDisk old;
    data::make_ours(old);
    data::Content rows = data::content();
    rows[{"meta", "consistent_index"}] = data::number(row.index);
    data::write_file(old, "/data/member/snap/db.outdated", data::database_of(rows));
    if (row.is_damaged) data::write_file(old, "/data/member/store/CURRENT", "nonsense");
    cut_power(old, 1, upgrade, [&](io::Disk& disk) {
      CHECK_FALSE(disk.stat("/data/member/snap/db.outdated").ok());
      CHECK(disk.stat("/data/member/snap/db.set-aside-1").ok() == row.stays);
    });
  }
}

TEST_CASE("upgrade: the folder that kept etcd 3.5 and 3.6 from starting is deleted") {
  const std::string folder =
      "/data/member/snap/db.tmp--database-is-out-of-date--start-the-newer-etcd-again-and-stop-it-cleanly-once-the-cluster-is-"
      "downgraded--or-run-etcdutl-migrate";
  io::MemDisk old;
  data::make_ours(old);
  data::write_file(old, folder + "/README", "text");
  cut_power(old, 1, upgrade, [&](io::Disk& disk) { CHECK_FALSE(disk.stat(folder).ok()); });
}

TEST_CASE("upgrade: a directory that another process has open is not changed") {
  const QuietLog quiet;
  for (const char* path : {"/data/member/store/LOCK", "/data/member/snap/db"}) {
    io::MemDisk disk;
    data::make_ours(disk);
    data::make_database(disk);
    data::write_file(disk, kMark, kDiverged);
    auto lock = datadir::open_locked(disk, path, io::OpenMode::kReadWrite, nullptr);
    REQUIRE(lock.ok());
    CHECK(upgrade(disk).code() == base::Code::kFailedPrecondition);
    CHECK(disk.stat(kMark).ok());
    const auto close = [&lock] {
      lock->reset();
      return true;
    };
    CHECK(datadir::upgrade_directory(disk, config(), close).ok());
    CHECK_FALSE(disk.stat(kMark).ok());
  }
}

TEST_CASE("upgrade: a member that has lost all files but its mark does not begin as a new one") {
  io::MemDisk disk;
  data::write_file(disk, kMark, "the files are gone");
  CHECK(upgrade(disk).code() == base::Code::kDataLoss);
  CHECK(disk.stat(kMark).ok());
  cluster::Config automatic = config();
  automatic.initial_cluster_state = "auto";
  REQUIRE(datadir::upgrade_directory(disk, automatic).ok());
  CHECK(datadir::survey(automatic, disk, base::RealClock(), nullptr).log.state == datadir::Survey::Log::State::kLost);
}

}  // namespace
}  // namespace upgrade_test
