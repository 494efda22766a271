// Checks and describes a snapshot file: a bbolt database, usually followed by its digest. Blocking.
#pragma once

#include <string>

#include "base/status.h"
#include "datadir/locked_file.h"
#include "datadir/progress.h"
#include "io/disk.h"
#include "storage/engine.h"

namespace datadir {

inline constexpr size_t kRevisionKeyBytes = 17;  // a deletion's key has one more

// The size shows whether a digest follows the database, which consists of whole sectors.
inline constexpr size_t kSnapshotDigestBytes = 32;
inline bool has_digest(uint64_t file_bytes) { return file_bytes % io::kSectorBytes == kSnapshotDigestBytes; }
// Verifies the trailing digest. With `skip` nothing is read. kInvalidArgument: there is none; kDataLoss: it does not match.
base::Status check_digest(io::File& file, uint64_t size, bool skip, const Progress& progress);

struct SnapshotFileStatus {
  uint32_t hash = 0;
  int64_t revision = 0;
  uint64_t keys = 0;        // that have a value
  uint64_t size_bytes = 0;  // of the database
  std::string version;      // storage version; empty before 3.6
};
// Reads the whole file. Memory: 16 bytes a key. Errors: `stat PATH: no such file or directory`; kDataLoss with
// `snapshot file integrity check failed. ...`.
base::Result<SnapshotFileStatus> snapshot_file_status(io::Disk& disk, const std::string& path,
                                                      const WaitForLock& wait = nullptr);

// What clients will find in a restored store.
struct StoreSummary {
  int64_t revision = 1;
  uint64_t keys = 0;
};
// Reads all revisions, without long values. Memory: as above.
base::Result<StoreSummary> summarize_store(const storage::Engine& engine);

}  // namespace datadir
