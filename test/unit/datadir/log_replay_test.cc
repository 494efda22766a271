// Which entries of a log's files a repair may apply again.
#include "datadir/repair/log_replay.h"

#include <doctest/doctest.h>

#include <memory>
#include <string>

#include "io/mem_disk.h"
#include "storage/wal/wal.h"
#include "unit/quiet_log.h"

namespace log_replay_test {
namespace {

using base::Index;
using base::Term;

struct History {
  void append(uint64_t first, uint64_t last, uint64_t term) {
    for (uint64_t index = first; index <= last; ++index) {
      const storage::WalEntry entry{Term(term), Index(index), storage::kEntryNormal,
                                    std::make_shared<const std::string>(99, 'x')};
      wal->encode({&entry, 1}, {Term(term), base::kNoNode, Index(0)}, &batch);
      REQUIRE(wal->write(batch).ok());
    }
  }
  void snapshot(uint64_t index, uint64_t term) {
    const storage::WalSnapshot record{Index(index), Term(term), {}};
    wal->encode({}, {Term(term), base::kNoNode, Index(index)}, &batch, &record);
    REQUIRE(wal->write(batch).ok());
  }
  // The terms of the entry `applied` and of those that follow it, one digit each.
  std::string terms(uint64_t applied, uint64_t snapshot_index, uint64_t snapshot_term) {
    const auto found =
        datadir::OlderEntries::find(disk, "/wal", Index(applied), {Index(snapshot_index), Term(snapshot_term), {}});
    if (found.status().code() == base::Code::kDataLoss) return "refused";
    std::string digits = std::to_string(found.value().start().term.value());
    const auto visit = [&](const storage::WalEntry& entry) {
      CHECK(entry.index == Index(applied + digits.size()));
      digits += std::to_string(entry.term.value());
    };
    CHECK(found->for_each(visit).ok());
    return digits;
  }

  const QuietLog quiet;
  io::MemDisk disk;
  const std::unique_ptr<storage::Wal> wal = std::move(*storage::Wal::create(disk, "/wal", "metadata", {.segment_bytes = 512}));
  storage::WalBatch batch;
};

TEST_CASE("older entries: those that a later leader has replaced are left out") {
  History log;
  log.append(1, 9, 2);
  log.append(4, 5, 3);
  log.append(5, 9, 4);
  log.snapshot(7, 4);
  CHECK(log.terms(0, 7, 4) == "02223444");
  CHECK(log.terms(4, 7, 4) == "3444");
  CHECK(log.terms(6, 7, 4) == "44");
  CHECK(log.terms(0, 7, 5) == "refused");
}

TEST_CASE("older entries: they do not lead across a received snapshot, but may begin at it") {
  for (const uint64_t last_own : {3, 5, 9}) {
    CAPTURE(last_own);
    History log;
    log.append(1, last_own, 2);
    log.snapshot(5, 3);
    log.append(6, 8, 3);
    CHECK(log.terms(2, 5, 3) == "refused");
    CHECK(log.terms(2, 8, 3) == "refused");
    CHECK(log.terms(5, 8, 3) == "3333");
  }
}

TEST_CASE("older entries: no entry describes the data of a restore") {
  History log;
  log.append(1, 1, 1);
  log.snapshot(1, 1);
  log.append(2, 4, 2);
  CHECK(log.terms(0, 1, 1) == "refused");
  CHECK(log.terms(0, 4, 2) == "refused");
  CHECK(log.terms(1, 4, 2) == "1222");
}

TEST_CASE("older entries: only the segments that hold them must be there and sound") {
  History log;
  log.append(1, 16, 2);
  const std::string first = "/wal/" + log.disk.list("/wal")->front();
  SUBCASE("damaged") { log.disk.damage_for_test(first, 100, 1); }
  SUBCASE("purged") { REQUIRE(log.disk.unlink(first).ok()); }
  CHECK(log.terms(1, 15, 2) == "refused");
  CHECK(log.terms(12, 15, 2) == "2222");
}

}  // namespace
}  // namespace log_replay_test
