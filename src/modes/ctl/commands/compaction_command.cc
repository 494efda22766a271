#include <ostream>

#include "modes/ctl/commands/commands.h"
#include "modes/ctl/session.h"
#include "wire/etcd_errors.h"

namespace ctl {
namespace {

using cli::fail;
using cli::kExitBadArguments;
using cli::kExitOk;
using cli::parse_int;

struct CompactionOptions {
  bool physical = false;
};

// A status would not do: that of a follower may lack the delete that was just acknowledged.
base::Result<int64_t> current_revision(const Setup& setup, Connection& connection) {
  etcdserverpb::RangeRequest request;
  request.set_key(std::string(1, '\0'));
  request.set_count_only(true);
  etcdserverpb::RangeResponse response;
  const base::Status status =
      connection.client->call("/etcdserverpb.KV/Range", request, client::Retry::kRead, connection.deadline(setup), response);
  if (!status.ok()) return status;
  return response.header().revision();
}

Exit run_compaction(const Invocation& invocation, const CompactionOptions& options) {
  if (invocation.arguments.size() != 1) return fail(kExitBadArguments, "compaction command needs 1 argument");
  const bool is_now = invocation.arguments[0] == "now";
  base::Result<int64_t> revision = is_now ? int64_t{0} : parse_int(invocation.arguments[0], 10);
  if (!revision.ok()) return failed(revision.status());
  Setup setup;
  Connection connection;
  Exit exit = prepare(invocation, setup);
  if (is_now && !global_flags(invocation.command).debug) setup.config.quiet = true;  // A repetition is no failure.
  if (exit.code == kExitOk) exit = connect(setup.config, connection);
  if (exit.code != kExitOk) return exit;
  if (is_now) revision = current_revision(setup, connection);
  if (!revision.ok()) return failed(revision.status());
  etcdserverpb::CompactionRequest request;
  request.set_revision(*revision);
  request.set_physical(options.physical);
  etcdserverpb::CompactionResponse response;
  const base::Status status =
      connection.client->call("/etcdserverpb.KV/Compact", request, client::Retry::kWrite, connection.deadline(setup), response);
  if (!status.ok() && !(is_now && wire::etcd_errors::kCompacted.matches(status))) return failed(status);
  invocation.terminal.out << "compacted revision " << *revision << "\n";
  return Exit();
}

}  // namespace

std::unique_ptr<Command> make_compaction_command() {
  auto command = std::make_unique<Command>("compaction [options] <revision>", "Compacts the history before a revision");
  CompactionOptions& options = command->run_with(run_compaction);
  command->details = "Compacts the history before a revision. `now` stands for the current revision, and keeps no history.";
  command->flags().add("physical", &options.physical, "wait until the old revisions are removed from disk");
  return command;
}

}  // namespace ctl
