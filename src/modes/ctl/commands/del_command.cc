#include "modes/ctl/commands/commands.h"
#include "modes/ctl/requests.h"
#include "modes/ctl/session.h"

namespace ctl {
namespace {

using cli::kExitOk;

Exit run_del(const Invocation& invocation, const DelOptions& options) {
  etcdserverpb::DeleteRangeRequest request;
  Exit exit = make_delete_request(options, invocation.arguments, invocation.terminal, request);
  if (exit.code != kExitOk) return exit;
  Setup setup;
  etcdserverpb::DeleteRangeResponse response;
  exit = send(invocation, "/etcdserverpb.KV/DeleteRange", request, client::Retry::kWrite, setup, response);
  return exit.code == kExitOk ? setup.printer->delete_range(response) : exit;
}

}  // namespace

std::unique_ptr<Command> make_del_command() {
  auto command =
      std::make_unique<Command>("del [options] <key> [range_end]", "Deletes a key or the range of keys [key, range_end)");
  DelOptions& options = command->run_with(run_del);
  add_del_flags(command->flags(), options);
  return command;
}

}  // namespace ctl
