// Makes a restored or forced cluster a new incarnation, which the volumes of earlier ones can neither enter nor overwrite.
//
//               keeps earlier volumes out by                           and shows that it is the later one by
//   restored    a random cluster id, which the transport checks        its lineage (../lineage.h)
//   forced      the removal of all other members (force_new_cluster.h) its lineage, and a higher term than the old log's
//
// Members that were restored together each draw an id, and take a better one (decision.h) for as long as their logs have no new
// entry. That is safe: such a member has acknowledged nothing, it keeps its term and vote, and a quorum that has stored an
// entry never changes its id, so only one id can ever commit. Blocking; both changes are atomic.
#pragma once

#include <cstdint>

#include "base/ids.h"
#include "base/status.h"
#include "cluster/config.h"
#include "io/disk.h"

namespace datadir::auto_start {

// Raises the log's term to at least `term`.
base::Status raise_term(const cluster::Config& config, io::Disk& disk, base::Term term);
// The same, and replaces the cluster id. REQUIRES: the log is as a restore has left it.
base::Status rename_restored_cluster(const cluster::Config& config, io::Disk& disk, uint64_t cluster_id, base::Term term);
// Whether that was done since the restore. Kept in the file member/RENAMED.
bool was_renamed(const cluster::Config& config, io::Disk& disk);

}  // namespace datadir::auto_start
