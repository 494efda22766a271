#include <ostream>

#include "modes/ctl/commands/commands.h"
#include "modes/ctl/session.h"
#include "wire/etcd_errors.h"

namespace ctl {
namespace {

using base::Status;
using cli::fail;
using cli::kExitBadArguments;
using cli::kExitOk;
using client::Retry;

struct EnableOptions {
  bool create_root = false;
};

// Creates the user root, or replaces it. Does nothing if authentication is on: the client has then logged in with the password.
Status create_root(const std::string& password, Connection& connection, bool* is_created) {
  etcdserverpb::AuthStatusResponse state;
  Status status = connection.client->call("/etcdserverpb.Auth/AuthStatus", etcdserverpb::AuthStatusRequest(), Retry::kRead,
                                          connection.end, state);
  if (!status.ok() || state.enabled()) return status;
  *is_created = true;
  etcdserverpb::AuthUserAddRequest add;
  add.set_name("root");
  add.set_password(password);
  add.mutable_options()->set_no_password(false);
  etcdserverpb::AuthUserAddResponse added;
  status = connection.client->call("/etcdserverpb.Auth/UserAdd", add, Retry::kWrite, connection.end, added);
  if (!wire::etcd_errors::kUserExists.matches(status)) return status;
  // A password change would leave a user that was added with --no-password unable to log in.
  etcdserverpb::AuthUserDeleteRequest remove;
  remove.set_name("root");
  etcdserverpb::AuthUserDeleteResponse removed;
  status = connection.client->call("/etcdserverpb.Auth/UserDelete", remove, Retry::kWrite, connection.end, removed);
  return status.ok() ? connection.client->call("/etcdserverpb.Auth/UserAdd", add, Retry::kWrite, connection.end, added)
                     : status;
}

// Creates and grants the root role if that is all that is missing.
Exit run_enable(const Invocation& invocation, const EnableOptions& options) {
  if (!invocation.arguments.empty()) return fail(kExitBadArguments, "auth enable command does not accept any arguments");
  Setup setup;
  Connection connection;
  Exit exit = open_session(invocation, setup, connection);
  if (exit.code != kExitOk) return exit;
  bool is_created = false;
  if (options.create_root) {
    if (setup.config.user != "root" || setup.config.password.empty()) {
      return fail(kExitBadArguments, "--create-root needs --user root and a password");
    }
    const Status created = create_root(setup.config.password, connection, &is_created);
    if (!created.ok()) return failed(created);
  }
  const auto call = [&](const char* method, const google::protobuf::MessageLite& request,
                        google::protobuf::MessageLite&& response) {
    return connection.client->call(std::string("/etcdserverpb.Auth/") + method, request, Retry::kWrite, connection.end,
                                   response);
  };
  using namespace etcdserverpb;
  // A new user lacks the role, and every member would log the refusal.
  Status status = is_created ? Status() : call("AuthEnable", AuthEnableRequest(), AuthEnableResponse());
  if (is_created || wire::etcd_errors::kRootRoleMissing.matches(status)) {
    AuthRoleAddRequest add;
    add.set_name("root");
    status = call("RoleAdd", add, AuthRoleAddResponse());
    if (wire::etcd_errors::kRoleExists.matches(status)) status = Status();
    AuthUserGrantRoleRequest grant;
    grant.set_user("root");
    grant.set_role("root");
    if (status.ok()) status = call("UserGrantRole", grant, AuthUserGrantRoleResponse());
    if (status.ok()) status = call("AuthEnable", AuthEnableRequest(), AuthEnableResponse());
  }
  if (!status.ok()) return failed(status);
  invocation.terminal.out << "Authentication Enabled\n";
  return Exit();
}

Exit run_disable(const Invocation& invocation) {
  if (!invocation.arguments.empty()) return fail(kExitBadArguments, "auth disable command does not accept any arguments");
  Setup setup;
  etcdserverpb::AuthDisableResponse response;
  const Exit exit =
      send(invocation, "/etcdserverpb.Auth/AuthDisable", etcdserverpb::AuthDisableRequest(), Retry::kWrite, setup, response);
  if (exit.code == kExitOk) invocation.terminal.out << "Authentication Disabled\n";
  return exit;
}

Exit run_auth_status(const Invocation& invocation) {
  if (!invocation.arguments.empty()) return fail(kExitBadArguments, "auth status command does not accept any arguments");
  Setup setup;
  etcdserverpb::AuthStatusResponse response;
  const Exit exit =
      send(invocation, "/etcdserverpb.Auth/AuthStatus", etcdserverpb::AuthStatusRequest(), Retry::kRead, setup, response);
  return exit.code == kExitOk ? setup.printer->auth_status(response) : exit;
}

std::unique_ptr<Command> make_auth_enable_command() {
  auto command = std::make_unique<Command>("enable", "Enables authentication");
  EnableOptions& options = command->run_with(run_enable);
  command->flags().add("create-root", &options.create_root,
                       "first create or replace the user root with the password of --user root; safe to repeat");
  return command;
}

}  // namespace

std::unique_ptr<Command> make_auth_command() {
  auto command = std::make_unique<Command>("auth <enable or disable>",
                                           "Enables or disables authentication. `etcdctl auth --help` lists the subcommands");
  command->details = "Enables or disables authentication";
  command->add(make_plain_command("disable", "Disables authentication", run_disable));
  command->add(make_auth_enable_command());
  command->add(make_plain_command("status", "Shows whether authentication is enabled", run_auth_status));
  return command;
}

}  // namespace ctl
