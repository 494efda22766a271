#include <ostream>

#include "modes/ctl/commands/commands.h"
#include "modes/ctl/session.h"

namespace ctl {
namespace {

using cli::fail;
using cli::kExitBadArguments;
using cli::kExitOk;
using cli::parse_int;

struct CompactionOptions {
  bool physical = false;
};

Exit run_compaction(const Invocation& invocation, const CompactionOptions& options) {
  if (invocation.arguments.size() != 1) return fail(kExitBadArguments, "compaction command needs 1 argument");
  const base::Result<int64_t> revision = parse_int(invocation.arguments[0], 10);
  if (!revision.ok()) return failed(revision.status());
  Setup setup;
  Connection connection;
  Exit exit = open_session(invocation, setup, connection);
  if (exit.code != kExitOk) return exit;
  etcdserverpb::CompactionRequest request;
  request.set_revision(*revision);
  request.set_physical(options.physical);
  etcdserverpb::CompactionResponse response;
  const base::Status status =
      connection.client->call("/etcdserverpb.KV/Compact", request, client::Retry::kWrite, connection.deadline(setup), response);
  if (!status.ok()) return failed(status);
  invocation.terminal.out << "compacted revision " << *revision << "\n";
  return Exit();
}

}  // namespace

std::unique_ptr<Command> make_compaction_command() {
  auto command = std::make_unique<Command>("compaction [options] <revision>", "Compacts the history before a revision");
  CompactionOptions& options = command->run_with(run_compaction);
  command->flags().add("physical", &options.physical, "wait until the old revisions are removed from disk");
  return command;
}

}  // namespace ctl
