// A store's in-memory state, built from its rows. It is built on any thread and then handed to the store, because reading a
// received snapshot takes seconds and the core loop must keep answering heartbeats.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string_view>

#include "base/ids.h"
#include "base/status.h"
#include "mvcc/index/key_index.h"

namespace storage {
class EngineIterator;
class View;
}  // namespace storage

namespace mvcc {

inline constexpr std::string_view kScheduledCompactRow = "scheduledCompactRev";
inline constexpr std::string_view kFinishedCompactRow = "finishedCompactRev";

struct StoreImage {
  KeyIndex index;
  int64_t newest = 1;  // main revision of the last row; 1 if there is none
  int64_t scheduled_compact = -1, finished_compact = -1;
  // Some rows that the last compaction erased are present. Earlier releases could lose deletions inside LevelDB.
  bool has_leftovers = false;
  bool has_attached_keys = false;

  // Attaches each key to its lease, unless that has been done. O(keys).
  template <class Leases>
  void attach_keys(Leases& leases) {
    for (KeyIndex::Cursor at = index.begin(); !has_attached_keys && at.valid(); at.next()) {
      if (at.record().lease != 0) leases.attach(base::LeaseId(at.record().lease), at.record().key());
    }
    has_attached_keys = true;
  }

  // The newest compaction, finished or not; -1 if there is none.
  int64_t compact_revision() const { return scheduled_compact > finished_compact ? scheduled_compact : finished_compact; }

  // Scans all rows. kDataLoss: a row cannot be parsed.
  static base::Result<std::unique_ptr<StoreImage>> read(const storage::View& view);
};

// Sets the compaction revisions of `image` from bucket `meta`.
base::Status read_compactions(const storage::View& view, StoreImage* image);

// Adds rows to an image incrementally.
class RowReader {
 public:
  // Reads the rows after `after`. `image` is empty or holds the earlier rows, and outlives this object.
  RowReader(const storage::View& view, Revision after, StoreImage& image);
  ~RowReader();
  RowReader(const RowReader&) = delete;
  RowReader& operator=(const RowReader&) = delete;

  // Reads up to `rows_max` more rows; false at the end. Errors as in StoreImage::read.
  base::Result<bool> read(size_t rows_max);
  // The revision of the last row read; `after` before the first.
  Revision last() const { return last_; }
  size_t rows() const { return rows_; }
  size_t key_bytes() const { return key_bytes_; }  // total of the rows read

 private:
  base::Status add(std::string_view key, std::string_view value, size_t bytes);

  StoreImage& image_;
  const bool goes_on_;  // the image was not empty at the start
  Revision last_;
  size_t rows_ = 0, key_bytes_ = 0;
  const std::unique_ptr<storage::EngineIterator> row_;
};

}  // namespace mvcc
