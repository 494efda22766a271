// Creates a member's data directory from a snapshot file, ours or of etcd 3.4 and later, with the log of a new cluster.
// Blocking; constant memory, as rows stream from the file into the store. The result is renamed into place last, so a failed
// restore leaves the target unchanged. Source: etcd etcdutl/snapshot.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "base/status.h"
#include "datadir/auto_start/replaced_clusters.h"
#include "datadir/locked_file.h"
#include "datadir/progress.h"
#include "datadir/restore_placeholder.h"
#include "io/disk.h"

namespace datadir {

// A scratch directory next to `member`, used during a restore. One left by a crash does not make the target non-empty.
inline constexpr const char* kReplayedFolder = "member.replayed";

inline constexpr std::string_view kUnfinishedSuffix = ".restoring";  // of directories under construction

struct RestoreOptions {
  std::string snapshot_path;
  // Instead of a file: the store of a stopped member, which is moved into the new directory, and its revision.
  std::string store_dir;
  int64_t store_revision = 0;
  // Identifies the restored state. If set, it goes into the member ids of a cluster with several members, so that members which
  // were restored to different states reject each other. The cluster id does not depend on it.
  std::string state_id;
  std::string name = "default";
  std::string data_dir;
  std::string wal_dir;
  std::vector<std::string> peer_urls;
  std::string initial_cluster;
  std::string initial_cluster_token;
  bool skip_hash_check = false;
  uint64_t initial_memory_map_bytes = 0;  // only logged
  uint64_t bump_revision = 0;             // both or neither
  bool mark_compacted = false;
  // If set, it replaces those two: it gets the snapshot's revision, and returns a bump that is marked compacted, or 0.
  std::function<uint64_t(int64_t revision)> choose_bump;
  std::optional<auto_start::ReplacedClusters> replaced;
  // The directory holds a member, which stays as it is: swap_in_staged_restore() then replaces it.
  bool is_staged = false;
  bool leaves_database = false;  // also writes member/snap/db, if there is room, so that Go etcd can start on the result
  WaitForLock wait;              // the file may be the database of a running member
  Exchange exchange;             // if set, a RestorePlaceholder holds the name of the member directory meanwhile
};

// Errors have etcdutl's texts; a corrupt file gives kDataLoss with the position. The file is read twice: for its digest, then
// for its rows.
base::Status restore_snapshot(io::Disk& disk, const RestoreOptions& options, const Progress& progress = nullptr);

// The path of `wal_dir` relative to the member directory, usually "wal". Empty if it is elsewhere.
std::string place_in_member(const std::string& data_dir, const std::string& wal_dir);
// The directories that may hold the log of a restore into an empty directory, while its other files are already in place.
std::vector<std::string> unfinished_log_places(const std::string& data_dir, const std::string& wal_dir);

bool has_several_members(const RestoreOptions& options);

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

}  // namespace datadir
