// `etcdutl backup drill`: restores a backup into a temporary member, runs a command against it, and deletes it.
//
// The copy has authentication off, so it listens only at Unix sockets in a folder that other users cannot enter. It is the only
// member of a new cluster and has no backup URL, so it knows no address of the real cluster and writes nothing to the backup.
#include <unistd.h>

#include <cstdlib>
#include <filesystem>
#include <optional>
#include <ostream>

#include "base/log.h"
#include "base/text/plural.h"
#include "cli/child_process.h"
#include "cli/scratch_folder.h"
#include "lifecycle/server.h"
#include "modes/utl/commands.h"
#include "modes/utl/restore.h"
#include "net/interruption.h"
#include "net/spawn.h"

namespace cli::utl {
namespace {

constexpr const char* kDrillDetails =
    R"(Restores the backup into a temporary member, runs the command, and deletes the member. The command gets the member's
address in ETCDCTL_ENDPOINTS, and no other ETCDCTL_ variable. The copy has authentication off, and only you can reach it. It
has no contact with the real cluster, and only reads the backup. It needs the space of one store in TMPDIR.)";

constexpr auto kDrillPollInterval = std::chrono::milliseconds(100);

// They would lead etcdctl to the real cluster, or make it use TLS.
void drop_client_variables() {
  std::vector<std::string> names;
  for (char** entry = environ; *entry != nullptr; ++entry) {
    const std::string_view text(*entry);
    if (text.starts_with("ETCDCTL_")) names.emplace_back(text.substr(0, text.find('=')));
  }
  for (const std::string& name : names) (void)::unsetenv(name.c_str());
}

asio::awaitable<void> run_drill_child(asio::io_context& loop, std::vector<std::string> words, std::string endpoint,
                                      std::string& failure) {
  std::vector<std::pair<std::string, std::string>> variables{{"ETCDCTL_ENDPOINTS", std::move(endpoint)}};
  failure = co_await run_child(loop, std::move(words), std::move(variables));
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
  asio::io_context loop{1};
  std::string failure;
  net::spawn(loop.get_executor(), "run the drill's command", run_drill_child(loop, words, endpoint, failure));
  loop.run();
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
  const net::Interruption interruption([] {});  // The restore and the command get the signal too.
  base::Status status = base::log::configure(quiet);
  if (status.ok()) status = scratch.make("etcd-drill");
  if (!status.ok()) return fail(kExitError, std::string(status.text()));
  std::error_code error;
  const std::string folder = std::filesystem::absolute(scratch.path(), error);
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
