// The next pairs of a long list, read ahead in the order of their revisions. Rows are stored in that order, so keys that were
// written out of key order cost one block read each, unless so many are read together that they share blocks.
//
// It is only a cache: it stops at the first row that is damaged, and the list reads that row itself.
// Owner: core loop.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string_view>
#include <vector>

#include "mvcc/cold_rows.h"
#include "mvcc/index/key_record.h"
#include "mvcc/pair_reader.h"

namespace mvcc {

class ReadAhead {
 public:
  // Sorting this many takes about 3 ms.
  static constexpr size_t kPairsMax = 32768;
  // Copying a longer pair once more costs as much as its lookup.
  static constexpr size_t kPairBytesMax = 16u << 10;

  // Adds `bytes_max` to `*reserved_bytes` for its lifetime. That must outlive it; `view` must last until it is_ready().
  ReadAhead(const storage::View& view, size_t bytes_max, size_t* reserved_bytes);
  ~ReadAhead() { *reserved_bytes_ -= bytes_max_; }
  ReadAhead(const ReadAhead&) = delete;
  ReadAhead& operator=(const ReadAhead&) = delete;

  // False: there is no room for the pair. REQUIRES: !is_planned().
  bool add(const Version& version);
  void finish_plan();
  bool is_planned() const { return buffer_ != nullptr; }
  // The pairs that the next read_step() reads, by revision. REQUIRES of both: is_planned() && !is_ready().
  std::span<const PairReader::Slot> next_step() const;
  // Takes them from `fetched`, or else from the view. A refused read (base/no_wait.h) leaves the step to be repeated.
  void read_step(const ColdRows* fetched);
  bool is_ready() const { return reader_ == nullptr; }

  // Empty: the pair was not read. It is fastest in the order of add().
  std::string_view find(const Version& version) const;
  size_t bytes() const { return pair_bytes_ + pairs_.size() * kSlotBytes; }

 private:
  static constexpr size_t kSlotBytes = sizeof(PairReader::Slot) + sizeof(uint32_t);

  const storage::View& view_;
  const size_t bytes_max_;
  size_t* const reserved_bytes_;
  std::unique_ptr<PairReader> reader_;
  std::vector<PairReader::Slot> pairs_;  // by revision, once planned
  size_t pairs_read_ = 0;
  size_t pair_bytes_ = 0;
  std::unique_ptr<char[]> buffer_;
  std::vector<uint32_t> added_next_;  // for each of pairs_, the position of the one that was added after it
  mutable size_t expected_ = 0;       // by find()
};

}  // namespace mvcc
