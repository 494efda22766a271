#include <unistd.h>

#include "modes/ctl/commands/commands.h"
#include "modes/ctl/requests.h"
#include "modes/ctl/session.h"

namespace ctl {
namespace {

using cli::kExitOk;

constexpr const char* kPutDetails = R"(Writes a key.

A value that begins with '-' would be read as a flag; put '--' before it:

$ put <key> -- <value>
$ put -- <key> <value>

Without <value> and --ignore-value the value is read from standard input, to its end:

$ put <key> < file
)";

Exit run_put(const Invocation& invocation, const PutOptions& options) {
  // etcdctl drops further words, and scripts may rely on that.
  if (invocation.arguments.size() > 2 && is_for_reading(invocation.command, STDOUT_FILENO)) {
    return cli::fail(cli::kExitBadArguments, "put takes one key and one value; quote a value that has spaces");
  }
  etcdserverpb::PutRequest request;
  Exit exit = make_put_request(options, invocation.arguments, invocation.terminal, request);
  if (exit.code != kExitOk) return exit;
  Setup setup;
  etcdserverpb::PutResponse response;
  exit = send(invocation, "/etcdserverpb.KV/Put", request, client::Retry::kWrite, setup, response);
  return exit.code == kExitOk ? setup.printer->put(response) : exit;
}

}  // namespace

std::unique_ptr<Command> make_put_command() {
  auto command =
      std::make_unique<Command>("put [options] <key> <value> (<value> can also be given from stdin)", "Writes a key");
  PutOptions& options = command->run_with(run_put);
  add_put_flags(command->flags(), options);
  command->details = kPutDetails;
  return command;
}

}  // namespace ctl
