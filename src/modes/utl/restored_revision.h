// The revision at which `etcdutl restore` starts a cluster. It must be above all that the cluster has handed out, or watchers
// and caches that resume from their last revision miss changes.
//
// A backup that has the restored state also has the cluster's last revision, apart from the writes that it has missed. So the
// new revision is a margin above that, and stays small.
//
// Without one, nothing may record earlier restores. So the revision follows the clock, at a rate that no cluster keeps up: one
// that was restored in this way stays below the clock's revision, and the next restore passes it.
#pragma once

#include <cstdint>
#include <set>
#include <string>

#include "backup/restore/read_member.h"
#include "io/disk.h"

namespace cli::utl {

// These keep revisions at 14 digits until 2056. Lua and some JSON libraries round longer numbers.
inline constexpr int64_t kRevisionEpochMs = 1'735'689'600'000;  // 2025-01-01T00:00:00Z
inline constexpr int64_t kRevisionsPerMs = 100;

// For the writes that a backup may lack: those of a leader's successor during a shutdown; those of an outage of the storage.
inline constexpr int64_t kMarginAfterStop = 1'000'000, kMarginAfterLoss = 100'000'000;

// The highest revisions; 0: unknown.
struct KnownRevisions {
  int64_t in_store = 0, in_backup = 0;
  bool has_stopped = false;  // the writer of that backup shut down cleanly
};

// For a state with the revision `restored`.
int64_t restored_revision(int64_t restored, const KnownRevisions& known, int64_t unix_ms);

// Reads the store of a stopped member and these backups; an empty URL is skipped. So is a source that cannot be read, with a
// warning: it may be the reason for the restore. Changes nothing. Blocking.
KnownRevisions read_known_revisions(io::Disk& disk, const backup::MemberFiles& files, const std::set<std::string>& backup_urls);

}  // namespace cli::utl
