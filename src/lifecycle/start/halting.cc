// The halted step of steps.h.
#include "base/log.h"
#include "lifecycle/probes.h"
#include "lifecycle/service/file_watch.h"
#include "lifecycle/start/standby.h"
#include "lifecycle/start/steps.h"
#include "storage/wal/wal.h"

namespace lifecycle {
namespace {

constexpr int kQuietChecksAfterCopy = 10;

bool has_log_and_data(const cluster::Config& config) {
  io::RealDisk disk;
  const base::Result<bool> has_log = storage::Wal::exists(disk, config.effective_wal_dir());
  const bool has_data = disk.stat(config.paths().store_current()).ok() || disk.stat(config.paths().database()).ok();
  return has_log.ok() && *has_log && has_data;
}

// The member exits instead of opening the files, because the operator may mean to start it with other flags.
void exit_when_data_is_back(const cluster::Config& config, Standby& standby, const FileSizes& before, int quiet_checks) {
  FileSizes files = list_member_files(config);
  quiet_checks = files == before && has_log_and_data(config) ? quiet_checks + 1 : 0;
  if (quiet_checks == kQuietChecksAfterCopy) {
    return standby.finish(
        Failure{{base::Code::kUnavailable, config.data_dir + " has data again"}, "the member needs a restart"});
  }
  standby.runtime().loop().after(kFileCheckInterval, [&config, &standby, seen = std::move(files), quiet_checks] {
    exit_when_data_is_back(config, standby, seen, quiet_checks);
  });
}

}  // namespace

Event halt(const StepContext& context, const std::string& reason) {
  base::log::error("waiting for an operator; the member does not exit, because a restart might serve an empty cluster",
                   {{"reason", reason}, {"remedy", "put the data in place or restore a backup, then restart the member"}});
  const web::Outage outage{"etcdserver: this member's files are gone; see the log", std::nullopt};
  const base::Status served = context.probes.answer(Probes::Clients::kReject, outage);
  if (!served.ok()) return Failure{served, "listener failed"};
  Standby standby(context);
  return standby.run([&] { exit_when_data_is_back(context.config, standby, {}, 0); });
}

}  // namespace lifecycle
