#include <ostream>

#include "backup/restore/read_member.h"
#include "cli/progress_line.h"
#include "io/disk_wrappers.h"
#include "io/real_disk.h"
#include "modes/utl/commands.h"
#include "modes/utl/lock_wait.h"
#include "modes/utl/log_flags.h"
#include "net/interruption.h"

namespace cli::utl {
namespace {

constexpr const char* kSaveDetails =
    "Writes a snapshot file from a stopped member's store and WAL, as 'etcdctl snapshot save' does from a running one.\n"
    "Use it when the member will not run again. 'snapshot restore', ours or Go etcd's, creates a new member from the file.\n";

Exit run_save(const Invocation& invocation, const backup::MemberFiles& files) {
  if (invocation.arguments.size() != 1) return fail(kExitBadArguments, "snapshot save requires exactly one argument");
  const std::string& path = invocation.arguments[0];
  io::RealDisk real_disk;
  io::StoppableDisk disk(real_disk);
  auto member = backup::read_member(disk, files, wait_for_lock(lock_timeout(invocation.command)));
  if (!member.ok()) return fail(kExitError, "cannot open " + files.data_dir + " (" + std::string(member.status().text()) + ")");
  const net::Interruption interruption([&disk] { disk.stop(); });
  base::Status saved;
  {
    ProgressLine line(invocation.terminal.err, "saving");
    saved = (*member)->save_snapshot(path, line.progress());
  }
  if (!saved.ok() && interruption.interrupted()) return fail(kExitInterrupted, "interrupted");
  if (!saved.ok()) return fail(kExitError, "cannot save " + path + " (" + std::string(saved.text()) + ")");
  invocation.terminal.out << "Snapshot saved at " << path << "\n";
  return Exit();
}

}  // namespace

std::unique_ptr<Command> make_snapshot_save_command() {
  auto command =
      std::make_unique<Command>("save <filename> --data-dir {data dir}", "Saves a stopped member's store as a snapshot file");
  backup::MemberFiles& files = command->run_with(run_save);
  command->details = kSaveDetails;
  command->flags().add("data-dir", &files.data_dir, "data directory of a stopped member (required)").required = true;
  add_log_flags(command->flags(), files);
  return command;
}

}  // namespace cli::utl
