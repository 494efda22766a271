#include <absl/strings/str_join.h>

#include <ostream>
#include <set>

#include "base/text/split.h"
#include "base/text/trimmed.h"
#include "cli/password.h"
#include "modes/ctl/commands/commands.h"
#include "modes/ctl/commands/mirror.h"

namespace ctl {
namespace {

using base::Status;
using cli::fail;
using cli::kExitBadArguments;
using cli::kExitBadConnection;
using cli::kExitOk;

constexpr const char* kMirrorDetails =
    R"(Copies the keys of this cluster, or those below a prefix, to another cluster, and then every change
to them, until interrupted. It waits while a cluster is unavailable. It exits if one was restored to an older state,
or, without --resync, if the source has compacted changes that were not copied yet.

Every 30 seconds it prints the number of changes copied and, to standard error, how many revisions the
destination is behind.)";

using OnDialed = std::function<void(const std::string& endpoint, const Status& outcome)>;

// Reports each outage of an endpoint once, so that a waiting mirror is not silent.
OnDialed report_outages(const char* side, std::ostream& err, OnDialed next_handler) {
  return [side, &err, next_handler = std::move(next_handler), unreachable = std::set<std::string>()](
             const std::string& endpoint, const Status& outcome) mutable {
    next_handler(endpoint, outcome);
    if (outcome.ok())
      unreachable.erase(endpoint);
    else if (unreachable.insert(endpoint).second)
      err << side << " " << endpoint << ": " << outcome.text() << "; still trying\n" << std::flush;
  };
}

struct MirrorCommandOptions {
  MirrorOptions mirror;
  client::TlsFiles tls;
  std::string user, password;
};

Exit run_mirror(const Invocation& invocation, const MirrorCommandOptions& options) {
  if (invocation.arguments.size() != 1) return fail(kExitBadArguments, "make-mirror takes one destination argument");
  if (options.mirror.no_dest_prefix && !options.mirror.dest_prefix.empty()) {
    return fail(kExitBadArguments, "`--dest-prefix` and `--no-dest-prefix` cannot be set at the same time, choose one");
  }
  Setup setup;
  Connection connection;
  Exit exit = prepare(invocation, setup);
  if (exit.code != kExitOk) return exit;
  setup.config.on_waiting = nullptr;  // report_outages() also names a member whose cluster still serves.
  client::ClientConfig config = setup.config;
  config.endpoints.clear();
  for (const std::string& endpoint : base::split(invocation.arguments[0], ','))
    config.endpoints.emplace_back(base::trimmed(endpoint));
  config.tls = options.tls;
  config.token.clear();
  config.quiet = true;  // the mirror expects some refusals, and reports the others itself
  config.on_dialed = report_outages("destination", invocation.terminal.err, setup.config.on_dialed);
  setup.config.on_dialed = report_outages("source", invocation.terminal.err, setup.config.on_dialed);
  set_user(options.user, options.password, "Destination ", invocation.terminal, config);
  auto opened = client::Client::open(connection.loop, connection.clock, config);
  if (!opened.ok()) return fail(kExitBadConnection, opened.status().with_context("destination"));
  exit = connect(setup.config, connection);
  if (exit.code != kExitOk) return exit;
  Interrupts interrupts(connection.loop);
  Mirror mirror(connection.loop, *connection.client, **opened, options.mirror, interrupts, invocation.terminal);
  const Status status = mirror.run();
  if (status.ok()) leave(invocation, Exit());
  exit = failed(status);
  if (mirror.failed_cluster() == opened->get()) {
    exit.error.insert(0, "destination " + invocation.arguments[0] + ": ");
  } else if (mirror.failed_cluster() != nullptr) {
    exit.error.insert(0, "source " + absl::StrJoin(setup.config.endpoints, ",") + ": ");
  }
  leave(invocation, exit);
}

}  // namespace

std::unique_ptr<Command> make_mirror_command() {
  auto command =
      std::make_unique<Command>("make-mirror [options] <destination>", "Copies keys to another cluster and keeps them current");
  MirrorCommandOptions& options = command->run_with(run_mirror);
  options.tls.insecure_transport = true;
  FlagSet& flags = command->flags();
  flags.add("prefix", &options.mirror.prefix, "copy only the keys below this prefix");
  flags.add("rev", &options.mirror.revision, "skip the initial copy, and mirror changes from this revision on");
  flags.add("max-txn-ops", &options.mirror.txn_ops_max, "maximum number of writes per transaction at the destination");
  flags.add("dest-prefix", &options.mirror.dest_prefix, "prefix that replaces --prefix at the destination");
  flags.add("no-dest-prefix", &options.mirror.no_dest_prefix, "remove --prefix from the keys at the destination");
  flags.add("resume-file", &options.mirror.resume_file, "file that records progress, so that the next run resumes from there");
  flags.add("resync", &options.mirror.resync, "after a compaction of uncopied changes, overwrite the destination's keys");
  flags.add("dest-cert", &options.tls.certificate, "TLS client certificate file for the destination");
  flags.add("dest-key", &options.tls.key, "TLS client key file for the destination");
  flags.add("dest-cacert", &options.tls.trusted_ca, "CA bundle for verifying the destination's certificate");
  flags.add("dest-insecure-transport", &options.tls.insecure_transport,
            "use TLS for the destination only if its URL or a certificate flag requires it");
  flags.add("dest-user", &options.user, "name[:password] at the destination (asks for the password if it is missing)");
  flags.add("dest-password", &options.password, "password of --dest-user, which then holds only the name");
  command->details = kMirrorDetails;
  return command;
}

}  // namespace ctl
