// The log as a plain value.
#include "unit/raft/support.h"

namespace raft::test {
namespace {

TEST_CASE("raft: an empty log ends at its start") {
  CHECK(Log().last() == at(0, 0));
  CHECK(Log().term(Index(0)) == Term(0));
  const Log log(at(7, 2));
  CHECK(log.first_index() == Index(8));
  CHECK(log.last_index() == Index(7));
  CHECK(log.last() == at(7, 2));
  CHECK(log.entry_count() == 0);
  CHECK(log.size_bytes() == 0);
}

TEST_CASE("raft: a log knows the terms from its start to its last entry") {
  const Log log = log_of({3, 5}, at(7, 2));
  CHECK(!log.term(Index(6)));
  CHECK(log.term(Index(7)) == Term(2));
  CHECK(log.term(Index(8)) == Term(3));
  CHECK(log.term(Index(9)) == Term(5));
  CHECK(!log.term(Index(10)));
}

TEST_CASE("raft: a slice of the log") {
  const Log log = log_of({2, 2, 3, 3}, at(7, 2));
  const uint64_t each = encoded_size(log.at(Index(8)));
  struct Row {
    std::string rule;
    uint64_t begin, end, bytes_max;
    std::string slice;
  };
  for (const Row& row : {
           Row{"is half-open", 9, 11, kNoLimit, "[9..10]"},
           Row{"may be empty", 12, 12, kNoLimit, "[]"},
           Row{"may fill the limit", 8, 12, 3 * each, "[8..10]"},
           Row{"does not cross the limit", 8, 12, 3 * each - 1, "[8..9]"},
           Row{"has at least one entry", 8, 12, 0, "[8]"},
       }) {
    CAPTURE(row.rule);
    CHECK(text(log.slice(Index(row.begin), Index(row.end), row.bytes_max)) == row.slice);
  }
}

TEST_CASE("raft: compaction of the log") {
  const Log whole = log_of({3, 4, 5}, at(7, 2));
  struct Row {
    std::string rule;
    uint64_t last;
    EntryId start;
    uint64_t count;
  };
  for (const Row& row : {
           Row{"does nothing before the start", 2, at(7, 2), 3},
           Row{"does nothing at the start", 7, at(7, 2), 3},
           Row{"keeps the term of the last dropped entry", 9, at(9, 4), 1},
           Row{"may drop everything", 10, at(10, 5), 0},
       }) {
    CAPTURE(row.rule);
    Log log = whole;
    log.compact(Index(row.last));
    CHECK(log.first_index() == row.start.index + 1);
    CHECK(log.term(row.start.index) == row.start.term);
    CHECK(log.last() == at(10, 5));
    CHECK(log.entry_count() == row.count);
    CHECK(log.size_bytes() == row.count * encoded_size(whole.at(Index(8))));
  }
}

TEST_CASE("raft: the log shares payloads, and releases them at compaction") {
  const Entry entry{.term = Term(1), .index = Index(1), .data = make_entry("payload").data};
  Log log;
  log.append(entry);
  log.append({.term = Term(1), .index = Index(2)});
  CHECK(entry.data.use_count() == 2);
  log.compact(Index(1));
  CHECK(entry.data.use_count() == 1);
}

}  // namespace
}  // namespace raft::test
