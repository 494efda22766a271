#include <absl/strings/str_replace.h>

#include <optional>

#include "backup/rehearsal/rehearsal.h"
#include "base/text/quote.h"
#include "base/text/trimmed.h"
#include "cli/progress_line.h"
#include "cli/scratch_folder.h"
#include "cluster/go_releases.h"
#include "io/disk_wrappers.h"
#include "io/real_disk.h"
#include "lifecycle/start/prediction.h"
#include "modes/utl/commands.h"
#include "modes/utl/switch_report.h"
#include "net/interruption.h"

namespace cli::utl {
namespace {

constexpr int kExitUnsafe = 2;
constexpr size_t kInputCount = 3;

constexpr const char* kRehearseDetails =
    "Replays the writes of a Go etcd cluster on this program's state machine, and compares the result with Go etcd's.\n"
    "Save a snapshot, wait, save a later one, and then copy member/wal from one member. The inputs are not changed. The\n"
    "replay needs space for one store below TMPDIR. Put a member's command line after --, to check its flags.\n"
    "Exit code 0: the switch is safe; 2: it is not, for the reported reasons; 1: the inputs are incomplete or unusable.\n";

struct RehearseFlags {
  std::vector<std::string> releases;
  std::string config_file;
};

// Runs the plan of a start on the staged directory, with the flags that the report will tell the operator to use.
void rehearse_start(io::Disk& disk, SwitchReport& report) {
  const std::string& staged = report.rehearsal.staged_dir;
  if (staged.empty()) return;
  cluster::Config config = report.flags ? report.flags->config : cluster::Config::defaults();
  config.data_dir = staged;
  config.wal_dir.clear();
  config.initial_cluster_state = "existing";  // With `auto` the plan would first ask the peers.
  config.hold_cluster_version = config.hold_cluster_version || needs_hold(report.rehearsal);
  lifecycle::PredictedStart start = lifecycle::predict_start(std::move(config), disk, /*is_sound=*/true);
  if (start.runs) {
    report.rehearsal.members = std::move(start.members);
  } else {
    report.failed_start = absl::StrReplaceAll(start.sentence, {{staged, report.flags ? report.flags->data_dir : "$DATA_DIR"}});
  }
}

base::Status rehearse_with_progress(const Invocation& invocation, io::Disk& disk, SwitchReport& report) {
  ScratchFolder scratch;
  if (base::Status made = scratch.make("etcd-rehearse"); !made.ok()) return made;
  std::optional<ProgressLine> line;
  std::string shown;
  const backup::RehearsalProgress progress = [&](std::string_view activity, uint64_t done, uint64_t total) {
    if (activity != shown) line.emplace(invocation.terminal.err, shown = activity);
    if (total > 0) line->show(done, total);
  };
  const std::vector<std::string>& paths = invocation.arguments;
  CountingDisk counted(disk, [&line](uint64_t bytes) {
    if (line) line->count_read(bytes);
  });
  base::Result<backup::Rehearsal> rehearsal =
      backup::rehearse(counted, base::RealClock(), {paths[0], paths[1], paths[2], scratch.path()}, progress);
  if (!rehearsal.ok()) return rehearsal.status();
  report.rehearsal = std::move(*rehearsal);
  rehearse_start(disk, report);
  return {};
}

// Mistakes in how the member's settings were given. A review of them would give a verdict on something else.
base::Status check_settings(const std::vector<std::string>& words, const std::string& config_file) {
  for (const std::string& word : words) {
    if (word.starts_with('-')) break;
    if (word.find(" -") == std::string::npos) continue;
    return base::Status(base::Code::kInvalidArgument, "unexpected argument " + base::flags::quote(word) +
                                                          "; give each word of a command line as its own argument");
  }
  if (config_file.empty()) return {};
  const base::Result<std::string> text = read_config_file(config_file);
  if (!text.ok()) return text.status();
  if (!text->starts_with("ETCD_") && text->find("\nETCD_") == std::string::npos) return {};
  return base::Status(base::Code::kInvalidArgument,
                      config_file + " holds environment variables, not a YAML configuration; " +
                          "give them after --, as in: -- ETCD_NAME=m1 ETCD_DATA_DIR=/var/lib/etcd etcd");
}

Exit run_rehearse(const Invocation& invocation, const RehearseFlags& flags) {
  if (invocation.arguments.size() < kInputCount) {
    return fail(kExitError, "rehearse requires a snapshot, a later snapshot and the folder of the WAL files");
  }
  const std::string format = write_out(invocation.command);
  if (format != "simple" && format != "json") {
    return fail(kExitBadFeature, "rehearse supports only the output formats simple and json");
  }
  SwitchReport report;
  for (const std::string& given : flags.releases) {
    std::string_view release = base::trimmed(given);
    if (release.starts_with('v') || release.starts_with('V')) release.remove_prefix(1);
    if (!cluster::is_release(release)) {
      return fail(kExitError, "--release " + base::flags::quote(given) + " is not a full version such as 3.5.21");
    }
    report.releases.emplace_back(release);
  }
  std::vector<std::string> words(invocation.arguments.begin() + kInputCount, invocation.arguments.end());
  if (const base::Status given = check_settings(words, flags.config_file); !given.ok()) {
    return fail(kExitError, std::string(given.text()));
  }
  if (!flags.config_file.empty()) words.push_back("--config-file=" + flags.config_file);
  if (!words.empty()) report.flags = review_flags(words);
  if (report.flags && report.flags->arguments.empty() && report.flags->variables.empty()) {
    return fail(kExitError, "unexpected argument " + base::flags::quote(words.back()) +
                                "; give one folder for all WAL files, and each word of a command line as its own argument");
  }

  io::RealDisk real_disk;
  io::StoppableDisk disk(real_disk);
  const net::Interruption interruption([&disk] { disk.stop(); });
  const base::Status rehearsed = rehearse_with_progress(invocation, disk, report);
  if (interruption.interrupted()) return fail(kExitInterrupted, "interrupted");
  if (!rehearsed.ok()) return fail(kExitError, std::string(rehearsed.text()));
  judge(report);
  if (format == "json") {
    print_report_json(report, invocation.terminal.out);
  } else {
    print_report(report, invocation.terminal.out);
  }
  if (report.verdict() == SwitchReport::Verdict::kIncomplete) return Exit{kExitError, ""};
  return Exit{report.verdict() == SwitchReport::Verdict::kSafe ? kExitOk : kExitUnsafe, ""};
}

}  // namespace

std::unique_ptr<Command> make_rehearse_command() {
  auto command = std::make_unique<Command>("rehearse <snapshot> <later snapshot> <WAL folder> [-- <command line>]",
                                           "Checks on copies of its files whether a Go etcd cluster can switch safely");
  command->details = kRehearseDetails;
  RehearseFlags& values = command->run_with(run_rehearse);
  command->flags().add("release", &values.releases, "the versions of Go etcd that the members run, such as 3.5.21");
  command->flags().add("config-file", &values.config_file, "a member's configuration file, to check its settings");
  return command;
}

}  // namespace cli::utl
