#include <algorithm>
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

template <class Response>
Status call_auth(Connection& connection, const std::string& method, const google::protobuf::MessageLite& request,
                 Response&& response, Retry retry = Retry::kWrite) {
  return connection.client->call("/etcdserverpb.Auth/" + method, request, retry, connection.end, response);
}

Status grant_root_role(Connection& connection, bool exists) {
  using namespace etcdserverpb;
  AuthRoleAddRequest add;
  add.set_name("root");
  const Status added = exists ? Status() : call_auth(connection, "RoleAdd", add, AuthRoleAddResponse());
  if (!added.ok() && !wire::etcd_errors::kRoleExists.matches(added)) return added;
  AuthUserGrantRoleRequest grant;
  grant.set_user("root");
  grant.set_role("root");
  return call_auth(connection, "UserGrantRole", grant, AuthUserGrantRoleResponse());
}

// Creates the user root with its role, or replaces it. Does nothing if authentication is on: the client has then logged in with
// the password. It looks at what exists first, because every member would log a refused request.
Status create_root(const std::string& password, Connection& connection) {
  using namespace etcdserverpb;
  AuthStatusResponse state;
  Status status = call_auth(connection, "AuthStatus", AuthStatusRequest(), state, Retry::kRead);
  if (!status.ok() || state.enabled()) return status;
  AuthUserListResponse users;
  AuthRoleListResponse roles;
  status = call_auth(connection, "UserList", AuthUserListRequest(), users, Retry::kRead);
  if (status.ok()) status = call_auth(connection, "RoleList", AuthRoleListRequest(), roles, Retry::kRead);
  // The change shows that the password is acceptable. Alone, it would leave a user with --no-password unable to log in.
  if (status.ok() && std::ranges::count(users.users(), "root") > 0) {
    AuthUserChangePasswordRequest change;
    change.set_name("root");
    change.set_password(password);
    status = call_auth(connection, "UserChangePassword", change, AuthUserChangePasswordResponse());
    AuthUserDeleteRequest remove;
    remove.set_name("root");
    if (status.ok()) status = call_auth(connection, "UserDelete", remove, AuthUserDeleteResponse());
  }
  AuthUserAddRequest add;
  add.set_name("root");
  add.set_password(password);
  add.mutable_options()->set_no_password(false);
  if (status.ok()) status = call_auth(connection, "UserAdd", add, AuthUserAddResponse());
  return status.ok() ? grant_root_role(connection, std::ranges::count(roles.roles(), "root") > 0) : status;
}

// Grants the root role if that is all that is missing. It looks first, because the client would log a refused AuthEnable.
Status complete_root(Connection& connection) {
  using namespace etcdserverpb;
  AuthUserListResponse users;
  Status status = call_auth(connection, "UserList", AuthUserListRequest(), users, Retry::kRead);
  if (!status.ok() || std::ranges::count(users.users(), "root") == 0) return status;
  AuthUserGetRequest get;
  get.set_name("root");
  AuthUserGetResponse root;
  status = call_auth(connection, "UserGet", get, root, Retry::kRead);
  if (!status.ok() || std::ranges::count(root.roles(), "root") > 0) return status;
  AuthRoleListResponse roles;
  status = call_auth(connection, "RoleList", AuthRoleListRequest(), roles, Retry::kRead);
  return status.ok() ? grant_root_role(connection, std::ranges::count(roles.roles(), "root") > 0) : status;
}

Exit run_enable(const Invocation& invocation, const EnableOptions& options) {
  if (!invocation.arguments.empty()) return fail(kExitBadArguments, "auth enable command does not accept any arguments");
  Setup setup;
  Connection connection;
  Exit exit = open_session(invocation, setup, connection);
  if (exit.code != kExitOk) return exit;
  if (options.create_root) {
    if (setup.config.user != "root" || setup.config.password.empty()) {
      return fail(kExitBadArguments, "--create-root needs --user root and a password");
    }
    if (const Status created = create_root(setup.config.password, connection); !created.ok()) return failed(created);
  }
  Status status = complete_root(connection);
  if (status.ok()) {
    status = call_auth(connection, "AuthEnable", etcdserverpb::AuthEnableRequest(), etcdserverpb::AuthEnableResponse());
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
