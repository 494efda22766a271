// cluster.yml: the one description of a cluster, from which `etcdutl init` generates all folders. Pure.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "modes/utl/init/members.h"

namespace cli::utl {

// Keys of a configuration file, "a.b" for b in block a, with their values as one line of YAML.
using Settings = std::map<std::string, std::string>;
// As a value: the key is left out.
inline constexpr std::string_view kNoValue = "null";

base::Result<Settings> parse_settings(std::string_view yaml);
// As a YAML block, `depth` levels deep.
std::string settings_text(const Settings& settings, size_t depth = 0);
// As a YAML string.
std::string yaml_quoted(std::string_view text);

// The last step of `init rotate-ca`. Between two steps the folders are copied, so every certificate in use is trusted.
enum class Rotation : uint8_t {
  kNone,   // also after the step `finish`
  kTrust,  // the old CAs sign; the old and the new are trusted
  kIssue,  // the new CAs sign; both are trusted
};

inline constexpr int kCertificateDays = 365, kCertificateDaysMax = 3650;

struct ClusterDescription {
  InitMembers members;
  std::map<std::string, bool> clients;  // true: the certificate names the client as its user
  std::vector<std::string> extra_hosts;
  std::map<std::string, std::vector<std::string>> member_hosts;  // by name; besides `extra_hosts`
  int days = kCertificateDays;
  std::map<std::string, int> folder_days;           // by folder, such as "clients/root"; they override `days`
  Settings settings;                                // of all members
  std::map<std::string, Settings> member_settings;  // by name; they override `settings`
  Rotation rotation = Rotation::kNone;

  // Without members, and with the default settings.
  static ClusterDescription initial();
};

// Whether the key has another value for each member.
bool is_individual(std::string_view key);
// Whether a description must not set the key: it follows from the members, or is meant for a single start.
bool is_reserved(std::string_view key);

// kInvalidArgument also for an unknown section, a reserved key, and settings of a member that is not listed.
base::Result<ClusterDescription> parse_description(std::string_view yaml);
std::string description_text(const ClusterDescription& description);

}  // namespace cli::utl
