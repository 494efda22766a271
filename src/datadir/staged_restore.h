// A restore in the place of an existing member. It is built beside the member, and swapped in only when it is complete:
//
//   1. the log is built in <wal-dir>/restored.tmp, if --wal-dir is outside the member directory
//   2. the rest is built, and renamed to <data-dir>/member.restored       from here on, the restore counts as done
//   3. the old member and its log are set aside
//   4. the log is moved up, and member.restored becomes member
//
// Invariant: whenever a restore is interrupted, the next start finds the old member, or finishes steps 3 and 4. Blocking.
#pragma once

#include <string_view>

#include "base/status.h"
#include "cluster/config.h"
#include "io/disk.h"

namespace datadir {

inline constexpr std::string_view kStagedMemberName = "member.restored";
// Both implementations ignore such a name beside a log.
inline constexpr std::string_view kStagedLogName = "restored.tmp";

// Steps 3 and 4, if step 2 was done. Uses the directories of `config`. REQUIRES: no member has them open.
base::Status finish_staged_restore(const cluster::Config& config, io::Disk& disk);

}  // namespace datadir
