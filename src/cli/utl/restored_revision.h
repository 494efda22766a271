// The revision at which `etcdutl restore` starts a cluster. It must be above all that the cluster has handed out, or watchers
// and caches that resume from their last revision miss changes.
//
// After all volumes are lost, nothing may record earlier restores. So the revision follows the clock, at a rate that no cluster
// keeps up: one that was restored in this way stays below the clock's revision, and the next restore passes it.
#pragma once

#include <cstdint>
#include <set>
#include <string>

#include "io/disk.h"

namespace cli::utl {

// These keep revisions at 14 digits until 2056. Lua and some JSON libraries round longer numbers.
inline constexpr int64_t kRevisionEpochMs = 1'735'689'600'000;  // 2025-01-01T00:00:00Z
inline constexpr int64_t kRevisionsPerMs = 100;

// The clock's revision, or a step above `highest_known` if the clock has not passed that.
int64_t restored_revision(int64_t highest_known, int64_t unix_ms);

// The highest revision in the store of a stopped member and in these backups; an empty URL is skipped. So is a source that
// cannot be read, with a warning: it may be the reason for the restore. Changes nothing. Blocking.
int64_t highest_known_revision(io::Disk& disk, const std::string& data_dir, const std::set<std::string>& backup_urls);

}  // namespace cli::utl
