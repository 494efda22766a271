// Damages the store of a member that is down, and repairs it with the production code. The transfer over HTTP is not simulated:
// a peer's database is copied at once.
#pragma once

#include <string>

#include "base/rng.h"
#include "sim/cluster.h"

namespace sim {

// Deletes, truncates or alters a file that every start reads, or removes the whole store. Returns what was done.
std::string damage_store(io::MemDisk& disk, const std::string& member_dir, base::Rng& rng);

// What a server does before it opens its data: one attempt to repair, if the store needs it. Ok: nothing stands in the way of
// a start. Fails the run if a file of the old store is gone afterwards.
base::Status repair_if_damaged(Cluster& cluster, Machine& machine);

}  // namespace sim
