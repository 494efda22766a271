// The store of a member that does not run, of either kind: what is read, changed, rewritten, and who is kept out meanwhile.
#include "offline/stopped_member.h"

#include <doctest/doctest.h>

#include "base/log.h"
#include "io/tree.h"
#include "storage/keyspace.h"
#include "storage/wal/wal.h"
#include "unit/quiet_log.h"
#include "unit/stopped_data.h"

namespace {

using base::Code;
using base::Result;
using base::Status;
using offline::StoppedMember;
using namespace datadir::stopped_data;

bool never_wait() { return false; }

std::unique_ptr<StoppedMember> open(io::Disk& disk) {
  Result<std::unique_ptr<StoppedMember>> member = StoppedMember::open(disk, kDataDir, never_wait);
  REQUIRE_MESSAGE(member.ok(), member.status().to_string());
  return std::move(*member);
}

std::string version_of(io::Disk& disk) {
  const Result<std::optional<std::string>> row = open(disk)->meta("storageVersion");
  REQUIRE(row.ok());
  return row->value_or("none");
}

uint32_t hash_of(io::Disk& disk, int64_t revision = 0) {
  const Result<mvcc::KeyHash> hash = open(disk)->hash(revision);
  REQUIRE_MESSAGE(hash.ok(), hash.status().to_string());
  return hash->hash;
}

}  // namespace

TEST_CASE("stopped member: a directory without a store is refused") {
  io::MemDisk disk;
  CHECK(StoppedMember::open(disk, kDataDir, never_wait).status().text() ==
        "stat /data/member/snap/db: no such file or directory");
  write_file(disk, "/data/member/snap/db", "");
  CHECK(open(disk)->meta("term").status().code() == Code::kDataLoss);
}

TEST_CASE("stopped member: both kinds of store behave the same") {
  const QuietLog quiet;
  io::MemDisk ours, database;
  make_ours(ours);
  make_database(database);
  CHECK_FALSE(open(ours)->is_database());
  CHECK(open(database)->is_database());
  const uint32_t hash = hash_of(ours);
  CHECK(hash_of(database) == hash);
  CHECK(hash_of(ours, 10) == hash_of(database, 10));
  CHECK(hash_of(ours, 10) != hash);
  for (io::MemDisk* disk : {&ours, &database}) {
    CHECK(version_of(*disk) == "3.7.0");
    CHECK(*open(*disk)->meta("no such row") == std::nullopt);
    REQUIRE(open(*disk)->set_storage_version("3.6.0").ok());
    CHECK(version_of(*disk) == "3.6.0");
    REQUIRE(open(*disk)->set_storage_version("").ok());
    CHECK(version_of(*disk) == "none");
    REQUIRE(open(*disk)->set_storage_version("3.7.0").ok());
    CHECK(version_of(*disk) == "3.7.0");
    REQUIRE(open(*disk)->defragment().ok());
    CHECK(version_of(*disk) == "3.7.0");
    CHECK(hash_of(*disk) == hash);
  }
  CHECK(io::read_file(database, "/data/member/snap/db", 1 << 24).value() == database_of(content()));
}

TEST_CASE("stopped member: hashes of future or compacted revisions fail") {
  const QuietLog quiet;
  io::MemDisk disk;
  make_ours(disk);
  const auto refusal = [&](int64_t revision) {
    return std::string(open(disk)->hash(revision).status().text());
  };
  CHECK(refusal(2 + kKeys) == "mvcc: required revision is a future revision");
  CHECK(offline::hash_of_file(disk, "/nowhere", 0, never_wait).status().text() == "stat /nowhere: no such file or directory");
}

TEST_CASE("stopped member: a server that runs is waited for, and kept out while it is open") {
  const QuietLog quiet;
  io::MemDisk disk;
  SUBCASE("ours") {
    make_ours(disk);
    std::unique_ptr<StoppedMember> first = open(disk);
    CHECK(StoppedMember::open(disk, kDataDir, never_wait).status().text().starts_with("timeout: another process"));
    int tries = 0;
    const auto wait = [&] {
      if (++tries == 3) first.reset();
      return true;
    };
    CHECK(StoppedMember::open(disk, kDataDir, wait).ok());
    CHECK(tries == 3);
  }
  SUBCASE("an etcd written in Go locks the newest segment of its log") {
    make_database(disk);
    auto log = storage::Wal::create(disk, kLogDir, "meta");
    REQUIRE(log.ok());
    CHECK(StoppedMember::open(disk, kDataDir, never_wait).status().text().starts_with("timeout: "));
    log->reset();
    const std::unique_ptr<StoppedMember> member = open(disk);
    CHECK_FALSE(storage::Wal::open(disk, kLogDir, base::Index(0), base::Term(0)).ok());
  }
}

TEST_CASE("stopped member: an etcd written in Go locks its database, wherever its log is") {
  const QuietLog quiet;
  io::MemDisk disk;
  make_database(disk);
  Result<std::unique_ptr<io::File>> running = disk.open("/data/member/snap/db", io::OpenMode::kReadWrite);
  REQUIRE(running.ok());
  REQUIRE((*running)->lock().ok());
  CHECK(StoppedMember::open(disk, kDataDir, never_wait).status().text().starts_with("timeout: "));
  CHECK(offline::hash_of_file(disk, "/data/member/snap/db", 0, never_wait).status().text().starts_with("timeout: "));
  int tries = 0;
  const auto wait = [&] {
    if (++tries == 3) running->reset();
    return true;
  };
  const Result<std::unique_ptr<StoppedMember>> member = StoppedMember::open(disk, kDataDir, wait);
  REQUIRE(member.ok());
  CHECK(tries == 3);
  running = disk.open("/data/member/snap/db", io::OpenMode::kReadWrite);
  CHECK_FALSE((*running)->lock().ok());
}

TEST_CASE("stopped member: of two stores, the one that fits the log is used, or else the one with the higher index") {
  const QuietLog quiet;
  for (const uint64_t index : {0, 100}) {
    CAPTURE(index);
    io::MemDisk disk;
    make_ours(disk);
    Content rows = content();
    rows[{"meta", "consistent_index"}] = number(index);
    make_database(disk, rows);
    CHECK_FALSE(open(disk)->is_database());  // The log ends before it.
    REQUIRE(io::remove_tree(disk, kLogDir).ok());
    CHECK(open(disk)->is_database() == (index == 100));
  }
}

TEST_CASE("stopped member: a snapshot file of either kind of store") {
  const QuietLog quiet;
  io::MemDisk ours, database;
  make_ours(ours);
  make_database(database);
  for (io::MemDisk* disk : {&ours, &database}) {
    const std::unique_ptr<StoppedMember> member = open(*disk);
    int told = 0;
    const Status saved = member->save_snapshot("/out.db", [&](uint64_t done, uint64_t total) {
      ++told;
      CHECK(done <= total);
    });
    REQUIRE_MESSAGE(saved.ok(), saved.to_string());
    CHECK(told > 0);
    const Result<datadir::SnapshotFileStatus> status = datadir::snapshot_file_status(*disk, "/out.db");
    REQUIRE_MESSAGE(status.ok(), status.status().to_string());
    CHECK(status->keys == kKeys);
    // The digest is right, or this would refuse it.
    recovery::RestoreOptions options;
    options.snapshot_path = "/out.db";
    options.data_dir = "/restored";
    options.wal_dir = "/restored/member/wal";
    options.peer_urls = {"http://localhost:2380"};
    options.initial_cluster = kAlone;
    CHECK(recovery::restore_snapshot(*disk, options).ok());
  }
  CHECK(open(ours)->entries_not_applied()->empty());
  const std::unique_ptr<StoppedMember> member = open(ours);
  storage::WriteBatch batch;
  batch.put(storage::row_key(Bucket::kMeta, "installingSnapshot"), number(1));
  REQUIRE(member->engine().write(batch, true).ok());
  CHECK(member->save_snapshot("/mixed.db").code() == Code::kFailedPrecondition);
  CHECK_FALSE(*io::exists(ours, "/mixed.db"));
}

TEST_CASE("stopped member: a database that cannot be rewritten stays as it was") {
  const QuietLog quiet;
  io::MemDisk disk;
  make_database(disk);
  const auto before = files_of(disk, "/data");
  uint64_t used = 0;
  for (const auto& [path, bytes] : before) used += bytes.size();
  const std::unique_ptr<StoppedMember> member = open(disk);
  disk.set_capacity(used + 4096);
  CHECK(member->defragment().code() == Code::kResourceExhausted);
  CHECK(files_of(disk, "/data") == before);
  disk.set_capacity(io::MemDisk::kDefaultCapacityBytes);
  disk.fail_sync_after(0);
  CHECK_FALSE(member->set_storage_version("3.6.0").ok());
  CHECK(member->meta("storageVersion").value() == "3.7.0");
  CHECK(member->set_storage_version("3.6.0").ok());
}
