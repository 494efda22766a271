#include "cli/utl/utl_main.h"

#include <filesystem>
#include <iostream>

#include "base/flags.h"
#include "base/log.h"
#include "cli/completion.h"
#include "cli/utl/commands.h"

namespace cli {
namespace utl {

const GlobalFlags& global_flags(const Command& command) { return *static_cast<const GlobalFlags*>(command.root().state.get()); }

base::Duration lock_timeout(Command& command) {
  const Flag* flag = find_flag(command.visible_flags(), "timeout");
  const base::Result<int64_t> given = base::flags::parse_duration(flag != nullptr ? flag->text() : "");
  return given.ok() ? base::Duration(*given) : GlobalFlags().lock_timeout;
}

std::string write_out(Command& command) { return find_flag(command.visible_flags(), "write-out")->text(); }

std::string where_the_data_is(const std::string& path) {
  constexpr std::string_view kDatabase = "member/snap/db";
  if (!path.ends_with(kDatabase)) return "";
  const std::string folder = path.substr(0, path.size() - kDatabase.size());  // with its slash
  if (!folder.empty() && folder.back() != '/') return "";
  std::error_code failed;
  if (std::filesystem::exists(path, failed) || !std::filesystem::exists(folder + "member/store", failed)) return "";
  return "; the data is in " + folder + "member/store: `etcdutl snapshot save FILE --data-dir " +
         (folder.empty() ? "." : folder.substr(0, folder.size() - 1)) + "` makes a snapshot of it";
}

bool is_format(std::string_view text) {
  return text == "simple" || text == "table" || text == "fields" || text == "json" || text == "protobuf";
}

std::unique_ptr<Command> make_utl_commands() {
  auto root = std::make_unique<Command>("etcdutl", "Works on snapshot files and the data directories of stopped members.");
  auto flags = std::make_shared<GlobalFlags>();
  root->handed_down().add("timeout", &flags->lock_timeout, "how long to wait for the lock of a data directory; 0: forever");
  root->handed_down().add("write-out", &flags->write_out, "output format (fields, json, simple, table)", 'w');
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
  root->add(make_migrate_command());
  root->add(make_salvage_command());
  root->add(make_version_command());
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
