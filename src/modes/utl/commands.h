// The commands of etcdutl, one function and one file each. Source of behaviour: etcdutl 3.7.
#pragma once

#include <memory>
#include <string>
#include <string_view>

#include "base/clock.h"
#include "base/status.h"
#include "cli/command.h"

namespace cli::utl {

struct GlobalFlags {
  base::Duration lock_timeout = std::chrono::seconds(10);
  std::string write_out = "simple";
};
const GlobalFlags& global_flags(const Command& command);
// What --timeout says; for commands that etcdctl has, too, which has no such flag: the default.
base::Duration lock_timeout(Command& command);
// What --write-out says; for commands that etcdctl has, too, whose global flags are others.
std::string write_out(Command& command);
// prints_for_reading(), unless --write-out is given.
bool is_for_reading(Command& command, int descriptor);
// Runs before every command of etcdutl. Those that etcdctl shares call it themselves.
void choose_log_format(Command& command);
// Fails if `path` leads to the database of a member (DIR/member/snap/db) that has none. The text says
// how to make a snapshot of the store.
base::Status refuse_missing_database(const std::string& path);
// Whether --write-out may be that.
bool is_format(std::string_view text);

// What `defrag` does to the data directory of a member that does not run.
Exit defragment_directory(const Invocation& invocation, const std::string& data_dir, const std::string& wal_dir = "");

std::unique_ptr<Command> make_backup_command();
std::unique_ptr<Command> make_bbolt_command();
std::unique_ptr<Command> make_check_command();
std::unique_ptr<Command> make_cluster_restore_command();
std::unique_ptr<Command> make_defrag_command();
std::unique_ptr<Command> make_drill_command();
std::unique_ptr<Command> make_hashkv_command();
std::unique_ptr<Command> make_init_command();
std::unique_ptr<Command> make_migrate_command();
std::unique_ptr<Command> make_rehearse_command();
std::unique_ptr<Command> make_salvage_command();
std::unique_ptr<Command> make_snapshot_restore_command();
std::unique_ptr<Command> make_snapshot_save_command();
std::unique_ptr<Command> make_snapshot_status_command();
std::unique_ptr<Command> make_version_command();

// The whole tree, with the global flags.
std::unique_ptr<Command> make_utl_commands();

}  // namespace cli::utl
