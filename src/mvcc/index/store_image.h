// What a store keeps in memory, read from its rows. Made on any thread, then handed to the store: a database that another
// member sent takes seconds to be read, and the core loop has heartbeats to answer meanwhile.
#pragma once

#include <absl/container/flat_hash_map.h>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string_view>
#include <utility>
#include <vector>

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
  int64_t newest = 1;  // main of the last row; 1: none
  int64_t scheduled_compact = -1, finished_compact = -1;
  // Rows are there that the last compaction was to erase: earlier versions could lose erasures
  // (storage/leveldb/leveldb_inputs.cc).
  bool has_leftovers = false;
  // Keys that are attached to a lease, ascending. They live in `index`. The store attaches them through its LeaseHooks; who has
  // done so before hands none over.
  std::vector<std::pair<std::string_view, int64_t>> leased;

  // Walks all rows. kDataLoss: a row that cannot be understood.
  static base::Result<std::unique_ptr<StoreImage>> read(const storage::View& view);
};

// The revisions of compactions, which are in rows of bucket `meta`.
base::Status read_compactions(const storage::View& view, StoreImage* image);

// Adds rows to an image, some at a time.
class RowReader {
 public:
  // The rows behind `after`, of which no compaction has erased any. What `image` has is of those before; it outlives this.
  RowReader(const storage::View& view, Revision after, StoreImage& image);
  ~RowReader();
  RowReader(const RowReader&) = delete;
  RowReader& operator=(const RowReader&) = delete;

  // Reads up to `rows_max` more. False: there are no more. kDataLoss as StoreImage::read.
  base::Result<bool> read(size_t rows_max);
  // Of the last row read; `after` before the first.
  Revision last() const { return last_; }
  size_t rows() const { return rows_; }
  size_t key_bytes() const { return key_bytes_; }  // of all their keys
  // Tells the image its keys with a lease. Nothing may be read any more.
  void finish();

 private:
  base::Status add(std::string_view key, std::string_view value, size_t bytes);

  StoreImage& image_;
  const bool goes_on_;  // the image had keys
  Revision last_;
  size_t rows_ = 0, key_bytes_ = 0;
  const std::unique_ptr<storage::EngineIterator> row_;
  absl::flat_hash_map<const KeyRecord*, int64_t> leases_;
};

}  // namespace mvcc
