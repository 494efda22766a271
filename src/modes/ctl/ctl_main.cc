#include "modes/ctl/ctl_main.h"

#include <unistd.h>

#include <cstdlib>
#include <string_view>

#include "cli/completion.h"
#include "cli/invocation.h"
#include "modes/ctl/commands/commands.h"
#include "modes/ctl/commands/old_flags.h"
#include "modes/ctl/denial.h"
#include "modes/ctl/key_completion.h"
#include "modes/ctl/own_commands.h"
#include "modes/ctl/print/checked_output.h"
#include "modes/ctl/print/readable.h"
#include "modes/ctl/session.h"

namespace ctl {

using cli::add_complete_commands;
using cli::kFullNamesGroup;
using cli::make_completion_command;
using cli::run_program;

std::unique_ptr<Command> make_ctl_commands(Api api) {
  auto root = std::make_unique<Command>("etcdctl", "Command line client of an etcd cluster.");
  auto flags = std::make_shared<GlobalFlags>();
  add_global_flags(root->handed_down(), *flags);
  for (auto& [name, flag] : root->handed_down().all()) flag.hidden = true;  // `etcdctl options` lists them
  root->state = flags;
  root->explain_failure = [flags](const Exit& failure) {
    const std::string denial = flags->explains_errors ? denial_text(failure, *flags) : "";
    if (!denial.empty()) return escape_lines(cli::error_line(denial));
    const std::string text = flags->explains_errors ? cli::error_line(flags->dial_advice.one_line(failure, flags->endpoints))
                                                    : cli::error_line(failure.error) + flags->dial_advice.text();
    return cli::prints_for_reading(STDERR_FILENO) ? escape_lines(text) : text;
  };
  root->prefix_matching = true;
  root->hide_help_flag = true;
  root->help_footer = "Run \"etcdctl options\" to see the flags that every command accepts.\n";
  root->group_titles = {kKeyValueGroup,       kMaintenanceGroup, kConcurrencyGroup,
                        kAuthenticationGroup, kFullNamesGroup,   kUtilityGroup};
  const auto add = [&root](const char* group, std::unique_ptr<Command> command) {
    command->group = group;
    root->add(std::move(command));
  };
  const auto add_own = [&add](std::unique_ptr<Command> command) {
    command->run = [run = std::move(command->run)](const Invocation& invocation) {
      return check_output_written(invocation, run(invocation));
    };
    add(kFullNamesGroup, std::move(command));
  };
  if (api == Api::kV2) {
    for (std::unique_ptr<Command>& command : make_v2_commands()) root->add(std::move(command));
  } else {
    add(kKeyValueGroup, make_get_command());
  }
  add(kKeyValueGroup, make_put_command());
  add(kKeyValueGroup, make_del_command());
  add(kKeyValueGroup, make_txn_command());
  add(kKeyValueGroup, make_compaction_command());
  add(kMaintenanceGroup, make_alarm_command());
  add(kMaintenanceGroup, make_defrag_command());
  add(kMaintenanceGroup, make_endpoint_command());
  if (api == Api::kV3) add(kKeyValueGroup, make_watch_command());
  add(kUtilityGroup, make_version_command());
  add(kKeyValueGroup, make_lease_command());
  add(kMaintenanceGroup, make_member_command());
  add(kMaintenanceGroup, make_move_leader_command());
  add(kMaintenanceGroup, make_downgrade_command());
  add(kMaintenanceGroup, make_snapshot_command());
  add(kUtilityGroup, make_mirror_command());
  add(kConcurrencyGroup, make_lock_command());
  add(kConcurrencyGroup, make_elect_command());
  add(kAuthenticationGroup, make_auth_command());
  add(kAuthenticationGroup, make_user_command());
  add(kAuthenticationGroup, make_role_command());
  add(kUtilityGroup, make_check_command());
  add(kUtilityGroup, make_completion_command("etcdctl"));
  add(kUtilityGroup, make_options_command());
  add_own(make_ls_command());
  add_own(make_tree_command());
  add_own(make_export_command());
  add_own(make_import_command());
  add_own(make_edit_command());
  add_own(make_history_command());
  add_own(make_diff_command());
  add_own(make_du_command());
  add(kFullNamesGroup, make_quota_command());
  add_own(make_top_command());
  add_own(make_clients_command());
  add_own(make_doctor_command());
  add_own(make_undo_command());
  add_own(make_restore_command());
  add_complete_commands(*root);
  return root;
}

int ctl_main(int argc, char** argv) {
  const char* api = std::getenv("ETCDCTL_API");
  const bool is_v2 = api != nullptr && std::string_view(api) == "2";
  const std::unique_ptr<Command> root = make_ctl_commands(is_v2 ? Api::kV2 : Api::kV3);
  // Without the variable, an old flag still marks an old script: ETCDCTL_API defaulted to 2 until etcd 3.4.
  if (is_v2 || has_old_flag(std::span(argv, static_cast<size_t>(argc)))) {
    rename_old_variables();
    add_old_flags(*root);
  }
  global_flags(*root).as_version_3 = [argc, argv] {
    cli::Terminal terminal{std::cin, std::cout, std::cerr};
    const std::unique_ptr<Command> current = make_ctl_commands(Api::kV3);
    add_old_flags(*current);
    return cli::execute(*current, std::vector<std::string>(argv + 1, argv + argc), terminal).exit;
  };
  root->complete_key = complete_key;
  return run_program(*root, argc, argv);
}

}  // namespace ctl
