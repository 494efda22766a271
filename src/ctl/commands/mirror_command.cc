#include <ostream>
#include <set>

#include "base/text/split.h"
#include "base/text/trimmed.h"
#include "cli/password.h"
#include "ctl/commands/commands.h"
#include "ctl/commands/mirror.h"

namespace ctl {
namespace {

using base::Status;
using cli::fail;
using cli::kExitBadArguments;
using cli::kExitBadConnection;
using cli::kExitOk;

constexpr const char* kMirrorDetails =
    R"(Copies the keys of this cluster, or those below a prefix, to another cluster and then every change
of them, until it is interrupted. Clusters that are away for a while are waited for.

Every half minute it prints how many changes it has copied, and to standard error how many revisions the
destination is behind.)";

using OnDialed = std::function<void(const std::string& endpoint, const Status& outcome)>;

// Says once that a member is away, and again if it was there in between: nobody sees that a mirror only waits.
OnDialed tell_outages(const char* whose, std::ostream& err, OnDialed advise) {
  return [whose, &err, advise = std::move(advise), away = std::set<std::string>()](const std::string& endpoint,
                                                                                   const Status& outcome) mutable {
    advise(endpoint, outcome);
    if (outcome.ok())
      away.erase(endpoint);
    else if (away.insert(endpoint).second)
      err << whose << " " << endpoint << ": " << outcome.text() << "; still trying\n" << std::flush;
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
  client::ClientConfig config = setup.config;
  config.endpoints.clear();
  for (const std::string& endpoint : base::split(invocation.arguments[0], ','))
    config.endpoints.emplace_back(base::trimmed(endpoint));
  config.tls = options.tls;
  config.token.clear();
  config.quiet = true;  // the mirror expects some refusals, and reports the others itself
  config.on_dialed = tell_outages("destination", invocation.terminal.err, setup.config.on_dialed);
  setup.config.on_dialed = tell_outages("source", invocation.terminal.err, setup.config.on_dialed);
  set_user(options.user, options.password, "Destination ", invocation.terminal, config);
  auto opened = client::Client::open(connection.loop, connection.clock, config);
  if (!opened.ok()) return fail(kExitBadConnection, "destination: " + std::string(opened.status().text()));
  exit = connect(setup.config, connection);
  if (exit.code != kExitOk) return exit;
  Mirror mirror(connection.loop, *connection.client, **opened, options.mirror, invocation.terminal);
  const Status status = mirror.run();
  leave(invocation, status.ok() ? Exit() : failed(status));
}

}  // namespace

std::unique_ptr<Command> make_mirror_command() {
  auto command =
      std::make_unique<Command>("make-mirror [options] <destination>", "Makes a mirror at the destination etcd cluster");
  MirrorCommandOptions& options = command->run_with(run_mirror);
  options.tls.insecure_transport = true;
  FlagSet& flags = command->flags();
  flags.add("prefix", &options.mirror.prefix, "copy only the keys below this prefix");
  flags.add("rev", &options.mirror.revision, "copy no keys, only changes from this revision on");
  flags.add("max-txn-ops", &options.mirror.txn_ops_max, "writes in one transaction at the destination");
  flags.add("dest-prefix", &options.mirror.dest_prefix, "what takes the prefix's place at the destination");
  flags.add("no-dest-prefix", &options.mirror.no_dest_prefix, "the keys lose their prefix at the destination");
  flags.add("resume-file", &options.mirror.resume_file, "file that keeps the revision from which the next run goes on");
  flags.add("dest-cert", &options.tls.certificate, "file of the TLS certificate shown to the destination");
  flags.add("dest-key", &options.tls.key, "file of that certificate's key");
  flags.add("dest-cacert", &options.tls.trusted_ca, "file of the CA certificates that the destination is checked against");
  flags.add("dest-insecure-transport", &options.tls.insecure_transport,
            "no TLS to the destination unless its address or a certificate asks for it");
  flags.add("dest-user", &options.user, "name[:password] at the destination (asks for the password if it is missing)");
  flags.add("dest-password", &options.password, "password of --dest-user, whose name then stands alone");
  command->details = kMirrorDetails;
  return command;
}

}  // namespace ctl
