// Distinguishes the two ways in which a member learns that it was removed. An operator's `member remove` is meant to end it.
// --force-new-cluster on another member removes all others, and with --initial-cluster-state auto those join again.
// Owner: core loop.
#pragma once

#include <functional>
#include <set>

#include "base/ids.h"
#include "datadir/lineage.h"

namespace cluster {
struct Config;
class Membership;
}  // namespace cluster

namespace member {
class Consensus;
struct Environment;
class RaftDriver;
}  // namespace member

namespace recovery {

// A cluster removes members one at a time, with a quorum. So if fewer than a quorum of the `voters` that a member knows are
// left, it is very unlikely to have been that. `removed` is what another member reports.
bool has_lost_quorum_of(const std::set<base::NodeId>& voters, const std::set<base::NodeId>& removed);

struct RemovalParts {
  const cluster::Config& config;
  const member::Environment& environment;
  const member::Consensus& consensus;
  const cluster::Membership& membership;
  const member::RaftDriver& driver;
  const datadir::Lineage& lineage;
};

// Asks the other members, and calls `done` once. Without an answer, a removal counts as an operator's.
void check_forced_out(const RemovalParts& parts, std::function<void(bool is_forced_out)> done);

}  // namespace recovery
