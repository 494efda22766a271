#include "modes/utl/init/settings.h"

#include <absl/strings/str_join.h>
#include <absl/strings/str_replace.h>

#include <algorithm>

#include "base/text/shell_word.h"
#include "base/text/split.h"
#include "modes/utl/flag_review.h"

namespace cli::utl {
namespace {

constexpr std::string_view kEndpointsKey = "export ETCDCTL_ENDPOINTS=";

constexpr const char* kMemberHeader =
    R"(# A member's settings, which `etcdutl init` generates from cluster.yml. Change them there: a copy replaces this file.
# Start the member with `etcd --config-file FILE`. Flags and ETCD_ variables are then ignored, except --force-new-cluster,
# --hold-cluster-version and --ready-file.
# Relative paths of the data, the client and peer TLS files and the backup key start at this file's folder. If that is below
# /etc, the data is in /var/lib/etcd instead. Other paths, such as those of logs and JWT keys, start at the working directory.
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

std::string endpoints_line(const InitMembers& members) {
  std::vector<std::string> urls;
  for (const InitMember& member : members) urls.push_back(member.client_url());
  return std::string(kEndpointsKey) + base::shell_word(absl::StrJoin(urls, ","));
}

void overlay(const Settings& changes, Settings& settings) {
  for (const auto& [key, value] : changes) {
    if (value == kNoValue) {
      settings.erase(key);
    } else {
      settings[key] = value;
    }
  }
}

std::string value_in(const Settings& settings, const std::string& key) {
  const auto found = settings.find(key);
  return found == settings.end() ? std::string(kNoValue) : found->second;
}

// The keys in which `file` differs from both what was generated and what would be now.
Settings edits_in(const Settings& file, const Settings& generated, const Settings& wanted) {
  Settings edits = file;
  for (const auto& [key, value] : generated) {
    // These lock out revoked and removed members, so only cluster.yml can drop them, and an outdated copy of a file cannot.
    const bool locks_out = key.ends_with(".crl-file") || key == "rejoin-after-removal";
    // The folders of earlier releases lack db-file-interval, which is no edit.
    if (!locks_out && key != "db-file-interval") edits.emplace(key, kNoValue);
  }
  std::erase_if(edits, [&](const auto& edit) {
    const auto& key = edit.first;
    return is_reserved(key) || edit.second == value_in(generated, key) || edit.second == value_in(wanted, key);
  });
  return edits;
}

}  // namespace

Settings settings_of(const InitMember& member, const ClusterDescription& description, const std::string& token) {
  std::vector<std::string> founders;
  founders.reserve(description.members.size());
  for (const InitMember& one : description.members) founders.push_back(one.name + "=" + one.peer_url());
  Settings settings{
      {"paths-relative-to-file", "true"},
      {"name", yaml_quoted(member.name)},
      {"data-dir", yaml_quoted(member.name + ".etcd")},
      {"listen-client-urls", yaml_quoted(member.listen_client_url())},
      {"advertise-client-urls", yaml_quoted(member.client_url())},
      {"listen-peer-urls", yaml_quoted(member.listen_peer_url())},
      {"initial-advertise-peer-urls", yaml_quoted(member.peer_url())},
      {"listen-metrics-urls", yaml_quoted(member.listen_metrics_url())},
      {"initial-cluster-state", "'auto'"},
      {"rejoin-after-removal", "false"},
      {"initial-cluster-token", yaml_quoted(token)},
      {"initial-cluster", yaml_quoted(absl::StrJoin(founders, ","))},
      {"client-transport-security.cert-file", "'server.crt'"},
      {"client-transport-security.key-file", "'server.key'"},
      {"client-transport-security.trusted-ca-file", "'ca.crt'"},
      {"client-transport-security.crl-file", "'ca.crl'"},
      {"client-transport-security.client-cert-auth", "true"},
      {"peer-transport-security.cert-file", "'peer.crt'"},
      {"peer-transport-security.key-file", "'peer.key'"},
      {"peer-transport-security.trusted-ca-file", "'peer-ca.crt'"},
      {"peer-transport-security.crl-file", "'peer-ca.crl'"},
      {"peer-transport-security.client-cert-auth", "true"},
      // This CA signs only members, which may connect from other addresses than they advertise.
      {"peer-transport-security.skip-client-san-verification", "true"},
  };
  // A sole member repairs itself from member/snap/db. The others have their peers.
  if (description.members.size() > 1) settings["db-file-interval"] = "'0s'";
  overlay(description.settings, settings);
  const auto own = description.member_settings.find(member.name);
  if (own != description.member_settings.end()) overlay(own->second, settings);
  return settings;
}

std::string member_configuration(const Settings& settings) { return kMemberHeader + settings_text(settings); }

std::string service_environment() {
  return "# The systemd service reads this file if its folder is " + std::string(kInstalledFolder) +
         ".\nETCD_CONFIG_FILE=" + std::string(kInstalledFolder) + "/etcd.yml\n";
}

std::string client_environment(const InitMembers& members, const std::string& folder) {
  return absl::StrReplaceAll(kClientTemplate,
                             {{"@FOLDER@", base::shell_word(folder)}, {"@ENDPOINTS@", endpoints_line(members)}});
}

std::string with_endpoints(std::string_view text, const InitMembers& members) {
  std::vector<std::string> lines = base::split(text, '\n');
  for (std::string& line : lines) {
    if (line.starts_with(kEndpointsKey)) line = endpoints_line(members);
  }
  return absl::StrJoin(lines, "\n");
}

std::vector<std::string> adopt_edits(const std::map<std::string, Settings>& files, const ClusterDescription& applied,
                                     const std::string& token, ClusterDescription& description) {
  std::map<std::pair<std::string, std::string>, std::vector<std::string>> editors;  // by key and value
  size_t compared = 0;
  for (const InitMember& member : description.members) {
    const auto file = files.find(member.name);
    const auto before = std::ranges::find(applied.members, member.name, &InitMember::name);
    if (file == files.end() || before == applied.members.end()) continue;
    ++compared;
    const Settings edits =
        edits_in(file->second, settings_of(*before, applied, token), settings_of(member, description, token));
    for (const auto& [key, value] : edits) editors[{key, value}].push_back(member.name);
  }
  std::vector<std::string> sentences;
  for (const auto& [edit, names] : editors) {
    const auto& [key, value] = edit;
    // One file does not show whether an address suits other members.
    const bool is_shared = names.size() == compared && !is_individual(key) && (compared > 1 || !key.ends_with("-urls"));
    if (is_shared) description.settings[key] = value;
    for (const std::string& name : names) {
      if (is_shared) {
        description.member_settings[name].erase(key);
      } else {
        description.member_settings[name][key] = value;
      }
    }
    sentences.push_back(key + " was edited in etcd.yml; cluster.yml now has it for " +
                        (is_shared ? "all members" : "only " + absl::StrJoin(names, ", ")));
  }
  return sentences;
}

}  // namespace cli::utl
