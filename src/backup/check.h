// Reads a backup and determines which ranges can be restored: each file must be whole, match its name, and follow the previous
// one. Nothing is replayed (see restore/replay.h). Blocking; memory holds one block and the headers of one timeline.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "backup/archive.h"
#include "datadir/progress.h"

namespace backup {

// Every state from the first copy up to `to` can be restored.
struct Range {
  std::vector<Header> copies;  // the sound ones, ascending; never empty
  Header to;
  uint64_t files = 0, bytes = 0;
};

struct Report {
  uint64_t files = 0;
  std::vector<Range> ranges;          // oldest first
  std::vector<std::string> problems;  // at most kProblemsMax
  bool restores_newest = false;       // a restore without a moment gives the newest state that was written
  int64_t covered_until_ms = 0;       // by the newest timeline
};
inline constexpr size_t kProblemsMax = 100;

enum class Depth { kHeaders, kContents };

// Errors: the store's. Damage is reported in the result.
base::Result<Report> check(Archive& archive, const Cluster& cluster, Depth depth = Depth::kContents,
                           const datadir::Progress& progress = nullptr);

}  // namespace backup
