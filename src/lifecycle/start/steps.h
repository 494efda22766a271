// The actions of life.h that a real member carries out while it is closed. Each blocks until it has a result.
#pragma once

#include <functional>
#include <memory>
#include <stop_token>
#include <string>

#include "datadir/survey.h"
#include "io/disk.h"
#include "io/held_directories.h"
#include "lifecycle/start/action.h"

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
};

// Has a loop and serves the peer port, from one action of its kind to the next. Its destructor leaves no thread, timer or
// connection behind.
template <class... Arguments>
class RepeatedStep {
 public:
  virtual ~RepeatedStep() = default;
  virtual Event run(const Arguments&... arguments) = 0;
};

// Asks the other members, and answers them on the peer port. The client ports refuse, so that clients use the other members.
using ConsultStep = RepeatedStep<action::Consult, datadir::Survey>;
std::unique_ptr<ConsultStep> begin_consulting(const StepContext& context);
base::Status refuse_clients_while_waiting(const StepContext& context, const std::string& reason);

// Retries until the mark of a diverged store is durable.
Event record_verdict(const StepContext& context, const std::string& verdict);

// Tries to replace the store. The member neither votes nor accepts entries. The peer port answers 503, so that the
// others treat it as down.
using RepairStep = RepeatedStep<action::ReplaceStore>;
std::unique_ptr<RepairStep> begin_repair(const StepContext& context, const recovery::RepairPlan& plan);

// Succeeds once the directory has stopped changing, if only the store is gone. Fails as soon as more is gone or replaced.
Event settle(const StepContext& context, const std::string& loss);

// Passes /livez and refuses everything else. Fails once the directory has a log and data again, and has stopped changing.
Event halt(const StepContext& context, const std::string& reason);

}  // namespace lifecycle
