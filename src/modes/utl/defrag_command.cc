#include "base/os/owner.h"
#include "cli/progress_line.h"
#include "cluster/paths.h"
#include "io/real_disk.h"
#include "modes/utl/commands.h"
#include "modes/utl/lock_wait.h"
#include "offline/stopped_member.h"

namespace cli::utl {
namespace {

struct DefragFlags {
  std::string data_dir, wal_dir;
};

Exit run_offline_defrag(const Invocation& invocation, const DefragFlags& flags) {
  return defragment_directory(invocation, flags.data_dir, flags.wal_dir);
}

}  // namespace

Exit defragment_directory(const Invocation& invocation, const std::string& data_dir, const std::string& wal_dir) {
  choose_log_format(invocation.command);
  base::adopt_owner_of(cluster::Paths::in(data_dir).member);
  io::RealDisk disk;
  ProgressLine line(invocation.terminal.err, "defragmenting");
  line.count_seconds();
  auto member = offline::StoppedMember::open(disk, data_dir, wait_for_lock(lock_timeout(invocation.command)), wal_dir);
  const base::Status done = member.ok() ? (*member)->defragment(line.progress()) : member.status();
  if (done.ok()) return Exit();
  return fail(kExitError, "Failed to defragment etcd data[" + data_dir + "] (" + std::string(done.text()) + ")");
}

std::unique_ptr<Command> make_defrag_command() {
  auto command = std::make_unique<Command>("defrag", "Reclaims the disk space of deleted data");
  DefragFlags& values = command->run_with(run_offline_defrag);
  command->flags().add("data-dir", &values.data_dir, "data directory of a stopped member (required)").required = true;
  command->flags().add("wal-dir", &values.wal_dir, "WAL directory, if the member has a separate one");
  return command;
}

}  // namespace cli::utl
