// The settling step of steps.h. `rm -r` of a data directory may begin with the store, and a repair must not create files in it.
#include <utility>

#include "io/real_disk.h"
#include "lifecycle/probes.h"
#include "lifecycle/service/file_watch.h"
#include "lifecycle/start/standby.h"
#include "lifecycle/start/steps.h"
#include "storage/wal/wal.h"

namespace lifecycle {
namespace {

constexpr int kQuietChecksToSettle = 2;

class Settling {
 public:
  Settling(const StepContext& context, const std::string& loss) : context_(context), loss_(loss) {}
  Event run();

 private:
  bool has_lost_only_store();
  void check();

  const StepContext& context_;
  const std::string& loss_;
  const std::string store_dir_ = context_.config.paths().store();
  io::RealDisk by_path_;
  Standby standby_{context_};
  FileSizes files_;
  int quiet_checks_ = 0;
};

Event Settling::run() {
  const web::Outage outage{"etcdserver: this member's files are gone; see the log", std::nullopt};
  const base::Status served = context_.probes.answer(Probes::Clients::kReject, outage);
  if (!served.ok()) return Failure{served, "listener failed"};
  context_.directories->release(store_dir_);
  return standby_.run([this] { check(); });
}

bool Settling::has_lost_only_store() {
  const base::Result<bool> has_log = storage::Wal::exists(by_path_, context_.config.effective_wal_dir());
  const base::Result<bool> has_store = io::exists(by_path_, context_.config.paths().store_current());
  return context_.directories->check_in_place().ok() && has_log.ok() && *has_log && has_store.ok() && !*has_store;
}

void Settling::check() {
  if (!has_lost_only_store()) return standby_.finish(Failure{{base::Code::kDataLoss, loss_}, kDirectoryGone});
  const FileSizes before = std::exchange(files_, list_member_files(context_.config));
  quiet_checks_ = files_ == before ? quiet_checks_ + 1 : 0;
  if (quiet_checks_ == kQuietChecksToSettle) return standby_.finish(event::Done());
  standby_.runtime().loop().after(kFileCheckInterval, [this] { check(); });
}

}  // namespace

Event settle(const StepContext& context, const std::string& loss) { return Settling(context, loss).run(); }

}  // namespace lifecycle
