#include <absl/strings/str_join.h>

#include "cli/text.h"
#include "member/errors.h"
#include "modes/ctl/commands/commands.h"
#include "modes/ctl/membership/member_argument.h"
#include "modes/ctl/session.h"

namespace ctl {
namespace {

using cli::fail;
using cli::kExitBadArguments;
using cli::kExitOk;
using cli::parse_hex_id;

// Asks each endpoint whether it leads; the first that does is told.
Exit move_leader_to(const Setup& setup, uint64_t target) {
  const client::Client::Deadline deadline = base::RealClock().now() + setup.command_timeout;
  for (const std::string& endpoint : setup.config.endpoints) {
    Connection connection;
    if (Exit exit = connect(config_for(setup, endpoint), connection); exit.code != kExitOk) return exit;
    etcdserverpb::StatusResponse status;
    base::Status called = connection.client->call("/etcdserverpb.Maintenance/Status", etcdserverpb::StatusRequest(),
                                                  client::Retry::kRead, deadline, status);
    if (!called.ok()) return failed(called);
    if (status.header().member_id() != status.leader()) continue;
    etcdserverpb::MoveLeaderRequest request;
    request.set_targetid(target);
    etcdserverpb::MoveLeaderResponse response;
    called =
        connection.client->call("/etcdserverpb.Maintenance/MoveLeader", request, client::Retry::kWrite, deadline, response);
    return called.ok() ? setup.printer->move_leader(status.leader(), target, response) : failed(called);
  }
  return fail(kExitBadArguments, "no leader endpoint given at [" + absl::StrJoin(setup.config.endpoints, " ") + "]");
}

Exit run_move_leader(const Invocation& invocation) {
  if (invocation.arguments.size() != 1) return fail(kExitBadArguments, "move-leader command needs 1 argument");
  const std::string& text = invocation.arguments[0];
  const Exit not_an_id = fail(kExitBadArguments, std::string(parse_hex_id(text).status().text()));
  Setup setup;
  if (Exit exit = prepare(invocation, setup); exit.code != kExitOk) return exit;
  return with_member_id(text, not_an_id, member::errors::bad_leader_transferee(), setup, invocation.terminal,
                        [&setup](uint64_t id) { return move_leader_to(setup, id); });
}

}  // namespace

std::unique_ptr<Command> make_move_leader_command() {
  auto command =
      std::make_unique<Command>("move-leader <transferee-member-id>", "Transfers leadership to another member (ID or name)");
  command->run = run_move_leader;
  return command;
}

}  // namespace ctl
