// Restores a snapshot file or a backup. `etcdutl snapshot restore` fills in the request from its flags, and `etcdutl restore`
// from a member's configuration.
#pragma once

#include <cstdint>
#include <functional>
#include <string>

#include "backup/restore/moment.h"
#include "cli/command.h"
#include "datadir/snapshot_file.h"

namespace cli::utl {

inline constexpr uint64_t kInitialMemoryMapBytes = uint64_t{10} << 30;
inline constexpr const char* kDefaultPeerUrl = "http://localhost:2380";
// A restore from a backup raises the revision by a multiple of this step, so that clients never see a revision twice.
inline constexpr int64_t kBumpStep = 1'000'000'000;

struct RestoreFlags {
  std::string file;  // unless `from` is set
  base::Duration lock_timeout{};
  std::string data_dir, wal_dir;
  std::string initial_cluster = std::string("default=") + kDefaultPeerUrl;
  std::string initial_cluster_token = "etcd-cluster";
  std::string peer_urls = kDefaultPeerUrl;
  std::string name = "default";
  bool skip_hash_check = false, mark_compacted = false;
  uint64_t initial_memory_map_bytes = kInitialMemoryMapBytes;
  uint64_t bump_revision = 0;
  std::ostream* summary_out = nullptr;  // gets the summary, with the command that starts the member
  // --- with --from ---
  std::string from, output, key_file, cluster_id;
  backup::MomentFlags moment;
  bool is_bump_given = false;
  // --- set by `etcdutl restore` ---
  std::string member_backup_url;
  bool replaces_member = false;  // the data directory may hold one
  bool is_staged = false;        // these as in recovery::RestoreOptions
  std::function<uint64_t(int64_t revision)> choose_bump;
  // --- set by `etcdutl backup drill` ---
  datadir::StoreSummary* drill = nullptr;  // gets the summary of a copy that has authentication off
};

Exit restore(const RestoreFlags& flags, const Terminal& terminal);

}  // namespace cli::utl
