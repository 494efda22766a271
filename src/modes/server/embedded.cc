// The constructor of etcd::Server that reads flags. It makes the checks of server_main.cc, but reports instead of exiting.
#include <filesystem>

#include "base/log_handler.h"
#include "base/os/cgroup.h"
#include "lifecycle/embedding/server.h"
#include "lifecycle/embedding/settings.h"
#include "modes/server/flags.h"
#include "modes/server/net_threads.h"

namespace cli {
namespace {

base::Status embedded_error(std::string text) { return {base::Code::kInvalidArgument, std::move(text)}; }

base::Status read_embedded_config(const std::vector<std::string>& flags, cluster::Config* config) {
  base::log::leave_to_host();
  CommandLine line = read_command_line(flags, {});
  for (const Note& note : line.notes) base::log::write_fields(note.level, note.msg, note.fields);
  if (line.outcome == CommandLine::Outcome::kHelp || line.outcome == CommandLine::Outcome::kVersion) {
    return embedded_error("--help and --version start no member");
  }
  if (line.outcome != CommandLine::Outcome::kRun) return embedded_error(line.error);
  *config = std::move(line.config);
  if (line.proxy.on) return embedded_error("--proxy is not available in an embedded member");
  if (config->memory_mlock) return embedded_error("--memory-mlock is not available in an embedded member; call mlockall");
  if (!line.ready_file.empty()) return embedded_error("--ready-file is not available in an embedded member");
  if (base::Status valid = cluster::validate(*config); !valid.ok()) return valid;
  for (const Note& note : warnings(*config)) base::log::write_fields(note.level, note.msg, note.fields);
  cluster::finish(*config);
  // The host may change its working directory.
  for (std::string* dir : {&config->data_dir, &config->wal_dir}) {
    std::error_code error;
    const std::filesystem::path absolute = std::filesystem::absolute(*dir, error);
    if (!dir->empty() && !error) *dir = absolute;
  }
  if (!config->set_explicitly.contains("net-threads")) config->net_threads = default_net_threads(base::usable_cpus());
  return cluster::check_start(*config);
}

etcd::Server::Settings embedded_settings(const std::vector<std::string>& flags) {
  etcd::Server::Settings settings;
  settings.blocks_signals = true;
  settings.error = read_embedded_config(flags, &settings.config);
  return settings;
}

}  // namespace
}  // namespace cli

etcd::Server::Server(const std::vector<std::string>& flags) : Server(cli::embedded_settings(flags)) {}
