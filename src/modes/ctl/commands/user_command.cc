#include <istream>
#include <ostream>

#include "cli/password.h"
#include "modes/ctl/commands/auth_change.h"
#include "modes/ctl/commands/commands.h"
#include "modes/ctl/print/readable.h"

namespace ctl {
namespace {

using cli::ask_new_password;
using cli::fail;
using cli::kExitBadArguments;
using client::Retry;

// --- passwords --------------------------------------------------------------------------------------------------------------

struct PasswordOptions {
  bool interactive = true;
  std::string password;
  bool no_password = false;
};

Exit read_password(const Invocation& invocation, const PasswordOptions& options, const std::string& user,
                   std::string& password) {
  if (options.interactive) return ask_new_password(invocation.terminal, user, password);
  std::optional<std::string> line = cli::read_password_line(invocation.terminal.in);
  if (!line) return fail(kExitBadArguments, "no password on standard input");
  password = std::move(*line);
  return Exit();
}

Exit run_user_add(const Invocation& invocation, const PasswordOptions& options) {
  if (invocation.arguments.size() != 1) {
    return fail(kExitBadArguments, "user add command requires user name as its argument");
  }
  std::string user = invocation.arguments[0], password;
  if (options.no_password) {
    // The whole argument is the name, even if it contains a colon.
  } else if (!options.password.empty()) {
    password = options.password;
  } else if (const size_t colon = user.find(':'); colon != std::string::npos) {
    password = user.substr(colon + 1);
    user.resize(colon);
    if (user.empty()) return fail(kExitBadArguments, "empty user name is not allowed");
  } else if (Exit exit = read_password(invocation, options, user, password); exit.code != kExitOk) {
    return exit;
  }
  // Scripts create users for certificate logins with an empty password. It must not become a valid login.
  if (password.empty() && !options.no_password) {
    invocation.terminal.err << "Warning: the password is empty, so the user is created as with --no-password and can never log "
                               "in with a password\n";
  }
  etcdserverpb::AuthUserAddRequest request;
  request.set_name(user);
  request.set_password(password);
  request.mutable_options()->set_no_password(password.empty());
  return send_auth_change<etcdserverpb::AuthUserAddResponse>(invocation, "/etcdserverpb.Auth/UserAdd", request,
                                                             "User " + user + " created");
}

Exit run_change_password(const Invocation& invocation, const PasswordOptions& options) {
  if (invocation.arguments.size() != 1) {
    return fail(kExitBadArguments, "user passwd command requires user name as its argument");
  }
  std::string password;
  if (Exit exit = read_password(invocation, options, invocation.arguments[0], password); exit.code != kExitOk) return exit;
  if (password.empty()) return fail(kExitBadArguments, "empty password");
  etcdserverpb::AuthUserChangePasswordRequest request;
  request.set_name(invocation.arguments[0]);
  request.set_password(password);
  return send_auth_change<etcdserverpb::AuthUserChangePasswordResponse>(invocation, "/etcdserverpb.Auth/UserChangePassword",
                                                                        request, "Password updated");
}

// --- the other changes ------------------------------------------------------------------------------------------------------

Exit run_user_delete(const Invocation& invocation) {
  if (invocation.arguments.size() != 1) {
    return fail(kExitBadArguments, "user delete command requires user name as its argument");
  }
  const std::string& user = invocation.arguments[0];
  etcdserverpb::AuthUserDeleteRequest request;
  request.set_name(user);
  return send_auth_change<etcdserverpb::AuthUserDeleteResponse>(invocation, "/etcdserverpb.Auth/UserDelete", request,
                                                                "User " + user + " deleted");
}

Exit run_grant_role(const Invocation& invocation) {
  if (invocation.arguments.size() != 2) {
    return fail(kExitBadArguments, "user grant command requires user name and role name as its argument");
  }
  const std::string &user = invocation.arguments[0], &role = invocation.arguments[1];
  etcdserverpb::AuthUserGrantRoleRequest request;
  request.set_user(user);
  request.set_role(role);
  return send_auth_change<etcdserverpb::AuthUserGrantRoleResponse>(invocation, "/etcdserverpb.Auth/UserGrantRole", request,
                                                                   "Role " + role + " is granted to user " + user);
}

Exit run_revoke_role(const Invocation& invocation) {
  if (invocation.arguments.size() != 2) {
    return fail(kExitBadArguments, "user revoke-role requires user name and role name as its argument");
  }
  const std::string &user = invocation.arguments[0], &role = invocation.arguments[1];
  etcdserverpb::AuthUserRevokeRoleRequest request;
  request.set_name(user);
  request.set_role(role);
  return send_auth_change<etcdserverpb::AuthUserRevokeRoleResponse>(invocation, "/etcdserverpb.Auth/UserRevokeRole", request,
                                                                    "Role " + role + " is revoked from user " + user);
}

// --- queries ----------------------------------------------------------------------------------------------------------------

struct UserGetOptions {
  bool detail = false;
};

Exit run_user_get(const Invocation& invocation, const UserGetOptions& options) {
  if (invocation.arguments.size() != 1) {
    return fail(kExitBadArguments, "user get command requires user name as its argument");
  }
  const std::string& user = invocation.arguments[0];
  Setup setup;
  Connection connection;
  Exit exit = open_session(invocation, setup, connection);
  if (exit.code != kExitOk) return exit;
  etcdserverpb::AuthUserGetRequest request;
  request.set_name(user);
  etcdserverpb::AuthUserGetResponse response;
  base::Status status = connection.client->call("/etcdserverpb.Auth/UserGet", request, Retry::kRead, connection.end, response);
  if (!status.ok()) return failed(status);
  if (!options.detail) return setup.printer->user_get(user, response);
  invocation.terminal.out << "User: " << printed_name(user) << "\n";
  for (const std::string& role : response.roles()) {
    invocation.terminal.out << "\n";
    etcdserverpb::AuthRoleGetRequest role_request;
    role_request.set_role(role);
    etcdserverpb::AuthRoleGetResponse permissions;
    status = connection.client->call("/etcdserverpb.Auth/RoleGet", role_request, Retry::kRead, connection.end, permissions);
    if (!status.ok()) return failed(status);
    if (exit = setup.printer->role_get(role, permissions); exit.code != kExitOk) return exit;
  }
  return Exit();
}

Exit run_user_list(const Invocation& invocation) {
  if (!invocation.arguments.empty()) return fail(kExitBadArguments, "user list command requires no arguments");
  Setup setup;
  etcdserverpb::AuthUserListResponse response;
  const Exit exit =
      send(invocation, "/etcdserverpb.Auth/UserList", etcdserverpb::AuthUserListRequest(), Retry::kRead, setup, response);
  return exit.code == kExitOk ? setup.printer->user_list(response) : exit;
}

// --- the commands -----------------------------------------------------------------------------------------------------------

constexpr const char* kInteractive = "prompt for the password; if false, read one line from standard input";

std::unique_ptr<Command> make_user_add_command() {
  auto command = std::make_unique<Command>("add <user name or user:password> [options]", "Adds a user");
  PasswordOptions& options = command->run_with(run_user_add);
  command->flags().add("interactive", &options.interactive, kInteractive);
  command->flags().add("new-user-password", &options.password, "the password");
  command->flags().add("no-password", &options.no_password,
                       "create a user without a password, for certificate authentication only");
  return command;
}

std::unique_ptr<Command> make_passwd_command() {
  auto command = std::make_unique<Command>("passwd <user name> [options]", "Changes a user's password");
  PasswordOptions& options = command->run_with(run_change_password);
  command->flags().add("interactive", &options.interactive, kInteractive);
  return command;
}

std::unique_ptr<Command> make_get_user_command() {
  auto command = std::make_unique<Command>("get <user name> [options]", "Shows the roles of a user");
  UserGetOptions& options = command->run_with(run_user_get);
  command->flags().add("detail", &options.detail, "also show the permissions of each role");
  return command;
}

}  // namespace

std::unique_ptr<Command> make_user_command() {
  auto command = std::make_unique<Command>("user <subcommand>", "Manages users. `etcdctl user --help` lists the subcommands");
  command->details = "Manages users";
  command->add(make_user_add_command());
  command->add(make_plain_command("delete <user name>", "Removes a user account", run_user_delete));
  command->add(make_get_user_command());
  command->add(make_plain_command("grant-role <user name> <role name>", "Adds a role to a user's roles", run_grant_role));
  command->add(make_plain_command("list", "Lists the users", run_user_list));
  command->add(make_passwd_command());
  command->add(make_plain_command("revoke-role <user name> <role name>", "Takes a role away from a user", run_revoke_role));
  return command;
}

}  // namespace ctl
