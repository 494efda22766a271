// Settings that were made for another program. Go etcd ignores variables and file keys that it does not know, so they survive
// its upgrades unnoticed. This program knows those of all releases, and a takeover would put them into effect. Pure.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "cluster/config.h"

namespace cluster {

struct LeftoverSetting {
  std::string name;         // the variable, or the key of the configuration file
  std::string_view effect;  // a clause whose subject is the setting
};

// The settings that Go etcd of this `version` ("3.5.21") ignores, and that here change who gets in or what a client can read.
// If the version is unknown, those that any release ignores.
std::vector<LeftoverSetting> leftover_settings(const Config& config, std::string_view version);

// These variables of Bitnami's image enable authentication, but only in a new cluster (lifecycle/service/root_login.h).
inline bool is_root_password(std::string_view variable) {
  return variable == "ETCD_ROOT_PASSWORD" || variable == "ETCD_ROOT_PASSWORD_FILE";
}

}  // namespace cluster
