// The files of --initial-cluster-state auto. Blocking. Every step may be interrupted by a power failure and repeated.
//
//   <data-dir>/next-member-id            the random id under which a waiting member answers
//   <data-dir>/seen-cluster              the addresses at which an empty member has seen a cluster
//   <data-dir>/member/first-start.json   the founders, or the members of the joined cluster; read while the log is empty
//   <data-dir>/member.set-aside-N        an earlier member directory; files in a separate --wal-dir get the same suffix
//
// Invariant: next-member-id is removed before Raft runs under that id. So a member that loses its log cannot come back with an
// id that may have voted.
#pragma once

#include <string>
#include <string_view>

#include "base/rng.h"
#include "datadir/auto_start/decision.h"
#include "datadir/locked_file.h"
#include "io/disk.h"

namespace datadir::auto_start {

inline constexpr std::string_view kFirstStartFile = "first-start.json";

// Fills in the volume's part of `local`; its id only for kLog. Changes nothing. A damaged store with a sound log is kLog.
base::Status inspect_volume(const cluster::Config& config, io::Disk& disk, const WaitForLock& wait, LocalState* local);

// The saved id. Draws and saves one if there is none.
base::Result<base::NodeId> next_member_id(const cluster::Config& config, io::Disk& disk, base::Rng& rng);
base::Status discard_next_member_id(const cluster::Config& config, io::Disk& disk);

// Renames the member directory and the files of a separate --wal-dir, if there are any.
base::Status set_member_aside(const cluster::Config& config, io::Disk& disk);
// Gives the segments in `wal_dir` the suffix of `member_copy`, a member directory that was set aside.
base::Status set_log_aside(io::Disk& disk, const std::string& wal_dir, const std::string& member_copy);
// Renames what is left of an earlier member, and creates an empty log for `bootstrap`.
// REQUIRES: the volume is empty, or a cluster has admitted this member.
base::Status prepare_first_start(const cluster::Config& config, io::Disk& disk, const Bootstrap& bootstrap);
base::Result<Bootstrap> read_first_start(const cluster::Config& config, io::Disk& disk);

// Differs between two logs, and is empty without one. A waiting member notices a restore into its directory by it.
std::string log_fingerprint(const cluster::Config& config, io::Disk& disk);

// Whether `name`, in the data directory, is one of the above.
bool is_own_file(std::string_view name);

}  // namespace datadir::auto_start
