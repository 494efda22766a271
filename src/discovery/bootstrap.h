// Determines the identity and the cluster of a member that has no log: it either founds a new cluster, or joins a running one
// and asks its members over HTTP. Blocking; called once, before the loops run. Source: etcd server/etcdserver/bootstrap.go,
// cluster_util.go.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "base/ids.h"
#include "base/status.h"
#include "cluster/config.h"
#include "cluster/membership.h"
#include "peer/fetch.h"

namespace discovery {

inline constexpr base::Duration kBootstrapPeerTimeout = std::chrono::seconds(1);  // founders may all be down
inline constexpr base::Duration kJoinPeerTimeout = std::chrono::seconds(10);

struct Bootstrap {
  base::NodeId self;
  uint64_t cluster_id = 0;
  std::vector<cluster::Member> founders;  // of a new cluster, including this member, ascending by id; empty when joining
  std::vector<cluster::Member> existing;  // of the cluster being joined, as it reported them, including this member
};

// GET `path` at a peer URL.
using PeerGetter =
    std::function<base::Result<peer::Answer>(const net::Url& url, const std::string& path, base::Duration timeout)>;
PeerGetter make_peer_getter(peer::DialOptions how);

// kEmpty: the log names this member but has no entries. The first start ended early, so the member never acknowledged
// anything, even if its peers have seen it.
enum class LogState { kAbsent, kEmpty };
// kInvalidArgument: the error text of the fatal log line.
base::Result<Bootstrap> bootstrap(const cluster::Config& config, const PeerGetter& ask,
                                  const cluster::ResolveHost& resolve = nullptr, LogState log_state = LogState::kAbsent);

// The response to GET /members.
struct PeerMemberList {
  uint64_t cluster_id = 0;
  std::vector<cluster::Member> members;
};
base::Result<PeerMemberList> parse_members_response(const peer::Answer& answer);

// The major and minor number of a version such as "3.7.1". Parsing gives nullopt for anything else.
struct MinorVersion {
  int major = 0;
  int minor = 0;
  friend auto operator<=>(const MinorVersion&, const MinorVersion&) = default;
  std::string text() const { return std::to_string(major) + "." + std::to_string(minor) + ".0"; }
};
std::optional<MinorVersion> parse_minor_version(std::string_view text);
// The response to GET /version.
struct PeerVersions {
  std::string server, cluster;
  bool holds_cluster_version = false;
};
base::Result<PeerVersions> parse_version_response(const peer::Answer& answer);
// Tries the member's peer URLs in order.
base::Result<PeerVersions> fetch_versions(const PeerGetter& ask, const cluster::Member& member, base::Duration timeout);

}  // namespace discovery
