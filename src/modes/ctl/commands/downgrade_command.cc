#include "modes/ctl/commands/commands.h"
#include "modes/ctl/session.h"

namespace ctl {
namespace {

using cli::fail;
using cli::kExitBadArguments;
using cli::kExitOk;
using etcdserverpb::DowngradeRequest;

Exit run_downgrade(const Invocation& invocation, DowngradeRequest::DowngradeAction action, std::string_view name) {
  DowngradeRequest request;
  request.set_action(action);
  if (action != DowngradeRequest::CANCEL) {
    if (invocation.arguments.empty()) return fail(kExitBadArguments, "TARGET_VERSION not provided");
    if (invocation.arguments.size() > 1) return fail(kExitBadArguments, "too many arguments");
    if (invocation.arguments[0].empty()) return fail(kExitBadArguments, "target version not provided");
    request.set_version(invocation.arguments[0]);
  }
  Setup setup;
  etcdserverpb::DowngradeResponse response;
  const Exit exit = send(invocation, "/etcdserverpb.Maintenance/Downgrade", request, client::Retry::kWrite, setup, response);
  return exit.code == kExitOk ? setup.printer->downgrade(name, response) : exit;
}

}  // namespace

std::unique_ptr<Command> make_downgrade_command() {
  auto command = std::make_unique<Command>(
      "downgrade <TARGET_VERSION>",
      "Downgrades the cluster by one minor version. `etcdctl downgrade --help` lists the subcommands");
  command->details = "Downgrades the cluster by one minor version";
  const auto add = [&command](const char* usage, const char* summary, DowngradeRequest::DowngradeAction action,
                              const char* name) {
    auto subcommand = std::make_unique<Command>(usage, summary);
    subcommand->run = [action, name](const Invocation& invocation) { return run_downgrade(invocation, action, name); };
    command->add(std::move(subcommand));
  };
  add("validate <TARGET_VERSION>", "Checks whether the cluster can be downgraded to this version", DowngradeRequest::VALIDATE,
      "validate");
  add("enable <TARGET_VERSION>", "Starts a downgrade, so that members can be replaced one by one", DowngradeRequest::ENABLE,
      "enable");
  add("cancel", "Cancels the downgrade in progress", DowngradeRequest::CANCEL, "cancel");
  return command;
}

}  // namespace ctl
