#include "backup/live/wal_range.h"

#include <doctest/doctest.h>

#include "io/mem_disk.h"
#include "unit/quiet_log.h"

namespace backup {
namespace {

raft::EntryId entry_id(uint64_t index, uint64_t term) { return {base::Term(term), base::Index(index)}; }

// Each entry has 1000 bytes, and a segment holds about four.
struct RangeWal {
  void write(uint64_t first, uint64_t last, uint64_t term) {
    for (uint64_t index = first; index <= last; ++index) {
      const auto data = std::make_shared<const std::string>(1000, static_cast<char>('0' + term));
      const storage::WalEntry entry{base::Term(term), base::Index(index), storage::kEntryNormal, data};
      wal->encode(std::span(&entry, 1), {}, &batch);
      REQUIRE(wal->write(batch).ok());
    }
  }
  base::Result<WalRange> find(uint64_t first, const std::vector<raft::EntryId>& ends, uint64_t bytes = UINT64_MAX) const {
    return WalRange::find(location, base::Index(first), ends, bytes);
  }
  // The first byte of each entry, which is its term.
  static std::string terms_of(const base::Result<WalRange>& range) {
    REQUIRE_MESSAGE(range.ok(), range.status().to_string());
    std::string terms;
    const base::Status read = range->read([&terms](const raft::Entry& entry) {
      terms += entry.payload().front();
      return base::Status();
    });
    return read.ok() ? terms : "error";
  }

  SilentLog silent;
  io::MemDisk disk;
  WalLocation location{&disk, "/wal"};
  std::unique_ptr<storage::Wal> wal = std::move(*storage::Wal::create(disk, "/wal", "", {.segment_bytes = 4096}));
  storage::WalBatch batch;
};

TEST_CASE("wal range: entries that a later leader replaced are skipped") {
  RangeWal log;
  log.write(1, 9, 1);
  log.write(4, 7, 2);
  log.write(6, 12, 3);
  CHECK(RangeWal::terms_of(log.find(2, {entry_id(8, 3)})) == "1122333");
  CHECK(RangeWal::terms_of(log.find(5, {entry_id(5, 2)})) == "2");
  CHECK(RangeWal::terms_of(log.find(1, {entry_id(3, 1), entry_id(12, 3)})) == "111223333333");
  CHECK(log.find(2, {entry_id(8, 2)}).status().code() == base::Code::kNotFound);
}

TEST_CASE("wal range: it ends at the first end that gives it enough bytes, and the next one continues there") {
  RangeWal log;
  log.write(1, 6, 1);
  log.write(7, 20, 2);
  const base::Result<WalRange> first = log.find(1, {entry_id(2, 1), entry_id(4, 0), entry_id(5, 1), entry_id(20, 2)}, 3000);
  CHECK(RangeWal::terms_of(first) == "11111");
  CHECK(first->last() == entry_id(5, 1));
  log.location.cursor = first->end_cursor();
  CHECK(RangeWal::terms_of(log.find(6, {entry_id(9, 2)})) == "1222");
  CHECK(RangeWal::terms_of(log.find(7, {entry_id(9, 2)})) == "222");
  CHECK(RangeWal::terms_of(log.find(5, {entry_id(7, 2)})) == "112");
}

TEST_CASE("wal range: there is none across a received snapshot") {
  RangeWal log;
  log.write(1, 6, 1);
  const storage::WalSnapshot snapshot{base::Index(4), base::Term(2), {}};
  log.wal->encode({}, {}, &log.batch, &snapshot);
  REQUIRE(log.wal->write(log.batch).ok());
  log.write(5, 8, 2);
  CHECK(log.find(2, {entry_id(8, 2)}).status().code() == base::Code::kNotFound);
  CHECK(RangeWal::terms_of(log.find(5, {entry_id(8, 2)})) == "2222");
}

TEST_CASE("wal range: reading fails if its start was purged after it was found") {
  RangeWal log;
  log.write(1, 20, 1);
  const base::Result<WalRange> range = log.find(2, {entry_id(20, 1)});
  REQUIRE(log.wal->release_to(base::Index(20)).ok());
  REQUIRE(*storage::Wal::purge(log.disk, "/wal", 1, log.wal->first_locked()) > 0);
  CHECK(RangeWal::terms_of(range) == "error");
}

}  // namespace
}  // namespace backup
