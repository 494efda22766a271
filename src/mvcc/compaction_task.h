// The physical part of a compaction: trims the index in slices, then walks the rows up to the revision in a pinned View, erases
// those that were dropped, with their stamps, and hashes as it goes (wire-and-disk 6.6, 6.8), and puts finishedCompactRev at
// the end. The lists of what to drop take the place of the memory that trimming frees.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "mvcc/key_hasher.h"
#include "mvcc/revision.h"
#include "mvcc/stamps/stamps.h"
#include "mvcc/task.h"

namespace storage {
class EngineIterator;
class View;
}  // namespace storage

namespace mvcc {

class Store;

class CompactionTask final : public Task {
 public:
  // Records of the index looked at in one step. What a client asks for takes some turns of the loop, and waits for a step in
  // each.
  static constexpr size_t kIndexStep = 256;
  // Of one read on another thread, at most: bytes, rows, and those of them that are to be erased on the core loop.
  static constexpr size_t kReadBytesMax = 4u << 20;
  static constexpr size_t kReadRowsMax = 5'000;
  static constexpr size_t kDroppedRowsMax = 5'000;
  // Rows erased in one step: an eighth of a millisecond.
  static constexpr size_t kEraseStep = 125;

  ~CompactionTask() override;
  bool trims_index() const { return phase_ == Phase::kIndex; }
  bool wants_read() const override { return phase_ == Phase::kRows && next_ == batch_.size() && stamp_changes_.empty(); }
  void read() override;
  bool step() override;
  // The error of the last read. The task does not end with it: the next read() tries the same row again.
  const base::Status& status() const override { return status_; }
  int64_t revision() const { return revision_; }
  // Rows erased so far; the hash, once finished.
  size_t erased() const { return erased_; }
  uint32_t hash() const { return hash_; }
  // At least the rows that have left the index and are not erased yet, and the bytes of their values.
  uint64_t unerased_rows() const { return trimmed_rows_ - erased_; }
  uint64_t unerased_bytes() const { return unerased_bytes_; }

 private:
  friend class Store;
  enum class Phase { kIndex, kRows, kDone };
  CompactionTask(Store& store, int64_t revision, int64_t previous, bool previous_completed);
  bool step_index();
  bool read_rows();
  bool step_rows();
  void finish();

  Store& store_;
  const int64_t revision_;
  const int64_t previous_;
  const bool previous_completed_;
  Phase phase_ = Phase::kIndex;
  base::Status status_;
  std::string position_;  // next key of the index
  std::vector<Dropped> dropped_;
  bool has_swept_ = false;  // the versions that earlier compactions saved for readers
  bool kept_any_ = false;
  std::shared_ptr<const storage::View> view_;
  std::unique_ptr<storage::EngineIterator> rows_;
  std::string last_row_;  // that was read
  std::unique_ptr<KeyHasher> hasher_;
  std::vector<Dropped> batch_;  // to erase in the next steps,
  size_t next_ = 0;             // from this one on
  uint64_t batch_bytes_ = 0;    // of their values
  StampSweep stamp_sweep_;
  std::deque<StampRowChange> stamp_changes_;  // to write after those
  bool rows_done_ = false;
  base::Status read_status_;
  uint64_t trimmed_rows_ = 0;
  uint64_t unerased_bytes_ = 0;
  size_t erased_ = 0;
  uint32_t hash_ = 0;
};

}  // namespace mvcc
