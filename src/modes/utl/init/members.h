// The members that `etcdutl init` is given, as NAME=HOST[:CLIENT-PORT[:PEER-PORT[:METRICS-PORT]]]. Pure.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"

namespace cli::utl {

struct InitMember {
  std::string name;
  std::string host;  // as canonical_host() returns it
  uint16_t client_port = 0, peer_port = 0, metrics_port = 0;

  std::string text() const;  // with all three ports
  std::string client_url() const;
  std::string peer_url() const;
  // A member listens at its IP address, or at all addresses if it has a host name. Metrics need no login, so they are served
  // only on loopback.
  std::string listen_client_url() const;
  std::string listen_peer_url() const;
  std::string listen_metrics_url() const;
};
using InitMembers = std::vector<InitMember>;

// A host name in lower case without a final dot, or an IP address in its shortest form without brackets.
base::Result<std::string> canonical_host(std::string_view text);

// Each word lists members, separated by commas or white space. The client port defaults to 2379, and each other port to the one
// before it plus one.
base::Result<InitMembers> parse_members(const std::vector<std::string>& words);

// Fails if two members have the same name, ignoring case, or would use the same port of one host.
base::Status check_distinct(const InitMembers& members);

// Fails if some members are at a loopback address and others are not: those could not reach them.
base::Status check_reachable(const InitMembers& members);

// Fails unless `name` can be a user, a common name and a folder.
base::Status check_client_name(std::string_view name);

}  // namespace cli::utl
