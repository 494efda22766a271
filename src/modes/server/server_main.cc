#include "modes/server/server_main.h"

#include <sys/mman.h>
#include <sys/prctl.h>
#include <unistd.h>

#include <cctype>
#include <cerrno>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <format>
#include <new>
#include <string>
#include <vector>

#include "base/brief_log.h"
#include "base/failpoint/failpoint.h"
#include "base/log.h"
#include "base/os/cgroup.h"
#include "base/os/owner.h"
#include "base/text/errno_text.h"
#include "cli/invocation.h"
#include "cluster/config.h"
#include "cluster/version.h"
#include "datadir/location.h"
#include "io/real_disk.h"
#include "lifecycle/start/input_check.h"
#include "modes/server/flag_table.h"
#include "modes/server/flags.h"
#include "modes/server/net_threads.h"
#include "modes/server/owner_advice.h"
#include "modes/server/proxy_mode.h"
#include "modes/server/run.h"
#include "modes/server/spelling.h"

extern char** environ;  // NOLINT: POSIX names it

namespace cli {
namespace {

using base::Status;
using base::log::Level;
using Outcome = CommandLine::Outcome;

void write_notes(const std::vector<Note>& notes) {
  for (const Note& note : notes) base::log::write_fields(note.level, note.msg, note.fields);
}

void print(std::FILE* to, const std::string& text) { (void)std::fwrite(text.data(), 1, text.size(), to); }

// etcd runs where it is tested; elsewhere only when told so (R4.230).
void check_architecture() {
  const std::string here = cluster::architecture();
  if (here == "amd64" || here == "arm64" || here == "ppc64le" || here == "s390x") return;
  const char* allowed = std::getenv("ETCD_UNSUPPORTED_ARCH");
  if (allowed == nullptr || here != allowed) {
    base::log::error("Refusing to run etcd on unsupported architecture since ETCD_UNSUPPORTED_ARCH is not set",
                     {{"arch", here}});
    std::exit(1);
  }
  base::log::info("running etcd on unsupported architecture since ETCD_UNSUPPORTED_ARCH is set", {{"arch", here}});
  (void)::unsetenv("ETCD_UNSUPPORTED_ARCH");
}

[[noreturn]] void refuse(const std::string& why, const std::string& hint) {
  base::log::warn("failed to verify flags", {{"error", why}, base::log::as_error()});
  if (why == cluster::kAdvertiseUnset) {
    base::log::warn("advertise client URLs are not set", {{"error", why}, base::log::hidden()});
  }
  base::log::flush();
  print(stderr, hint);
  std::exit(1);
}

// Ends the process for everything but a configuration to run with.
void leave_unless_run(const CommandLine& line, const std::string& usage) {
  switch (line.outcome) {
    case Outcome::kRun:
      return;
    case Outcome::kHelp:
      print(stderr, usage);
      print(stdout, flags_text());
      std::exit(0);
    case Outcome::kVersion:
      print(stdout, cluster::version_text());
      std::exit(0);
    case Outcome::kSyntax:
      print(stderr, line.error + "\n" + usage + line.hint);
      std::exit(2);
    case Outcome::kPlain:
      print(stderr, line.error + "\n");
      std::exit(1);
    case Outcome::kInvalid:
      return;  // said after the line with the arguments
  }
}

// "member" or "empty"; ends the process where there cannot be a member.
std::string data_dir_type(const cluster::Config& config) {
  namespace fs = std::filesystem;
  const std::string& dir = config.data_dir;
  std::error_code error;
  const fs::file_status status = fs::status(dir, error);
  if (status.type() == fs::file_type::not_found) return "empty";
  if (!error && !fs::is_directory(status)) {
    base::log::exit_fatal("failed to list data directory",
                          {{"dir", dir}, {"error", "readdirent " + dir + ": not a directory"}});
  }
  if (!error) (void)fs::directory_iterator(dir, error);
  if (error) {
    const base::Code code = error == std::errc::permission_denied ? base::Code::kPermissionDenied : base::Code::kInternal;
    const Status why(code, "open " + dir + ": " + base::errno_text(error.value()));
    base::log::exit_fatal("failed to list data directory", {{"dir", dir}, {"error", with_owner_advice(why, config)}});
  }
  const bool member = fs::exists(dir + "/member", error), proxy = fs::exists(dir + "/proxy", error);
  if (member && proxy) base::log::exit_fatal("invalid datadir; both member and proxy directories exist");
  return member ? "member" : "empty";
}

void log_other_data(const cluster::Config& config) {
  io::RealDisk disk;
  for (const std::string& other : datadir::find_other_data(disk, config.data_dir, config.name)) {
    base::log::warn("found another data directory, which this member does not use; check --data-dir",
                    {{"data-dir", config.data_dir}, {"other-data-dir", other}});
  }
}

// Said without taking memory; an allocator that gives up says nothing.
void out_of_memory() {
  static constexpr std::string_view kLine = "{\"level\":\"fatal\",\"msg\":\"out of memory\"}\n";
  (void)!::write(STDERR_FILENO, kLine.data(), kLine.size());
  std::abort();
}

// Without MCL_ONFAULT, which needs Linux 4.4, thread stacks and the allocator's reserve become resident in full.
void lock_memory() {
  if (::mlockall(MCL_CURRENT | MCL_FUTURE | MCL_ONFAULT) == 0) return;
  if (errno == EINVAL && ::mlockall(MCL_CURRENT | MCL_FUTURE) == 0) return;
  base::log::exit_fatal("memory cannot be locked", {{"error", std::string(std::strerror(errno))}});
}

// Where transparent huge pages are always on, as in Debian, the kernel fills the holes that the allocator has returned.
// A small memory limit has no room for that.
void disable_huge_pages_if_limited(const cluster::Config& config) {
  constexpr uint64_t kHugePagesLimitBytesMin = uint64_t{1} << 30;
  if (base::effective_memory_limit_bytes(config.memory_limit_bytes) < kHugePagesLimitBytesMin) {
    (void)::prctl(PR_SET_THP_DISABLE, 1L, 0L, 0L, 0L);
  }
}

// Like etcd, revision mode reads "5m" as 300 billion revisions and so never compacts.
void check_compaction_unit(const cluster::Config& config) {
  const std::string& retention = config.auto_compaction_retention_text;
  if (config.auto_compaction_revisions <= 0 || std::isdigit(static_cast<unsigned char>(retention.back())) != 0) return;
  const std::string why =
      "--auto-compaction-mode=revision needs a number of revisions, but --auto-compaction-retention is the "
      "duration " +
      retention + "; use --auto-compaction-mode=periodic or a plain number";
  base::log::warn("automatic compaction is misconfigured and will not run as intended", {{"error", why}});
}

// A URL of a backup is refused if it has credentials in it, and not shown before that.
std::vector<std::string> shown_arguments(int argc, char** argv) {
  std::vector<std::string> out(argv, argv + argc);
  for (size_t i = 0; i < out.size(); ++i) {
    const bool is_url = out[i].find("backup-url=") != std::string::npos || (i > 0 && out[i - 1].ends_with("-backup-url"));
    if (is_url && out[i].find('@') != std::string::npos) out[i] = "(the URL of a backup, with credentials)";
  }
  return out;
}

std::vector<std::string> environment_entries() {
  std::vector<std::string> entries;
  for (char** entry = environ; *entry != nullptr; ++entry) entries.emplace_back(*entry);
  return entries;
}

Status check_configuration(CommandLine& line) {
  cluster::Config& config = line.config;
  if (line.proxy.on && config.advertise_client_urls.empty()) config.advertise_client_urls = config.listen_client_urls;
  Status status = cluster::validate_only(config);
  if (!status.ok()) return status;
  cluster::finish(config);
  const bool is_new = data_dir_type(config) != "member";
  if (line.proxy.on && is_new) return {};
  log_other_data(config);
  status = cluster::check_start(config);
  // This flag is text, which only check_start() parses.
  if (!status.ok()) line.spelling = spelling_of_retention(config);
  if (status.ok()) status = lifecycle::check_inputs(config, is_new);
  std::error_code absent;
  const bool founds = is_new && !std::filesystem::exists(config.effective_wal_dir(), absent) && !config.is_auto() &&
                      !cluster::wants_discovery(config);
  if (status.ok() && founds) status = cluster::initial_members(config).status();
  if (status.ok()) check_compaction_unit(config);
  return status;
}

}  // namespace

int check_main(int argc, char** argv) {
  base::log::use_brief_format();
  CommandLine line = read_command_line(std::vector<std::string>(argv + 1, argv + argc), environment_entries());
  if (line.outcome == Outcome::kHelp || line.outcome == Outcome::kVersion) leave_unless_run(line, usage_text());
  write_notes(line.notes);
  write_notes(warnings(line.config));
  if (line.outcome == Outcome::kRun) {
    line.spelling.clear();  // It is of a variable that was ignored.
    line.error = check_configuration(line).text();
  }
  base::log::flush();
  if (!line.error.empty()) {
    print(stderr, "Error: " + line.error + "\n" + line.hint + line.spelling);
    return 1;
  }
  print(stdout, std::format("The configuration of {} is valid.\n", line.config.name));
  return 0;
}

int server_main(int argc, char** argv, const std::string& modes_help, const std::string& command_hint) {
#ifdef ETCD_FAILPOINTS
  base::failpoint::serve_if_asked();
#endif
  check_architecture();
  std::set_new_handler(out_of_memory);
  std::signal(SIGXFSZ, SIG_IGN);  // A file at its limit is a failed write with a message, not a silent end.
  const std::vector<std::string> arguments(argv + 1, argv + argc);

  CommandLine line = read_command_line(arguments, environment_entries());
  if (!command_hint.empty()) line.hint = command_hint;
  // A pipe without a reader only fails the write, except for output such as --help.
  if (line.outcome == Outcome::kRun) std::signal(SIGPIPE, SIG_IGN);
  if (line.chooses_log ? line.config.log.format == "brief" : prints_for_reading(STDERR_FILENO)) base::log::use_brief_format();
  write_notes(line.notes);
  leave_unless_run(line, usage_text() + modes_help);
  cluster::Config& config = line.config;
  std::string error = line.error;
  if (line.outcome == Outcome::kRun) {
    if (line.proxy.on && config.advertise_client_urls.empty()) config.advertise_client_urls = config.listen_client_urls;
    // Before validate(), which creates the log files.
    base::adopt_owner_of((config.data_dir.empty() ? config.name + ".etcd" : config.data_dir) + "/member");
    const Status valid = cluster::validate(config);
    error = valid.text();
    // A file that does not fit together is complained about on stderr, wherever it wants its logs to go.
    if (!valid.ok() && !line.config_file.empty()) (void)base::log::configure({});
  }
  if (!line.config_file.empty() && error.empty()) {
    base::log::info(
        "loaded server configuration, other configuration command line flags and environment variables will be "
        "ignored if provided",
        {{"path", line.config_file}});
  }
  if (error.empty() || line.config_file.empty()) write_notes(warnings(config));
  base::log::info("Running: ", {{"args", shown_arguments(argc, argv)}});
  if (!error.empty()) refuse(error, line.hint);

  cluster::finish(config);
  const std::string type = data_dir_type(config);
  base::log::info(type == "member" ? "server has already been initialized" : "Initialize and start etcd server",
                  {{"data-dir", config.data_dir}, {"dir-type", type}});
  base::log::notice(std::format("starting {}: etcd {}, C++ release {}, {} data directory {}", config.name, cluster::kVersion,
                                cluster::kRelease, type == "member" ? "existing" : "new", config.data_dir));
  log_other_data(config);
  // One that fell back to a proxy stays one.
  std::error_code absent;
  const bool fell_back = config.discovery.fallback == "proxy" && std::filesystem::exists(config.data_dir + "/proxy", absent);
  if ((line.proxy.on || fell_back) && type != "member") return run_proxy(config, line.proxy);
  if (const Status ready = cluster::check_start(config); !ready.ok()) {
    base::log::exit_fatal("failed to start etcd", {{"error", ready}});
  }
  check_compaction_unit(config);
  disable_huge_pages_if_limited(config);
  if (config.memory_mlock) lock_memory();
  if (!config.set_explicitly.contains("net-threads")) config.net_threads = default_net_threads(base::usable_cpus());
  cli::run(config, line.ready_file);
  // It falls back to a proxy. The folders made for a member are empty: a proxy has none.
  for (const char* folder : {"/member/snap", "/member"}) std::filesystem::remove(config.data_dir + folder, absent);
  return run_proxy(config, line.proxy);
}

}  // namespace cli
