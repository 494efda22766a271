// Files that remain in a store when an earlier copy of it is put back over it, as `cp -a` and tar do. Blocking.
//
// The copy brings its CURRENT and its manifest, which list its tables. But LevelDB replays every log from the manifest's on, so
// it would mix in the logs of later runs. Each opening starts a new manifest and a new log, with higher numbers, and points
// CURRENT to that manifest before it writes anything else. So a higher manifest under which something was written shows that
// CURRENT has gone back, and its first log number separates the two sets of logs.
//
//   the copy      CURRENT -> MANIFEST-000004   000005.ldb  000006.log
//   left over                MANIFEST-000007   000008.ldb  000009.log
#pragma once

#include <set>
#include <string>
#include <vector>

#include "io/disk.h"
#include "storage/leveldb/leveldb_records.h"

namespace storage {

// A file that was set aside is named NAME.left-over-N. Nothing reads it.
inline constexpr std::string_view kLeftOverInfix = ".left-over-";

// The tables, logs and manifests among `names` that later runs have left, manifests last; usually none. CURRENT names
// `manifest_name`, which holds `manifest`.
base::Result<std::vector<std::string>> find_left_over(io::Disk& disk, const std::string& dir,
                                                      const std::set<std::string>& names, const std::string& manifest_name,
                                                      const Manifest& manifest);

// Renames the result of find_left_over(), and returns the suffix, which no earlier call has used. After an interruption, the
// rest is found again.
base::Result<std::string> set_left_over_aside(io::Disk& disk, const std::string& dir, const std::vector<std::string>& files);

}  // namespace storage
