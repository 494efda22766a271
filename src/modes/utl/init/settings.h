// The text files that `etcdutl init` generates beside the certificates, and the way back from an edited one. Pure.
#pragma once

#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "modes/utl/init/description.h"

namespace cli::utl {

// Where packaging/service/etcd.service looks for a member's folder.
inline constexpr std::string_view kInstalledFolder = "/etc/etcd/member";

// All settings of `member`, which is one of the description's.
Settings settings_of(const InitMember& member, const ClusterDescription& description, const std::string& token);
// etcd.yml with these settings.
std::string member_configuration(const Settings& settings);
// service.env, which makes the systemd service use that file.
std::string service_environment();
// etcdctl.env, for `.` in a POSIX shell. In bash and zsh it finds the certificates beside itself, and otherwise in `folder`.
std::string client_environment(const InitMembers& members, const std::string& folder);
// An etcdctl.env with its endpoints replaced. Everything else stays as the user has edited it.
std::string with_endpoints(std::string_view text, const InitMembers& members);

// Moves into `description` what was changed by hand in the members' `files` (by name) since they were generated from
// `applied`. A change in all files becomes a shared setting. Returns a sentence for each change.
std::vector<std::string> adopt_edits(const std::map<std::string, Settings>& files, const ClusterDescription& applied,
                                     const std::string& token, ClusterDescription& description);

}  // namespace cli::utl
