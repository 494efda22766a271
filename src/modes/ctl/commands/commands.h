// The commands of etcdctl, one function and one file each. A new command is written in its own file, declared here and added to
// the tree in ctl_main.cc.
#pragma once

#include <memory>
#include <vector>

#include "cli/command.h"

namespace ctl {

using cli::Command;
using cli::Exit;
using cli::Invocation;

inline constexpr const char* kKeyValueGroup = "Key-value commands";
inline constexpr const char* kMaintenanceGroup = "Cluster maintenance commands";
inline constexpr const char* kConcurrencyGroup = "Concurrency commands";
inline constexpr const char* kAuthenticationGroup = "Authentication commands";
inline constexpr const char* kUtilityGroup = "Utility commands";

std::unique_ptr<Command> make_get_command();
std::unique_ptr<Command> make_put_command();
std::unique_ptr<Command> make_del_command();
std::unique_ptr<Command> make_txn_command();
std::unique_ptr<Command> make_compaction_command();
std::unique_ptr<Command> make_alarm_command();
std::unique_ptr<Command> make_defrag_command();
std::unique_ptr<Command> make_endpoint_command();
std::unique_ptr<Command> make_watch_command();
std::unique_ptr<Command> make_lease_command();
std::unique_ptr<Command> make_member_command();
std::unique_ptr<Command> make_move_leader_command();
std::unique_ptr<Command> make_downgrade_command();
std::unique_ptr<Command> make_snapshot_command();
std::unique_ptr<Command> make_lock_command();
std::unique_ptr<Command> make_elect_command();
std::unique_ptr<Command> make_mirror_command();
std::unique_ptr<Command> make_auth_command();
std::unique_ptr<Command> make_user_command();
std::unique_ptr<Command> make_role_command();
std::unique_ptr<Command> make_check_command();
std::unique_ptr<Command> make_version_command();
std::unique_ptr<Command> make_options_command();

// A command without flags of its own.
inline std::unique_ptr<Command> make_plain_command(const char* use, const char* brief, Exit (*run)(const Invocation&)) {
  auto command = std::make_unique<Command>(use, brief);
  command->run = run;
  return command;
}

// On the keys of etcd 2.
std::vector<std::unique_ptr<Command>> make_v2_commands();

// Which keys `get`, `watch` and their like are for.
enum class Api { kV3, kV2 };
// The whole tree, with the global flags.
std::unique_ptr<Command> make_ctl_commands(Api api = Api::kV3);

}  // namespace ctl
