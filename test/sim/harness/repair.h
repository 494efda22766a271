// Starts and repairs members with the production loop (lifecycle/start/life.h), and damages the store of a member
// that is down. The transfer over HTTP is not simulated: a peer's database is copied at once.
#pragma once

#include <functional>
#include <string>

#include "base/rng.h"
#include "recovery/store_repair.h"
#include "sim/harness/cluster.h"

namespace sim {

// Writes the database of `donor` to the requested path, and returns its term.
base::Result<base::Term> copy_database(member::Node& donor, io::Disk& to, const recovery::SnapshotRequest& request);

void lose_current_file(io::Disk& disk, const std::string& member_dir);
void lose_database_file(io::Disk& disk, const std::string& member_dir);
// Deletes, truncates or alters a file that every start reads, or removes the whole store. Half of the time,
// member/snap/db goes too. Returns what was done.
std::string damage_store(io::MemDisk& disk, const std::string& member_dir, base::Rng& rng);

// Flips a bit or zeroes a sector in the written part of the log, or of the store's recent writes. Empty: there was none.
std::string damage_block(io::MemDisk& disk, const std::string& member_dir, base::Rng& rng);

// What a server does before it opens its data: one try with each source, if the store needs it. Ok: nothing stands in the way
// of a start. Fails the run if a file of the old store is gone afterwards.
base::Status repair_if_damaged(Cluster& cluster, Machine& machine);
// A whole start with its repairs, also those for what only the opening of the node meets. Ok: the machine is up.
// `damage`, if not empty, is what the member has closed for.
base::Status start_with_repairs(Cluster& cluster, Machine& machine, std::string damage = {});

}  // namespace sim
