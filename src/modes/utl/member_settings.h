// Reads the configuration of a member from where the member gets it: a YAML file, the environment file of the systemd service,
// or the command line and environment of its process. Blocking.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "cluster/config.h"

namespace cli::utl {

inline constexpr const char* kServiceWorkingDir = "/var/lib/etcd";

inline constexpr const char* kServiceEnvironmentFile = "/etc/default/etcd";

// At most one is set. With none: the file that ETCD_CONFIG_FILE names, or else the files of the service.
struct SettingsSource {
  std::string config_file, env_file;
  int64_t pid = 0;
};

struct MemberSettings {
  cluster::Config config;              // validated; the paths of its directories and backup key are absolute
  std::vector<std::string> variables;  // NAME=value; empty for a YAML file
  std::string origin;                  // for messages
};

// Errors name the source and what the member would refuse in it.
base::Result<MemberSettings> read_member_settings(SettingsSource source);

// The assignments of a file for systemd's EnvironmentFile=, as NAME=value. Of two with one name, only the last is kept.
std::vector<std::string> parse_environment_file(std::string_view text);
// Splits an unquoted $VARIABLE of a unit's command line into arguments, as systemd does.
std::vector<std::string> split_arguments(std::string_view text);

}  // namespace cli::utl
