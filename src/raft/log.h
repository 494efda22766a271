// The log in memory: consecutive entries, whose terms never fall, after a compacted start. It is a plain value that knows
// nothing of commits or disks. Copies of entries share their payloads.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <vector>

#include "raft/types.h"

namespace raft {

class Log {
 public:
  Log() = default;
  // The log is empty, and continues after the compacted entry `start`.
  explicit Log(EntryId start) : start_(start) {}

  Index first_index() const { return start_.index + 1; }
  // In an empty log, these two name the start.
  Index last_index() const { return start_.index + entries_.size(); }
  EntryId last() const;
  // The term is known in [first_index() - 1, last_index()].
  std::optional<Term> term(Index index) const;
  // REQUIRES: the entry is present.
  const Entry& at(Index index) const;
  // Returns as much of [begin, end) as fits into `bytes_max` encoded bytes, but at least one entry if begin < end.
  // REQUIRES: the entries are present.
  std::vector<Entry> slice(Index begin, Index end, uint64_t bytes_max = kNoLimit) const;
  // Returns the last entry that could match a log which holds `theirs`: neither its index nor its term is higher. If that entry
  // is compacted, the index is an upper bound and the term is 0. The cost is logarithmic.
  EntryId last_possible_match(EntryId theirs) const;

  // REQUIRES: the entry's index is last_index() + 1.
  void append(Entry entry);
  // Drops the entries after `last`. REQUIRES: its term is known.
  void truncate_after(Index last);
  // Frees the entries up to `last`, unless they are gone already. REQUIRES: last <= last_index().
  void compact(Index last);

  // Returns the sum of encoded_size(), in constant time.
  uint64_t size_bytes() const { return size_bytes_; }
  uint64_t entry_count() const { return entries_.size(); }

 private:
  EntryId start_;
  std::deque<Entry> entries_;
  uint64_t size_bytes_ = 0;
};

// Compacted entries that a leader can still send from the WAL files, instead of a snapshot.
class LogArchive {
 public:
  virtual ~LogArchive() = default;
  // Returns whether the entries after `prev` can be loaded.
  virtual bool covers(NodeId follower, Term leader_term, Index prev) const = 0;
  // Returns a log with the term of `prev` and at least the next entry, valid until control leaves Raft. Null means that it is
  // being read: the owner starts another turn afterwards, and Raft asks again. Raft asks only when it is about to send.
  // REQUIRES: covers(), and the term of `prev` is compacted.
  virtual const Log* load(NodeId follower, Term leader_term, Index prev) = 0;
};

}  // namespace raft
