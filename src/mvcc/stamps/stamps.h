// Keeps the time and the author of each revision, for as long as the store has a version of that revision. Owner: core loop.
//
// Invariants: the same entries give the same rows on every member, once their compactions have finished. Memory is one row.
//
// Each member stamps its proposals with its own clock, so times need not ascend. A search for a time is exact unless the
// times go back across it, so the tail lists where they go back by more than wire::kClockToleranceMs.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <string>

#include "base/status.h"
#include "mvcc/stamps/stamp_rows.h"

namespace storage {
class Backend;
class View;
}  // namespace storage

namespace mvcc {

base::Result<StampTail> read_stamp_tail(const storage::View& view);

// The new content of a row; empty: it is erased.
struct StampRowChange {
  int64_t number = 0;
  std::string bytes;
};

class Stamps {
 public:
  explicit Stamps(storage::Backend& backend) : backend_(backend) {}

  // Reads the tail of a store that is at `revision`.
  base::Status recover(int64_t revision);
  // REQUIRES: the revisions ascend.
  void add(int64_t revision, wire::Stamp stamp);
  // Puts the tail, if it has changed. Call it before each commit, and before a view that is to have all stamps.
  void flush();
  // For a StampReader.
  std::shared_ptr<const storage::View> view();

  // --- compaction ---
  void forget_conflicts_up_to(int64_t revision);
  int64_t tail_number() const { return tail_.number; }
  void write(const StampRowChange& change);
  // Drops the stamps whose offsets are not bits of `kept`. For a row that is in the tail, or has just left it.
  base::Status keep(int64_t number, uint64_t kept);

 private:
  void note_time(int64_t revision, int64_t unix_ms);

  storage::Backend& backend_;
  StampTail tail_;
  bool has_changed_ = false;
};

// Finds the stamps that a compaction drops. Any thread, one at a time.
class StampSweep {
 public:
  // `tail_number`: as when the compaction took its view.
  StampSweep(int64_t compact_revision, int64_t tail_number) : revision_(compact_revision), tail_number_(tail_number) {}

  // A version of the revision stays. REQUIRES: the revisions ascend.
  void keep(int64_t revision) {
    kept_[revision / kStampsPerRow] |= uint64_t{1} << static_cast<uint64_t>(revision % kStampsPerRow);
  }
  // Adds the changes of the rows that end before `revision`, up to which keep() has been called. May be repeated after an
  // error.
  base::Status read(const storage::View& view, int64_t revision, std::deque<StampRowChange>& changes);
  // Handles the row that the view lacks. Core loop; after all versions have been seen.
  base::Status finish(Stamps& stamps) const;

 private:
  uint64_t kept_of(int64_t number) const;

  const int64_t revision_, tail_number_;
  std::map<int64_t, uint64_t> kept_;  // offsets as bits, by row number from next_number_ on
  int64_t next_number_ = 0;
};

}  // namespace mvcc
