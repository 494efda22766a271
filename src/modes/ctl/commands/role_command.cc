#include <absl/strings/ascii.h>

#include <algorithm>
#include <cctype>

#include "client/key_requests.h"
#include "modes/ctl/commands/auth_change.h"
#include "modes/ctl/commands/commands.h"
#include "modes/ctl/requests.h"

namespace ctl {
namespace {

using cli::fail;
using cli::kExitBadArguments;
using client::prefix_range_end;
using client::Retry;

Exit run_role_add(const Invocation& invocation) {
  if (invocation.arguments.size() != 1) {
    return fail(kExitBadArguments, "role add command requires role name as its argument");
  }
  const std::string& role = invocation.arguments[0];
  etcdserverpb::AuthRoleAddRequest request;
  request.set_name(role);
  return send_auth_change<etcdserverpb::AuthRoleAddResponse>(invocation, "/etcdserverpb.Auth/RoleAdd", request,
                                                             "Role " + role + " created");
}

Exit run_role_delete(const Invocation& invocation) {
  if (invocation.arguments.size() != 1) {
    return fail(kExitBadArguments, "role delete command requires role name as its argument");
  }
  const std::string& role = invocation.arguments[0];
  etcdserverpb::AuthRoleDeleteRequest request;
  request.set_role(role);
  return send_auth_change<etcdserverpb::AuthRoleDeleteResponse>(invocation, "/etcdserverpb.Auth/RoleDelete", request,
                                                                "Role " + role + " deleted");
}

Exit run_role_get(const Invocation& invocation) {
  if (invocation.arguments.size() != 1) {
    return fail(kExitBadArguments, "role get command requires role name as its argument");
  }
  etcdserverpb::AuthRoleGetRequest request;
  request.set_role(invocation.arguments[0]);
  Setup setup;
  etcdserverpb::AuthRoleGetResponse response;
  const Exit exit = send(invocation, "/etcdserverpb.Auth/RoleGet", request, Retry::kRead, setup, response);
  return exit.code == kExitOk ? setup.printer->role_get(invocation.arguments[0], response) : exit;
}

Exit run_role_list(const Invocation& invocation) {
  if (!invocation.arguments.empty()) return fail(kExitBadArguments, "role list command requires no arguments");
  Setup setup;
  etcdserverpb::AuthRoleListResponse response;
  const Exit exit =
      send(invocation, "/etcdserverpb.Auth/RoleList", etcdserverpb::AuthRoleListRequest(), Retry::kRead, setup, response);
  return exit.code == kExitOk ? setup.printer->role_list(response) : exit;
}

// --- permissions ------------------------------------------------------------------------------------------------------------

struct ScopeOptions {
  bool prefix = false, from_key = false;
};

void add_scope_flags(FlagSet& flags, ScopeOptions& options) {
  flags.add("prefix", &options.prefix, "all keys that begin with the given key");
  flags.add("from-key", &options.from_key, "all keys from the given key on");
}

// `arguments` are the key and an optional range end. With an empty key, the flags select all keys.
Exit read_scope(const ScopeOptions& options, const std::vector<std::string>& arguments, std::string& key, std::string& end) {
  const bool no_range_end = arguments[0].empty() || arguments.size() == 1;
  if (no_range_end && options.prefix && options.from_key) {
    return fail(kExitBadArguments, "--from-key and --prefix flags are mutually exclusive");
  }
  if (!no_range_end && options.prefix) return fail(kExitBadArguments, "unexpected endkey argument with --prefix flag");
  if (!no_range_end && options.from_key) return fail(kExitBadArguments, "unexpected endkey argument with --from-key flag");
  const std::string zero(1, '\0');
  key = arguments[0].empty() ? zero : arguments[0];
  if (!no_range_end) {
    end = arguments[1];
  } else if (options.from_key) {
    end = zero;
  } else if (options.prefix) {
    end = prefix_range_end(arguments[0]);
  }
  return Exit();
}

bool read_type(std::string text, authpb::Permission::Type& type) {
  absl::AsciiStrToUpper(&text);
  return authpb::Permission::Type_Parse(text, &type);
}

Exit run_role_grant(const Invocation& invocation, const ScopeOptions& options) {
  const std::vector<std::string>& arguments = invocation.arguments;
  if (arguments.size() < 3) {
    return fail(kExitBadArguments, "role grant command requires role name, permission type, and key [endkey] as its argument");
  }
  authpb::Permission::Type type;
  if (!read_type(arguments[1], type)) return fail(kExitBadArguments, "invalid permission type: " + arguments[1]);
  etcdserverpb::AuthRoleGrantPermissionRequest request;
  request.set_name(arguments[0]);
  authpb::Permission& permission = *request.mutable_perm();
  permission.set_permtype(type);
  const Exit exit =
      read_scope(options, {arguments.begin() + 2, arguments.end()}, *permission.mutable_key(), *permission.mutable_range_end());
  if (exit.code != kExitOk) return exit;
  return send_auth_change<etcdserverpb::AuthRoleGrantPermissionResponse>(invocation, "/etcdserverpb.Auth/RoleGrantPermission",
                                                                         request, "Role " + arguments[0] + " updated");
}

Exit run_role_revoke(const Invocation& invocation, const ScopeOptions& options) {
  const std::vector<std::string>& arguments = invocation.arguments;
  if (arguments.size() < 2) {
    return fail(kExitBadArguments, "role revoke-permission command requires role name and key [endkey] as its argument");
  }
  etcdserverpb::AuthRoleRevokePermissionRequest request;
  request.set_role(arguments[0]);
  const Exit exit =
      read_scope(options, {arguments.begin() + 1, arguments.end()}, *request.mutable_key(), *request.mutable_range_end());
  if (exit.code != kExitOk) return exit;
  const std::string& end = request.range_end();
  const std::string scope = end.empty() ? "key " + arguments[1] : "range " + range_text(arguments[1], end);
  return send_auth_change<etcdserverpb::AuthRoleRevokePermissionResponse>(
      invocation, "/etcdserverpb.Auth/RoleRevokePermission", request,
      "Permission of " + scope + " is revoked from role " + arguments[0]);
}

std::unique_ptr<Command> make_scope_command(const char* use, const char* brief,
                                            Exit (*run)(const Invocation&, const ScopeOptions&)) {
  auto command = std::make_unique<Command>(use, brief);
  ScopeOptions& options = command->run_with(run);
  add_scope_flags(command->flags(), options);
  return command;
}

}  // namespace

std::unique_ptr<Command> make_role_command() {
  auto command = std::make_unique<Command>("role <subcommand>", "Manages roles. `etcdctl role --help` lists the subcommands");
  command->details = "Manages roles";
  command->add(make_plain_command("add <role name>", "Adds a role", run_role_add));
  command->add(make_plain_command("delete <role name>", "Removes a role, also from its users", run_role_delete));
  command->add(make_plain_command("get <role name>", "Shows the permissions of a role", run_role_get));
  command->add(make_scope_command("grant-permission [options] <role name> <permission type> <key> [endkey]",
                                  "Grants a role read, write or readwrite permission on keys", run_role_grant));
  command->add(make_plain_command("list", "Lists the roles", run_role_list));
  command->add(make_scope_command("revoke-permission <role name> <key> [endkey]",
                                  "Revokes a permission; give the same key or range as when it was granted", run_role_revoke));
  return command;
}

}  // namespace ctl
