// Swaps a restore for an existing member. The restore is built in <data-dir>/member.restoring, and its log in
// <wal-dir>/log.set-aside-new.tmp if --wal-dir is outside the member directory. A start never adopts those. Blocking.
//
// Invariant: wherever a swap is interrupted, a start of Go etcd or of this program finds the whole old member, finds the whole
// restored one, or fails.
//
// Usually the swap is one exchange of two directories. With a separate log, or on a file system without that call, it takes
// several renames, and a barrier keeps every program from starting meanwhile:
//
//   1. the barrier is created in the log's directory
//   2. the old member moves to member.set-aside-old
//   3. member.restoring becomes member.set-aside-new      before this a start moves the old member back, afterwards it goes on
//   4. member.set-aside-old and a separate log are set aside
//   5. the restored log and member move in
//   6. the barrier is removed
//
// A start acts only if the barrier is there, which proves that no member has run since step 1.
//
// The intermediate names must stay, because a start also finishes a swap that release 8 began.
//
// The invariant has one exception. If there is no exchange, and the member directory or its log is a link to another device,
// the barrier cannot stay in place. The swap is then two renames, between which only refuse_unfinished_restore() stops a start.
#pragma once

#include <string>
#include <string_view>

#include "base/status.h"
#include "cluster/config.h"
#include "datadir/restore_placeholder.h"
#include "datadir/unfinished_restore.h"
#include "io/disk.h"

namespace recovery {

// Both implementations ignore such a name beside a log.
inline constexpr std::string_view kStagedLogName = "log.set-aside-new.tmp";
using datadir::kLogBarrierName;

// The error says whether the old data stays. REQUIRES, for both: no member has the directories of `config` open.
base::Status swap_in_staged_restore(const cluster::Config& config, io::Disk& disk, const datadir::Exchange& exchange);
// Undoes or finishes a swap that has left its barrier.
base::Status settle_interrupted_restore(const cluster::Config& config, io::Disk& disk);

}  // namespace recovery
