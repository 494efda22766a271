// The halted step of steps.h.
#include "base/log.h"
#include "lifecycle/probes.h"
#include "lifecycle/standby.h"
#include "lifecycle/steps.h"

namespace lifecycle {

Event halt(const StepContext& context, const std::string& reason) {
  base::log::error("waiting for an operator; the member does not exit, because a restart might serve an empty cluster",
                   {{"reason", reason}, {"remedy", "put the data in place or restore a backup, then restart the member"}});
  const web::Outage outage{"etcdserver: this member's files are gone; see the log", std::nullopt};
  const base::Status served = context.probes.answer(Probes::Clients::kReject, outage);
  if (!served.ok()) return Failure{served, "listener failed"};
  return Standby(context).run([] {});
}

}  // namespace lifecycle
