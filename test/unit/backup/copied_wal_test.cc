#include "backup/rehearsal/copied_wal.h"

#include <doctest/doctest.h>

#include "etcdserver.pb.h"
#include "io/mem_disk.h"
#include "storage/wal/wal.h"
#include "unit/quiet_log.h"

namespace copied_wal_test {
namespace {

using base::Code;
using base::Index;
using base::Term;

constexpr const char* kWalDir = "/copy/member/wal";

// The log of member 9, which is still open and locked.
struct CopiedLog {
  CopiedLog() {
    etcdserverpb::Metadata metadata;
    metadata.set_nodeid(9);
    wal = storage::Wal::create(disk, kWalDir, metadata.SerializeAsString(), {.segment_bytes = 4096}).value();
  }

  void append(uint64_t term, uint64_t index, uint64_t commit, size_t bytes = 1) {
    const storage::WalEntry entry{Term(term), Index(index), storage::kEntryNormal, std::make_shared<std::string>(bytes, 'x')};
    storage::WalBatch batch;
    wal->encode({&entry, 1}, {Term(term), base::kNoNode, Index(commit)}, &batch);
    REQUIRE(wal->write(batch).ok());
  }
  // Entries 1 to 8, two in each segment.
  void fill_segments() {
    for (uint64_t index = 1; index <= 8; ++index) append(1, index, index, 2500);
  }
  std::string segment(uint64_t sequence) const {
    return io::join(kWalDir, storage::wal::segment_name({sequence, sequence == 0 ? 0 : 2 * sequence + 1}));
  }
  // The entries as "index/term ", or the error.
  std::string read(uint64_t after, uint64_t last) {
    std::string visited;
    const auto visit = [&visited](const storage::WalEntry& entry) {
      visited += std::to_string(entry.index.value()) + "/" + std::to_string(entry.term.value()) + " ";
    };
    const uint64_t changes = disk.changes();
    const base::Result<base::NodeId> writer = backup::read_copied_wal(disk, kWalDir, Index(after), Index(last), visit);
    CHECK(disk.changes() == changes);
    if (!writer.ok()) return writer.status().to_string();
    CHECK(*writer == base::NodeId(9));
    return visited;
  }
  void check_fails(uint64_t after, uint64_t last, const std::string& problem) {
    const std::string error = read(after, last);
    CAPTURE(error);
    CHECK(error.starts_with("DataLoss: "));
    CHECK(error.find(problem) != std::string::npos);
  }

  const QuietLog quiet;
  io::MemDisk disk;
  std::unique_ptr<storage::Wal> wal;
};

TEST_CASE("copied WAL: it is found in a copy of the data directory, the member folder or its own") {
  CopiedLog log;
  for (const char* path : {"/copy", "/copy/member", kWalDir}) CHECK(backup::find_wal_dir(log.disk, path).value() == kWalDir);
  REQUIRE(io::make_dirs(log.disk, "/other/wal").ok());
  for (const char* path : {"/other", "/absent"}) CHECK(backup::find_wal_dir(log.disk, path).status().code() == Code::kNotFound);
}

TEST_CASE("copied WAL: exactly the entries in (after, last] are visited, across segments") {
  CopiedLog log;
  log.fill_segments();
  CHECK(log.read(0, 1) == "1/1 ");
  CHECK(log.read(1, 5) == "2/1 3/1 4/1 5/1 ");
  CHECK(log.read(6, 8) == "7/1 8/1 ");
  CHECK(log.read(4, 4).empty());
  log.check_fails(6, 9, "end at entry 8");
}

TEST_CASE("copied WAL: overwritten entries are left out, and the last commit index may be missing") {
  CopiedLog log;
  for (uint64_t index = 1; index <= 3; ++index) log.append(1, index, 1);
  log.append(2, 2, 1);
  CHECK(log.read(0, 2) == "1/1 2/2 ");
  log.check_fails(0, 3, "end at entry 2");
}

TEST_CASE("copied WAL: a missing or damaged segment matters only to a range that needs it") {
  CopiedLog log;
  log.fill_segments();
  SUBCASE("the first is missing") {
    REQUIRE(log.disk.unlink(log.segment(0)).ok());
    log.check_fails(1, 4, "begin after entry 2");
    CHECK(log.read(2, 4) == "3/1 4/1 ");
  }
  SUBCASE("the second is missing") {
    REQUIRE(log.disk.unlink(log.segment(1)).ok());
    log.check_fails(0, 3, "0000000000000001-*.wal is missing");
    CHECK(log.read(0, 2) == "1/1 2/1 ");
  }
  SUBCASE("the second is damaged") {
    log.disk.damage_for_test(log.segment(1), 1000, 0x01);
    log.check_fails(0, 3, io::base_name(log.segment(1)));
    CHECK(log.read(0, 2) == "1/1 2/1 ");
  }
  CHECK(log.read(4, 6) == "5/1 6/1 ");
}

TEST_CASE("copied WAL: entries that a snapshot from the leader has replaced are reported as missing") {
  CopiedLog log;
  log.append(1, 1, 1);
  const storage::WalSnapshot snapshot{Index(5), Term(1), {}};
  storage::WalBatch batch;
  log.wal->encode({}, {snapshot.term, base::kNoNode, snapshot.index}, &batch, &snapshot);
  REQUIRE(log.wal->write(batch).ok());
  log.append(1, 6, 6);
  log.check_fails(0, 6, "entry 2 is missing");
  CHECK(log.read(0, 1) == "1/1 ");
  CHECK(log.read(5, 6) == "6/1 ");
}

}  // namespace
}  // namespace copied_wal_test
