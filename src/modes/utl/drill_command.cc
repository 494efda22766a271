// `etcdutl backup drill`: restores a backup into a temporary member, runs a command against it, and deletes it.
//
// The copy has authentication off, so it listens only at Unix sockets in a folder that other users cannot enter. It is the only
// member of a new cluster and has no backup URL, so it knows no address of the real cluster and writes nothing to the backup.
#include <sys/un.h>
#include <unistd.h>

#include <cstdlib>
#include <filesystem>
#include <optional>
#include <ostream>

#include "base/log.h"
#include "base/text/plural.h"
#include "cli/guarded_child.h"
#include "cli/scratch_folder.h"
#include "lifecycle/embedding/server.h"
#include "modes/utl/commands.h"
#include "modes/utl/restore.h"
#include "net/interruption.h"

namespace cli::utl {
namespace {

constexpr const char* kDrillDetails =
    R"(Restores the backup into a temporary member, runs the command, and deletes the member. The command gets the member's
address in ETCDCTL_ENDPOINTS, and no other ETCDCTL_ variable. The copy has authentication off, and only you can reach it. It
has no contact with the real cluster, and only reads the backup. It needs the space of one store in TMPDIR.)";

constexpr auto kDrillPollInterval = std::chrono::milliseconds(100);
constexpr auto kDrillKillDelay = std::chrono::seconds(5);

// They would lead etcdctl to the real cluster, or make it use TLS.
void drop_client_variables() {
  std::vector<std::string> names;
  for (char** entry = environ; *entry != nullptr; ++entry) {
    const std::string_view text(*entry);
    if (text.starts_with("ETCDCTL_")) names.emplace_back(text.substr(0, text.find('=')));
  }
  for (const std::string& name : names) (void)::unsetenv(name.c_str());
}

// The member would find this out only after the restore, and not name TMPDIR.
Exit check_socket_path(const std::string& path) {
  const bool is_too_long = path.size() >= sizeof(sockaddr_un::sun_path);
  if (!is_too_long && path.find_first_of(",%#?") == std::string::npos) return {};
  return fail(kExitError, "set TMPDIR to another folder: the path of the copy's socket, " + path +
                              (is_too_long ? ", is too long" : ", must contain none of , % # ?"));
}

// Returns why the command failed, if it did. An interruption ends it and its subprocesses.
std::string run_drill_child(Program program, const net::Interruption& interruption) {
  asio::io_context loop{1};
  GuardedChild child(loop, std::move(program), {base::Instant::max(), base::Instant::max()});
  while (!child.end() && !interruption.interrupted()) loop.run_one_for(kDrillPollInterval);
  const base::Instant now = base::RealClock().now();
  if (!child.end()) child.set_deadlines({now, now + kDrillKillDelay});
  while (!child.end()) loop.run_one();
  return child.end()->failure;
}

Exit serve_copy(const Invocation& invocation, const RestoreFlags& flags, const std::string& endpoint,
                const net::Interruption& interruption) {
  etcd::Server server({"--name=" + flags.name, "--data-dir=" + flags.data_dir, "--listen-client-urls=" + endpoint,
                       "--advertise-client-urls=" + endpoint, "--listen-peer-urls=" + flags.peer_urls,
                       "--initial-advertise-peer-urls=" + flags.peer_urls, "--initial-cluster=" + flags.initial_cluster,
                       "--quota-backend-bytes=-1"});
  while (!server.wait_until_ready(kDrillPollInterval)) {
    if (interruption.interrupted()) return fail(kExitInterrupted, "interrupted");
    if (server.has_ended()) return fail(kExitError, "the restored member does not start: " + server.error());
  }
  invocation.terminal.err << "A copy serves revision " << flags.drill->revision << " with "
                          << base::pluralize(static_cast<int64_t>(flags.drill->keys), "key") << "\n"
                          << std::flush;
  const std::vector<std::string> words(invocation.arguments.begin() + 1, invocation.arguments.end());
  if (words.empty()) return {};
  base::Result<Program> program = find_program(words, {{"ETCDCTL_ENDPOINTS", endpoint}});
  if (!program.ok()) return fail(kExitError, std::string(program.status().text()));
  const std::string failure = run_drill_child(std::move(*program), interruption);
  if (interruption.interrupted()) return fail(kExitInterrupted, "interrupted");
  return failure.empty() ? Exit() : fail(kExitError, words[0] + ": " + failure);
}

Exit run_drill(const Invocation& invocation, const RestoreFlags& given) {
  if (invocation.arguments.empty() || invocation.arguments[0].empty()) {
    return fail(kExitBadArguments, "backup drill takes a URL, and optionally a command after --");
  }
  drop_client_variables();
  base::log::Options quiet;
  quiet.console = true;
  quiet.level = base::log::Level::kError;
  ScratchFolder scratch;
  const net::Interruption interruption([] {});  // The restore gets the signal too.
  base::Status status = base::log::configure(quiet);
  if (status.ok()) status = scratch.make("etcd-drill");
  if (!status.ok()) return fail(kExitError, std::string(status.text()));
  std::error_code error;
  const std::string folder = std::filesystem::absolute(scratch.path(), error);
  if (Exit usable = check_socket_path(folder + "/client"); usable.code != kExitOk) return usable;
  datadir::StoreSummary summary;
  RestoreFlags flags = given;
  flags.from = invocation.arguments[0];
  flags.name = "drill";
  flags.data_dir = folder + "/data";
  flags.peer_urls = "unix://" + folder + "/peer";
  flags.initial_cluster = flags.name + "=" + flags.peer_urls;
  flags.is_bump_given = true;  // so that the copy keeps its revisions and its history
  flags.drill = &summary;
  const Exit restored = restore(flags, invocation.terminal);
  return restored.code == kExitOk ? serve_copy(invocation, flags, "unix://" + folder + "/client", interruption) : restored;
}

}  // namespace

std::unique_ptr<Command> make_drill_command() {
  auto command = std::make_unique<Command>("drill <url> [-- command]", "Runs a command against a temporary copy of the backup");
  RestoreFlags& values = command->run_with(run_drill);
  FlagSet& flags = command->flags();
  flags.add("at", &values.moment.at, "as of this time, like 2026-12-18T03:00:00Z or -10m (default: the newest state)");
  flags.add("revision", &values.moment.revision, "as of this revision");
  flags.add("timeline", &values.moment.timeline, "which timeline, as 'etcdutl backup list' names it");
  flags.add("cluster-id", &values.cluster_id, "which cluster's backup, if the URL has several");
  flags.add("backup-key-file", &values.key_file, "file with the keys that the backup is encrypted with");
  command->details = kDrillDetails;
  command->examples = "  etcdutl backup drill file:///backups/etcd -- etcdctl get /app/ --prefix";
  return command;
}

}  // namespace cli::utl
