// Commands in this group cannot be abbreviated, so a prefix such as "t" still selects the command that etcd's etcdctl selects.
#pragma once

#include "cli/command.h"

namespace cli {

inline constexpr const char* kFullNamesGroup = "Commands that only this program has";

// Whether the command is in that group, or is a subcommand of one that is.
inline bool is_own_command(const Command& command) {
  return command.group == kFullNamesGroup || (command.parent() != nullptr && is_own_command(*command.parent()));
}

}  // namespace cli
