#include <unistd.h>

#include <absl/strings/ascii.h>

#include <algorithm>
#include <cctype>
#include <ostream>

#include "base/flags.h"
#include "base/text/scheme.h"
#include "base/text/split.h"
#include "cli/text.h"
#include "member/errors.h"
#include "modes/ctl/commands/commands.h"
#include "modes/ctl/membership/member_argument.h"
#include "modes/ctl/membership/member_operations.h"
#include "modes/ctl/requests.h"
#include "modes/ctl/session.h"
#include "modes/ctl/status_summary.h"
#include "net/url.h"

namespace ctl {
namespace {

using cli::fail;
using cli::kExitBadArguments;
using cli::kExitOk;
using cli::parse_hex_id;

constexpr const char* kMemberListDetails =
    "Lists the members. With --write-out=simple each line has these comma-separated fields: ID, status, name, peer addresses, "
    "client\n"
    "addresses, whether it is a learner.\n";

struct ListOptions {
  std::string consistency = "l";
};

Exit run_member_list(const Invocation& invocation, const ListOptions& options) {
  bool serializable = false;
  // etcdctl quotes the default of another command's flag in this error.
  Exit exit = read_consistency(options.consistency, "l", serializable);
  if (exit.code != kExitOk) return exit;
  etcdserverpb::MemberListRequest request;
  request.set_linearizable(!serializable);
  Setup setup;
  etcdserverpb::MemberListResponse response;
  exit = send(invocation, "/etcdserverpb.Cluster/MemberList", request, client::Retry::kRead, setup, response);
  if (exit.code != kExitOk) return exit;
  if (!is_for_reading(invocation.command, STDOUT_FILENO)) return setup.printer->member_list(response);
  print_member_summary(response, invocation.terminal);
  return exit;
}

std::unique_ptr<Command> make_list_command() {
  auto command = std::make_unique<Command>("list", "Lists the members of the cluster");
  ListOptions& options = command->run_with(run_member_list);
  command->flags().add("consistency", &options.consistency, "l: linearizable, s: serializable");
  command->details = kMemberListDetails;
  return command;
}

// --- changes

struct ChangeOptions {
  std::string peer_urls;
  bool learner = false;
  bool promote = false;
  base::Duration wait_timeout = kNewMemberWaitDefault;
};

// The peer URLs may also follow the name or id, without the flag.
void take_urls_argument(std::vector<std::string>& arguments, ChangeOptions& options) {
  if (arguments.size() != 2 || !options.peer_urls.empty() || !base::has_scheme(arguments[1])) return;
  options.peer_urls = std::move(arguments.back());
  arguments.pop_back();
}

// Go's error for an argument of remove, update or promote that is not hexadecimal.
Exit bad_member_id(const std::string& text) {
  const base::Result<uint64_t> parsed = parse_hex_id(text);
  if (parsed.ok()) return Exit();
  return fail(kExitBadArguments, "bad member ID arg (" + std::string(parsed.status().text()) + "), expecting ID in Hex");
}

Exit check_one_member(const std::vector<std::string>& arguments) {
  return arguments.size() == 1 ? Exit() : fail(kExitBadArguments, "member ID is not provided");
}

// The client looks at the URLs before it sends them.
Exit read_peer_urls(const ChangeOptions& options, std::vector<std::string>& urls) {
  if (options.peer_urls.empty()) return fail(kExitBadArguments, "member peer urls not provided");
  urls = base::split(options.peer_urls, ',');
  return Exit();
}
Exit check_urls(const std::vector<std::string>& urls) {
  const base::Result<net::Urls> parsed = net::parse_urls(urls);
  return parsed.ok() ? Exit() : failed(parsed.status());
}

std::string argument_error(const std::vector<std::string>& arguments) {
  std::string text = "too many arguments";
  for (const std::string& argument : arguments) {
    std::string lower = argument.substr(0, 4);
    absl::AsciiStrToLower(&lower);
    if (lower == "http") text += ", did you mean --peer-urls=" + argument;
  }
  return text;
}

Exit run_member_add(const Invocation& invocation, ChangeOptions options) {
  std::vector<std::string> arguments = invocation.arguments;
  take_urls_argument(arguments, options);
  if (arguments.empty()) return fail(kExitBadArguments, "member name not provided");
  if (arguments.size() > 1) return fail(kExitBadArguments, argument_error(arguments));
  etcdserverpb::MemberAddRequest request;
  std::vector<std::string> urls;
  Exit exit = read_peer_urls(options, urls);
  if (exit.code == kExitOk) exit = check_urls(urls);
  if (exit.code != kExitOk) return exit;
  if (options.promote && !options.learner) return fail(kExitBadArguments, "--promote needs --learner");
  if (options.promote) return add_and_promote(invocation, arguments[0], options.peer_urls, options.wait_timeout);
  for (const std::string& url : urls) request.add_peerurls(url);
  request.set_islearner(options.learner);
  Setup setup;
  etcdserverpb::MemberAddResponse response;
  exit = send(invocation, "/etcdserverpb.Cluster/MemberAdd", request, client::Retry::kWrite, setup, response);
  if (exit.code != kExitOk) return exit;
  const std::string what = response.member().islearner() ? "added as learner to" : "added to";
  exit = setup.printer->member_change(
      {response.member().id(), what, response.header(), response.members(), &response.member(), response});
  if (setup.printer->format() == Format::kSimple) {
    print_environment(arguments[0], options.peer_urls, response, invocation.terminal.out);
  }
  return exit;
}

template <class Request, class Response>
Exit change_member(const Invocation& invocation, const char* method, const char* what, Request request) {
  Setup setup;
  Connection connection;
  if (Exit exit = open_session(invocation, setup, connection); exit.code != kExitOk) return exit;
  const auto change = [&](uint64_t id) {
    request.set_id(id);
    Response response;
    const base::Status status = connection.client->call(method, request, client::Retry::kWrite, connection.end, response);
    if (!status.ok()) return failed(status);
    return setup.printer->member_change({id, what, response.header(), response.members(), nullptr, response});
  };
  const std::string& text = invocation.arguments[0];
  return with_member_id(text, bad_member_id(text), member::errors::member_not_found(), setup, invocation.terminal, change);
}

Exit run_remove(const Invocation& invocation) {
  if (Exit exit = check_one_member(invocation.arguments); exit.code != kExitOk) return exit;
  return change_member<etcdserverpb::MemberRemoveRequest, etcdserverpb::MemberRemoveResponse>(
      invocation, "/etcdserverpb.Cluster/MemberRemove", "removed from", {});
}

Exit run_update(const Invocation& invocation, ChangeOptions options) {
  std::vector<std::string> arguments = invocation.arguments;
  take_urls_argument(arguments, options);
  std::vector<std::string> urls;
  Exit exit = check_one_member(arguments);
  if (exit.code == kExitOk) exit = read_peer_urls(options, urls);
  if (exit.code == kExitOk) exit = check_urls(urls);
  if (exit.code != kExitOk) return exit;
  etcdserverpb::MemberUpdateRequest request;
  for (const std::string& url : urls) request.add_peerurls(url);
  return change_member<etcdserverpb::MemberUpdateRequest, etcdserverpb::MemberUpdateResponse>(
      invocation, "/etcdserverpb.Cluster/MemberUpdate", "updated in", std::move(request));
}

Exit run_promote(const Invocation& invocation) {
  if (Exit exit = check_one_member(invocation.arguments); exit.code != kExitOk) return exit;
  return change_member<etcdserverpb::MemberPromoteRequest, etcdserverpb::MemberPromoteResponse>(
      invocation, "/etcdserverpb.Cluster/MemberPromote", "promoted in", {});
}

std::unique_ptr<Command> make_member_add_command() {
  auto command = std::make_unique<Command>("add <memberName> [options]", "Adds a member to the cluster");
  ChangeOptions& options = command->run_with(run_member_add);
  command->flags().add("peer-urls", &options.peer_urls, "comma-separated peer URLs of the new member");
  command->flags().add("learner", &options.learner, "add the member as a learner, which does not vote until it is promoted");
  command->flags().add("promote", &options.promote, "with --learner: wait until the member has caught up, then promote it");
  command->flags().add("wait-timeout", &options.wait_timeout, "how long --promote waits for the member to start and catch up");
  return command;
}

std::unique_ptr<Command> make_update_command() {
  auto command = std::make_unique<Command>("update <memberID> [options]", "Changes the peer URLs of a member (ID or name)");
  ChangeOptions& options = command->run_with(run_update);
  command->flags().add("peer-urls", &options.peer_urls, "comma-separated new peer URLs of the member");
  return command;
}

}  // namespace

std::unique_ptr<Command> make_member_command() {
  auto command = std::make_unique<Command>("member <subcommand>",
                                           "Manages cluster membership. `etcdctl member --help` lists the subcommands");
  command->details = "Manages cluster membership";
  command->add(make_member_add_command());
  command->add(make_can_stop_command());
  command->add(make_list_command());
  command->add(make_plain_command("promote <memberID>", "Promotes a learner (ID or name) to a voting member", run_promote));
  command->add(make_plain_command("remove <memberID>", "Removes a member (ID or name) from the cluster", run_remove));
  command->add(make_replace_command());
  command->add(make_retire_command());
  command->add(make_update_command());
  return command;
}

}  // namespace ctl
