#include <ostream>

#include "backup/restore/read_member.h"
#include "cli/progress_line.h"
#include "datadir/found_store.h"
#include "io/real_disk.h"
#include "lifecycle/start/prediction.h"
#include "modes/utl/commands.h"
#include "modes/utl/lock_wait.h"
#include "offline/data_dir_check.h"

namespace cli::utl {
namespace {

constexpr const char* kCheckDetails =
    "Verifies a stopped member's data directory without changing it: the WAL records, the blocks and rows of the store and\n"
    "their consistency, the saved index, the members and the snapshot files. Each problem is printed with its file and\n"
    "offset, and the exit code is then 1. It also checks the directories of Go etcd. One line says what the next start\n"
    "will do, such as a repair from the member's own files. A store that has diverged is a problem too.\n";

// Operators compare this revision to choose the member to recover from.
void add_last_revision(const Invocation& invocation, io::Disk& disk, const backup::MemberFiles& files,
                       offline::DataDirReport& report) {
  const auto member = backup::read_member(disk, files, wait_for_lock(lock_timeout(invocation.command)));
  const base::Result<int64_t> revision = member.ok() ? (*member)->revision() : member.status();
  report.facts.push_back("store and log together: " + (revision.ok() ? "revision " + std::to_string(*revision)
                                                                     : "not read: " + std::string(revision.status().text())));
}

Exit run_check(const Invocation& invocation, std::string wal_dir) {
  if (invocation.arguments.size() != 1) return fail(kExitBadArguments, "check requires exactly one argument");
  std::string data_dir = invocation.arguments[0];
  for (std::string* dir : {&data_dir, &wal_dir}) {
    while (dir->size() > 1 && dir->back() == '/') dir->pop_back();
  }
  io::RealDisk disk;
  const auto check = [&] {
    ProgressLine line(invocation.terminal.err, "checking");
    CountingDisk counted(disk, line);
    return offline::check_data_dir(counted, data_dir, wal_dir, wait_for_lock(lock_timeout(invocation.command)),
                                   line.progress());
  };
  base::Result<offline::DataDirReport> report = check();
  if (!report.ok()) return fail(kExitError, "cannot check " + data_dir + " (" + std::string(report.status().text()) + ")");
  if (report->problems.empty()) add_last_revision(invocation, disk, {data_dir, wal_dir}, *report);
  const lifecycle::PredictedStart start =
      lifecycle::predict_start(datadir::config_of_directory(data_dir, wal_dir), disk, report->problems.empty());
  if (report->problems.empty() && !start.runs)
    report->problems.emplace_back("the files are sound, but the member would not run");
  for (const std::string& line : report->facts) invocation.terminal.out << line << "\n";
  for (const std::string& line : report->problems) invocation.terminal.out << "problem: " << line << "\n";
  invocation.terminal.out << "next start: " << start.sentence << "\n";
  if (report->problems.empty()) {
    invocation.terminal.out << "ok\n";
    return Exit();
  }
  return fail(kExitError, "check of " + data_dir + " found " + std::to_string(report->problems.size()) + " problems");
}

}  // namespace

std::unique_ptr<Command> make_check_command() {
  auto command = std::make_unique<Command>("check <data-dir>", "Checks a data directory for corruption");
  command->details = kCheckDetails;
  std::string& wal_dir = command->run_with(run_check);
  command->flags().add("wal-dir", &wal_dir, "WAL directory (default: inside the data directory)");
  return command;
}

}  // namespace cli::utl
