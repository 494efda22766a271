#include "cli/utl/init/settings.h"

#include <absl/strings/str_join.h>
#include <absl/strings/str_replace.h>

#include "base/text/split.h"
#include "cli/utl/flag_review.h"

namespace cli::utl {
namespace {

constexpr std::string_view kInitialClusterKey = "initial-cluster:", kEndpointsKey = "export ETCDCTL_ENDPOINTS=";

constexpr const char* kMemberTemplate = R"(# A member's settings, from `etcdutl init`. Start it with `etcd --config-file FILE`.
# Flags and ETCD_ variables are then ignored, so add further settings here.

# Relative paths start at this file's folder. If that is below /etc, the data directory is in /var/lib/etcd instead.
paths-relative-to-file: true

name: '@NAME@'
data-dir: '@NAME@.etcd'
listen-client-urls: '@LISTEN_CLIENT@'
advertise-client-urls: '@CLIENT@'
listen-peer-urls: '@LISTEN_PEER@'
initial-advertise-peer-urls: '@PEER@'
# /metrics, /livez and /readyz, without TLS or a login.
listen-metrics-urls: '@LISTEN_METRICS@'

initial-cluster-state: auto
initial-cluster-token: '@TOKEN@'
@INITIAL_CLUSTER@

auto-compaction-mode: periodic
auto-compaction-retention: 1h

client-transport-security:
  cert-file: server.crt
  key-file: server.key
  trusted-ca-file: ca.crt
  client-cert-auth: true

peer-transport-security:
  cert-file: peer.crt
  key-file: peer.key
  trusted-ca-file: peer-ca.crt
  client-cert-auth: true
  # This CA signs only members, which may connect from other addresses than they advertise.
  skip-client-san-verification: true
)";

constexpr const char* kClientTemplate = R"sh(# Settings for etcdctl. Load them with `. FILE`.
case ${BASH_SOURCE:-$0} in
  *etcdctl.env) etcdctl_folder=$(CDPATH='' cd -- "$(dirname -- "${BASH_SOURCE:-$0}")" >/dev/null && pwd) ;;
  *) etcdctl_folder=@FOLDER@ ;;
esac
@ENDPOINTS@
export ETCDCTL_CACERT="$etcdctl_folder/ca.crt"
export ETCDCTL_CERT="$etcdctl_folder/client.crt"
export ETCDCTL_KEY="$etcdctl_folder/client.key"
unset etcdctl_folder
)sh";

std::string initial_cluster_line(const InitMembers& members) {
  std::vector<std::string> entries;
  for (const InitMember& member : members) entries.push_back(member.name + "=" + member.peer_url());
  return std::string(kInitialClusterKey) + " '" + absl::StrJoin(entries, ",") + "'";
}

std::string endpoints_line(const InitMembers& members) {
  std::vector<std::string> urls;
  for (const InitMember& member : members) urls.push_back(member.client_url());
  return std::string(kEndpointsKey) + shell_word(absl::StrJoin(urls, ","));
}

}  // namespace

std::string member_configuration(const InitMember& member, const InitMembers& members, const std::string& token) {
  return absl::StrReplaceAll(kMemberTemplate, {{"@NAME@", member.name},
                                               {"@LISTEN_CLIENT@", member.listen_client_url()},
                                               {"@CLIENT@", member.client_url()},
                                               {"@LISTEN_PEER@", member.listen_peer_url()},
                                               {"@PEER@", member.peer_url()},
                                               {"@LISTEN_METRICS@", member.listen_metrics_url()},
                                               {"@TOKEN@", token},
                                               {"@INITIAL_CLUSTER@", initial_cluster_line(members)}});
}

std::string service_environment() {
  return "# The systemd service reads this file if its folder is " + std::string(kInstalledFolder) +
         ".\nETCD_CONFIG_FILE=" + std::string(kInstalledFolder) + "/etcd.yml\n";
}

std::string client_environment(const InitMembers& members, const std::string& folder) {
  return absl::StrReplaceAll(kClientTemplate, {{"@FOLDER@", shell_word(folder)}, {"@ENDPOINTS@", endpoints_line(members)}});
}

std::string with_members(std::string_view text, const InitMembers& members) {
  std::vector<std::string> lines = base::split(text, '\n');
  for (std::string& line : lines) {
    if (line.starts_with(kInitialClusterKey)) line = initial_cluster_line(members);
    if (line.starts_with(kEndpointsKey)) line = endpoints_line(members);
  }
  return absl::StrJoin(lines, "\n");
}

}  // namespace cli::utl
