// Exports the whole store as a bbolt database, in steps on the helper thread, for Maintenance.Snapshot. It reads one pinned
// view, so writes continue meanwhile and are not included. Memory: kExportPieceBytes and one row.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "base/status.h"
#include "storage/backend.h"
#include "storage/bolt/writer.h"

namespace datadir {
class Sha256;
}

namespace member {

// The work of one step. A commit that is queued behind it waits a few milliseconds.
inline constexpr size_t kExportPieceBytes = 256u << 10;

class DatabaseExport {
 public:
  // With `totals` the keys are not measured, so the first bytes are ready at once. If the totals prove too low, the export
  // sets `*totals_were_low` and fails with kUnavailable.
  explicit DatabaseExport(std::shared_ptr<const storage::View> view, std::optional<storage::bolt::KeyTotals> totals = {},
                          std::shared_ptr<std::atomic<bool>> totals_were_low = nullptr);
  ~DatabaseExport();
  DatabaseExport(const DatabaseExport&) = delete;
  DatabaseExport& operator=(const DatabaseExport&) = delete;

  // --- on the helper thread ---
  // Measures part of the database or, once the size is known, appends a piece to buffer().
  void step();

  // --- between steps ---
  const base::Status& status() const { return status_; }
  bool measured() const { return measured_; }
  uint64_t size() const;                     // until measured(): of the part that is
  bool more() const { return more_; }        // false: buffer() has the end of it
  std::string& buffer() { return buffer_; }  // what the caller has not taken yet
  // SHA-256 of all bytes. REQUIRES: not more().
  const std::string& digest() const { return digest_; }
  // Leaves digest() empty. Without SHA instructions, it takes most of the time of an export.
  void skip_digest();
  // Releases the view before the store is destroyed. step() must not be called afterwards.
  void close();

 private:
  std::shared_ptr<const storage::View> view_;
  std::unique_ptr<storage::bolt::Writer> writer_;
  std::unique_ptr<datadir::Sha256> sha_;  // null: no digest
  const std::shared_ptr<std::atomic<bool>> totals_were_low_;
  base::Status status_;
  bool measured_ = false;
  bool more_ = true;
  std::string buffer_;
  std::string digest_;
};

}  // namespace member
