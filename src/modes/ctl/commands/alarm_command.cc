#include "modes/ctl/commands/commands.h"
#include "modes/ctl/session.h"

namespace ctl {
namespace {

using cli::fail;
using cli::kExitBadArguments;
using cli::kExitOk;
using etcdserverpb::AlarmRequest;
using etcdserverpb::AlarmResponse;

constexpr std::string_view kAlarm = "/etcdserverpb.Maintenance/Alarm";

base::Status list_alarms(client::Client& client, client::Client::Deadline deadline, AlarmResponse& response) {
  AlarmRequest request;
  request.set_action(AlarmRequest::GET);
  return client.call(kAlarm, request, client::Retry::kRead, deadline, response);
}

// Each alarm on its own, as the Go client does; the answer has no header.
base::Status disarm_all(client::Client& client, client::Client::Deadline deadline, AlarmResponse& all) {
  AlarmResponse active;
  base::Status status = list_alarms(client, deadline, active);
  for (const etcdserverpb::AlarmMember& alarm : active.alarms()) {
    AlarmRequest request;
    request.set_action(AlarmRequest::DEACTIVATE);
    request.set_memberid(alarm.memberid());
    request.set_alarm(alarm.alarm());
    AlarmResponse response;
    if (status.ok()) status = client.call(kAlarm, request, client::Retry::kRead, deadline, response);
    all.mutable_alarms()->MergeFrom(response.alarms());
  }
  return status;
}

Exit run_alarm(const Invocation& invocation, bool disarm) {
  if (!invocation.arguments.empty()) {
    return fail(kExitBadArguments, std::string("alarm ") + (disarm ? "disarm" : "list") + " command accepts no arguments");
  }
  Setup setup;
  Connection connection;
  Exit exit = open_session(invocation, setup, connection);
  if (exit.code != kExitOk) return exit;
  AlarmResponse response;
  const base::Status status = disarm ? disarm_all(*connection.client, connection.end, response)
                                     : list_alarms(*connection.client, connection.end, response);
  return status.ok() ? setup.printer->alarm(response) : failed(status);
}

}  // namespace

std::unique_ptr<Command> make_alarm_command() {
  auto command =
      std::make_unique<Command>("alarm <subcommand>", "Manages alarms. `etcdctl alarm --help` lists the subcommands");
  command->details = "Manages alarms";
  command->add(make_plain_command("disarm", "Clears every active alarm",
                                  [](const Invocation& invocation) { return run_alarm(invocation, true); }));
  command->add(make_plain_command("list", "Lists the active alarms",
                                  [](const Invocation& invocation) { return run_alarm(invocation, false); }));
  return command;
}

}  // namespace ctl
