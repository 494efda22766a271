// The repairs that a member has made, in member/repairs.json. They feed the metrics, `doctor` and the back-off. The file is
// advisory: if it is missing or malformed, the history is empty. Blocking.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/status.h"
#include "io/disk.h"

namespace datadir {

inline constexpr size_t kRepairsListedMax = 16;
inline constexpr base::Duration kRepairBackoffMax = std::chrono::minutes(10);

// The source of a repair that replaced only files which the store makes up for: the saved index, a .snap file, the log, or
// member/snap/db.
inline constexpr const char* kOwnStoreSource = "its own store";
inline constexpr const char* kOwnLogSource = "its own log";
inline constexpr const char* kExportSource = "member/snap/db";

struct RepairRecord {
  int64_t unix_ms = 0;  // of its end
  int64_t took_ms = 0;
  std::string cause;
  std::string source;  // "member NAME", or one of those above
};

// The tries of this process since its last repair that succeeded.
struct FailedRepairs {
  std::optional<base::Duration> cost;  // how long the last one kept a peer busy, or this member out of service
  int closings = 0;                    // how often the member has left service for one
  int local_faults = 0;                // how many its own disk has refused
};

struct PastRepairs {
  uint64_t total = 0;
  std::vector<RepairRecord> recent;  // oldest first

  void add(RepairRecord repair);
  size_t count_within(base::Duration span, int64_t now_unix_ms) const;
  // The one pause before any repair of the store, which a member spends in service if it can. It is as long as the last repair
  // or try took, and doubles with each further repair in the last hour, each closing in vain and each local
  // fault. That bounds the share of the peers' time, and of the member's own, that a failing disk can take.
  base::Duration backoff(int64_t now_unix_ms, const FailedRepairs& failed = {}) const;
};

PastRepairs load_past_repairs(io::Disk& disk, const std::string& member_dir);
base::Status save_past_repairs(io::Disk& disk, const std::string& member_dir, const PastRepairs& past);

}  // namespace datadir
