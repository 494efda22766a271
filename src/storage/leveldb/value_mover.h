// Garbage collection of one value file (value_files.h): copies its live values to another file and updates their rows.
//
// A value is live if its row refers to it. The record headers only help to find those rows quickly. If a header is corrupt, the
// mover scans all rows instead, so damage to a dead record or to any header loses nothing.
// Owner: the thread that writes.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "storage/leveldb/leveldb_handle.h"
#include "storage/leveldb/value_files.h"

namespace storage {

class ValueMover {
 public:
  // `db` and `values` outlive this object. REQUIRES: `file` takes no more records.
  ValueMover(const LevelDbHandle& db, ValueFiles& values, uint32_t file);

  uint32_t file() const { return file_; }
  // Looks at up to `records_max` records or rows, copies about `bytes_max` bytes at most, and adds the new rows to `batch`.
  // False: once the batch is written, no row refers to the file. After an error, roll the round back and discard the mover.
  base::Result<bool> copy_step(size_t records_max, uint64_t bytes_max, leveldb::WriteBatch& batch);
  // Whether that error was of a read, so that nothing was lost on the disk.
  bool has_failed_to_read() const { return !has_failed_to_write_; }

 private:
  base::Result<bool> copy_by_records(size_t records_max, uint64_t bytes_max, leveldb::WriteBatch& batch);
  base::Result<bool> copy_by_rows(size_t rows_max, uint64_t bytes_max, leveldb::WriteBatch& batch);
  base::Status copy(std::string_view key, Reference reference, leveldb::WriteBatch& batch);
  void fall_back_to_rows(const base::Status& cause);

  const LevelDbHandle& db_;
  ValueFiles& values_;
  const uint32_t file_;
  std::unique_ptr<ValueFileScanner> scanner_;  // null: the rows are scanned
  std::string next_key_;                       // where that scan continues
  uint64_t copied_bytes_ = 0;                  // in the current step
  std::string part_;
  bool has_failed_to_write_ = false;
};

// Scans all rows and reads each value that they keep in `file`. Returns the first error.
base::Status verify_live_values(const LevelDbHandle& db, const ValueFiles& values, uint32_t file);

}  // namespace storage
