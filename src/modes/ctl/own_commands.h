// The commands that etcd's own etcdctl lacks, one file each.
#pragma once

#include <memory>

#include "cli/command.h"
#include "cli/full_names.h"

namespace ctl {

using cli::Command;

// For a command whose argument is always a prefix: accepts the flag that `get`, `del` and `watch` need for one.
inline void accept_prefix_flag(Command& command) {
  static bool given = false;
  command.flags().add("prefix", &given, "no effect: the argument is always a prefix");
}

std::unique_ptr<Command> make_ls_command();
std::unique_ptr<Command> make_tree_command();
std::unique_ptr<Command> make_export_command();
std::unique_ptr<Command> make_import_command();
std::unique_ptr<Command> make_edit_command();
std::unique_ptr<Command> make_history_command();
std::unique_ptr<Command> make_diff_command();
std::unique_ptr<Command> make_du_command();
std::unique_ptr<Command> make_quota_command();
std::unique_ptr<Command> make_top_command();
std::unique_ptr<Command> make_clients_command();
std::unique_ptr<Command> make_doctor_command();
std::unique_ptr<Command> make_undo_command();
std::unique_ptr<Command> make_restore_command();

}  // namespace ctl
