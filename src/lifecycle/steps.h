// The steps of state_machine.h, except opening and serving, which are in service.h. Each blocks until it has a result, and
// leaves no thread, timer or connection behind.
#pragma once

#include <functional>
#include <memory>
#include <stop_token>
#include <string>

#include "datadir/locked_file.h"
#include "io/disk.h"
#include "io/held_directories.h"
#include "lifecycle/state_machine.h"

namespace lifecycle {

class DirectoryClaim;
class Ports;
class Probes;

// What all steps share. It outlives them.
struct StepContext {
  const cluster::Config& config;
  Ports& ports;
  Probes& probes;
  DirectoryClaim& claim;
  std::stop_token stop;
  // The member's directories. Null while it waits, because an operator may then restore into them or replace them.
  const std::shared_ptr<io::HeldDirectories>& directories;

  // As in etcd, waits for a store that another process has open, until a stop is requested.
  datadir::WaitForLock wait_for_store() const;
};

// Asks the other members, and answers them on the peer port. The client ports refuse, so that clients use the other members.
Event wait_until_startable(const StepContext& context);

// Reads the log only if the store is suspect: opening reads it anyway. Done: it has repaired the log.
Event inspect(const cluster::Config& config, io::Disk& disk, const base::Clock& clock, const datadir::WaitForLock& wait,
              const base::Status& open_error);

// Retries until the mark of a diverged store is durable.
Event record_verdict(const StepContext& context, const std::string& verdict);

// Tries for some seconds to get a snapshot from a peer. The member neither votes nor accepts entries. The peer port answers
// 503, so that the others treat it as down. `can_serve`: the member would serve without the repair, so it spends no long pause
// here.
Event repair(const StepContext& context, const recovery::RepairPlan& plan, bool can_serve);

// Succeeds once the directory has stopped changing, if only the store is gone. Fails as soon as more is gone or replaced.
Event settle(const StepContext& context, const std::string& loss);

// Passes /livez and refuses everything else. Fails once the directory has a log and data again, and has stopped changing.
Event halt(const StepContext& context, const std::string& reason);

}  // namespace lifecycle
