#include "modes/utl/utl_main.h"

#include <unistd.h>

#include <filesystem>
#include <iostream>

#include "base/brief_log.h"
#include "base/flags.h"
#include "base/log.h"
#include "cli/completion.h"
#include "cli/invocation.h"
#include "io/real_disk.h"
#include "modes/utl/commands.h"

namespace cli {
namespace utl {
namespace {

// Makes each command choose the log format once its flags are parsed.
void add_log_choice(Command& command) {
  for (const auto& child : command.children()) add_log_choice(*child);
  if (!command.run) return;
  command.run = [run = command.run](const Invocation& invocation) {
    choose_log_format(invocation.command);
    return run(invocation);
  };
}

}  // namespace

const GlobalFlags& global_flags(const Command& command) { return *static_cast<const GlobalFlags*>(command.root().state.get()); }

base::Duration lock_timeout(Command& command) {
  const Flag* flag = find_flag(command.visible_flags(), "timeout");
  const base::Result<int64_t> given = base::flags::parse_duration(flag != nullptr ? flag->text() : "");
  return given.ok() ? base::Duration(*given) : GlobalFlags().lock_timeout;
}

std::string write_out(Command& command) { return find_flag(command.visible_flags(), "write-out")->text(); }

bool is_for_reading(Command& command, int descriptor) {
  return prints_for_reading(descriptor) && !find_flag(command.visible_flags(), "write-out")->changed;
}

void choose_log_format(Command& command) {
  if (is_for_reading(command, STDERR_FILENO)) base::log::use_brief_format();
}

base::Status refuse_missing_database(const std::string& path) {
  std::error_code failed;
  const std::filesystem::path file = std::filesystem::weakly_canonical(std::filesystem::absolute(path, failed), failed);
  const std::filesystem::path member = file.parent_path().parent_path();
  if (file != member / "snap/db" || !std::filesystem::exists(member / "store/CURRENT", failed)) return {};
  io::RealDisk disk;
  const base::Status found = disk.stat(path).status();
  if (found.ok()) return {};
  const std::string data_dir = std::filesystem::proximate(member.parent_path(), failed);
  return base::Status(base::Code::kFailedPrecondition,
                      std::string(found.text()) + "; the data is in " + data_dir +
                          "/member/store: `etcdutl snapshot save FILE --data-dir " + data_dir + "` makes a snapshot of it");
}

bool is_format(std::string_view text) {
  return text == "simple" || text == "table" || text == "fields" || text == "json" || text == "protobuf";
}

std::unique_ptr<Command> make_utl_commands() {
  auto root = std::make_unique<Command>("etcdutl", "Works on snapshot files and the data directories of stopped members.");
  auto flags = std::make_shared<GlobalFlags>();
  root->handed_down().add("timeout", &flags->lock_timeout, "how long to wait for the lock of a data directory; 0: forever");
  root->handed_down().add("write-out", &flags->write_out, "print as simple, table, json or fields", 'w');
  root->state = flags;
  root->prefix_matching = true;
  auto snapshot = std::make_unique<Command>("snapshot <subcommand>", "Manages snapshot files");
  snapshot->add(make_snapshot_restore_command());
  snapshot->add(make_snapshot_save_command());
  snapshot->add(make_snapshot_status_command());
  root->add(std::move(snapshot));
  root->add(make_backup_command());
  root->add(make_bbolt_command());
  root->add(make_check_command());
  root->add(make_completion_command("etcdutl"));
  root->add(make_defrag_command());
  root->add(make_hashkv_command());
  root->add(make_init_command());
  root->add(make_migrate_command());
  root->add(make_rehearse_command());
  root->add(make_cluster_restore_command());
  root->add(make_salvage_command());
  root->add(make_version_command());
  add_log_choice(*root);
  add_complete_commands(*root);
  return root;
}

}  // namespace utl

int utl_main(int argc, char** argv) {
  base::log::Options options;
  options.console = true;
  if (const base::Status status = base::log::configure(options); !status.ok()) {
    std::cerr << "Error: " << status.text() << "\n";
    return kExitError;
  }
  const std::unique_ptr<Command> root = utl::make_utl_commands();
  return run_program(*root, argc, argv, /*repeats_usage_errors=*/true);
}

}  // namespace cli
