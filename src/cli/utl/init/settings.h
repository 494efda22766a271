// The text files that `etcdutl init` writes beside the certificates. Pure.
#pragma once

#include <string>
#include <string_view>

#include "cli/utl/init/members.h"

namespace cli::utl {

// Where packaging/etcd.service looks for a member's folder.
inline constexpr std::string_view kInstalledFolder = "/etc/etcd/member";

// etcd.yml of `member`, which is one of `members`.
std::string member_configuration(const InitMember& member, const InitMembers& members, const std::string& token);
// service.env, which makes the systemd service use that file.
std::string service_environment();
// etcdctl.env, for `.` in a POSIX shell. In bash and zsh it finds the certificates beside itself, and otherwise in `folder`.
std::string client_environment(const InitMembers& members, const std::string& folder);

// An etcd.yml or etcdctl.env with its line that lists the members replaced. Everything else stays as the user has edited it.
std::string with_members(std::string_view text, const InitMembers& members);

}  // namespace cli::utl
