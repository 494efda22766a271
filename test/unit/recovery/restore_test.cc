// A restore that cannot be finished names what failed and leaves the target as it was.
#include "recovery/restore.h"

#include <doctest/doctest.h>

#include "base/log.h"
#include "base/text/clean_path.h"
#include "datadir/data_dir.h"
#include "datadir/survey.h"
#include "datadir/snapshot_file.h"
#include "storage/wal/wal.h"
#include "unit/quiet_log.h"
#include "unit/start.h"
#include "unit/stopped_data.h"

namespace {

using base::Status;
using namespace datadir::stopped_data;

recovery::RestoreOptions options() {
  recovery::RestoreOptions options;
  options.snapshot_path = "/saved.db";
  options.data_dir = kDataDir;
  options.wal_dir = kLogDir;
  options.peer_urls = {"http://localhost:2380"};
  options.initial_cluster = "default=http://localhost:2380";
  options.initial_cluster_token = "token";
  options.skip_hash_check = true;
  return options;
}

// A disk with the snapshot alone.
std::unique_ptr<io::MemDisk> disk_with_snapshot() {
  auto disk = std::make_unique<io::MemDisk>();
  write_file(*disk, "/saved.db", database_of(content()));
  return disk;
}

}  // namespace

TEST_CASE("restore: a full disk, however full, leaves no target behind") {
  const SilentLog quiet;
  const uint64_t snapshot_bytes = disk_with_snapshot()->stat("/saved.db")->size_bytes;
  uint64_t refused = 0, room = 0;
  for (;; room += std::max<uint64_t>(4096, room / 4)) {
    CAPTURE(room);
    const auto disk = disk_with_snapshot();
    disk->set_capacity(snapshot_bytes + room);
    const Status restored = recovery::restore_snapshot(*disk, options());
    if (restored.ok()) break;
    ++refused;
    CHECK(restored.text().find("/data/member") != std::string_view::npos);
    CHECK(restored.text().ends_with("no space left on device"));
    CHECK_FALSE(*io::exists(*disk, kDataDir));
    // With room it succeeds, whatever was left.
    disk->set_capacity(io::MemDisk::kDefaultCapacityBytes);
    CHECK(recovery::restore_snapshot(*disk, options()).ok());
  }
  CHECK(refused > 5);
  CHECK(room > 60'000'000);  // the log's first segment is reserved
}

TEST_CASE("restore: the database for Go etcd takes only spare room") {
  const SilentLog quiet;
  const auto without = disk_with_snapshot();
  REQUIRE(recovery::restore_snapshot(*without, options()).ok());
  const uint64_t needed = io::MemDisk::kDefaultCapacityBytes - *without->free_bytes("/");
  recovery::RestoreOptions for_go = options();
  for_go.leaves_database = true;
  for (const uint64_t spare : {uint64_t{16'000}, storage::kWalSegmentBytes, 2 * storage::kWalSegmentBytes}) {
    CAPTURE(spare);
    const auto disk = disk_with_snapshot();
    disk->set_capacity(needed + spare);
    REQUIRE(recovery::restore_snapshot(*disk, for_go).ok());
    CHECK(*io::exists(*disk, "/data/member/snap/db") == (spare > storage::kWalSegmentBytes));
  }
}

TEST_CASE("restore: an error of the disk at any step leaves no target behind, or one that is whole") {
  const SilentLog quiet;
  uint64_t step = 0, refused = 0;
  for (;; ++step) {
    CAPTURE(step);
    const auto disk = disk_with_snapshot();
    const uint64_t before = disk->changes();
    disk->fail_change_after(step);
    const Status restored = recovery::restore_snapshot(*disk, options());
    if (disk->changes() - before <= step) break;  // It has no such step.
    if (!restored.ok()) {
      ++refused;
      CHECK(restored.text().find("input/output error") != std::string_view::npos);
      CHECK_FALSE(*io::exists(*disk, "/data/member"));
    }
    CHECK((restored.ok() || recovery::restore_snapshot(*disk, options()).ok()));
  }
  CHECK(refused > 20);
}

TEST_CASE("restore: a start names a restore that ended between its last renames") {
  const SilentLog quiet;
  struct Row {
    std::string wal_dir, mount_point;
  };
  for (const Row& row : {Row{"/log", "/"}, Row{"/log", "/log"}, Row{kLogDir, "/data/member"}}) {
    CAPTURE(row.mount_point);
    cluster::Config config = cluster::Config::defaults();
    config.data_dir = kDataDir;
    recovery::RestoreOptions there = options();
    there.wal_dir = config.wal_dir = row.wal_dir;
    const auto empty = disk_with_snapshot();
    REQUIRE(io::make_dirs(*empty, row.mount_point).ok());
    const auto whole = empty->clone();
    REQUIRE(recovery::restore_snapshot(*whole, there).ok());
    for (uint64_t steps_left = 1; steps_left <= 10; ++steps_left) {
      const auto disk = empty->clone();
      disk->lose_power_after(whole->changes() - steps_left);
      (void)recovery::restore_snapshot(*disk, there);
      disk->power_cut([] { return true; });
      if (*datadir::has_log(config, *disk)) continue;
      const std::string expected = "a restore into /data has not finished";
      CHECK(datadir::survey(config, *disk, base::RealClock(), nullptr).log.error.text().starts_with(expected));
      CHECK(start_on(config, *disk).status().text().starts_with(expected));
    }
  }
}

TEST_CASE("restore: the log goes to --wal-dir, however the path is written") {
  const SilentLog quiet;
  for (const char* where : {"/data/member/wal", "/data//member/wal/", "/data/../data/member/wal", "/data/member/log", "/log"}) {
    CAPTURE(where);
    const auto disk = disk_with_snapshot();
    recovery::RestoreOptions there = options();
    there.wal_dir = where;
    const Status restored = recovery::restore_snapshot(*disk, there);
    CHECK_MESSAGE(restored.ok(), restored.to_string());
    CHECK(*storage::Wal::exists(*disk, base::clean_path(where)));
    CHECK(*io::exists(*disk, "/data/member/store"));
  }
}

TEST_CASE("restore: the progress covers the database for Go etcd") {
  const SilentLog quiet;
  const auto disk = disk_with_snapshot();
  recovery::RestoreOptions for_go = options();
  for_go.leaves_database = true;
  uint64_t percent = 0;
  bool was_writing = false;
  const auto progress = [&](uint64_t done, uint64_t total) {
    CHECK(100 * done / total >= percent);
    percent = 100 * done / total;
    was_writing |= percent < 100 && disk->stat("/data/member.restoring/snap/db.tmp").ok();
  };
  REQUIRE(recovery::restore_snapshot(*disk, for_go, progress).ok());
  CHECK(was_writing);
  CHECK(percent == 100);
}

TEST_CASE("restore: --bump-revision cannot overflow the revision") {
  const SilentLog quiet;
  recovery::RestoreOptions raised = options();
  raised.mark_compacted = true;
  for (const uint64_t much : {uint64_t{INT64_MAX} - 1, uint64_t{INT64_MAX}, UINT64_MAX}) {
    const auto disk = disk_with_snapshot();
    raised.bump_revision = much;
    const Status restored = recovery::restore_snapshot(*disk, raised);
    CHECK(restored.text().find("leaves no revisions to write to") != std::string_view::npos);
    CHECK_FALSE(*io::exists(*disk, kDataDir));
  }
  raised.bump_revision = 1'000'000'000'000'000'000;
  CHECK(recovery::restore_snapshot(*disk_with_snapshot(), raised).ok());
}
