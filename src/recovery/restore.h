// Creates a member's data directory from a snapshot file, ours or of etcd 3.4 and later, with the log of a new cluster.
// Blocking; constant memory, as rows stream from the file into the store. The result is renamed into place last, so a failed
// restore leaves the target unchanged. Source: etcd etcdutl/snapshot.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "base/status.h"
#include "datadir/locked_file.h"
#include "datadir/markers.h"
#include "datadir/progress.h"
#include "datadir/restore_placeholder.h"
#include "datadir/snapshot_file.h"
#include "io/disk.h"

namespace recovery {

// A scratch directory next to `member`, used during a restore. One left by a crash does not make the target non-empty.
inline constexpr const char* kReplayedFolder = "member.replayed";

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
  std::optional<datadir::ReplacedClusters> replaced;
  // The directory holds a member, which stays as it is: swap_in_staged_restore() then replaces it.
  bool is_staged = false;
  bool leaves_database = false;  // also writes member/snap/db, if there is room, so that Go etcd can start on the result
  bool disables_auth = false;    // users and roles stay
  datadir::WaitForLock wait;     // the file may be the database of a running member
  datadir::Exchange exchange;    // if set, a RestorePlaceholder holds the name of the member directory meanwhile
  // If set, it receives the summary of the new store, which costs memory for each key.
  datadir::StoreSummary* summary = nullptr;
};

// Errors have etcdutl's texts; a corrupt file gives kDataLoss with the position. The file is read twice: for its digest, then
// for its rows.
base::Status restore_snapshot(io::Disk& disk, const RestoreOptions& options, const datadir::Progress& progress = nullptr);

bool has_several_members(const RestoreOptions& options);

}  // namespace recovery
