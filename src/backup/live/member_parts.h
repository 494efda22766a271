// Connects the backup to a real member. Owner: core loop.
#pragma once

#include <memory>

#include "backup/live/scheduler.h"
#include "datadir/lineage.h"

namespace cluster {
struct Config;
class Membership;
}  // namespace cluster

namespace member {
class Consensus;
class DivergenceMonitor;
struct Environment;
class Maintainer;
class RaftDriver;
}  // namespace member

namespace mvcc {
class Store;
}

namespace backup {

struct MemberParts {
  const cluster::Config& config;
  const member::Environment& environment;
  member::Consensus& consensus;
  const cluster::Membership& membership;
  const mvcc::Store& store;
  member::RaftDriver& driver;
  member::Maintainer& maintainer;
  member::DivergenceMonitor& divergence;
  const datadir::Lineage& lineage;
};

std::unique_ptr<BackupScheduler> make_scheduler(const MemberParts& parts, BackupScheduler::Workers workers);

}  // namespace backup
