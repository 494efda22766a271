#include "modes/utl/init/description.h"

#include <absl/strings/ascii.h>
#include <absl/strings/numbers.h>
#include <absl/strings/str_join.h>
#include <absl/strings/str_replace.h>

#include <algorithm>

#include "base/text/quote.h"
#include "base/text/split.h"
#include "modes/server/yaml.h"

namespace cli::utl {
namespace {

using base::Result;
using base::Status;
using YamlKind = YamlValue::Kind;

constexpr size_t kBlockDepthMax = 4;  // that of discovery-config.client.secure, plus one
constexpr std::string_view kUserKind = "user", kAnonymousKind = "no-common-name";

constexpr const char* kDescriptionHeader =
    R"(# The description of this cluster. After a change, run `etcdutl init` without members, and copy the folders it names.
# `settings` takes the keys of etcd's configuration file, for all members. `member-settings` has such a block for single
# members, below their names. The value null omits a key. The commands rewrite this file without your comments.
)";

Status bad_description(std::string text) { return Status(base::Code::kInvalidArgument, std::move(text)); }

bool is_scalar(const YamlValue& value) { return value.kind != YamlKind::kList && value.kind != YamlKind::kMap; }

std::string scalar_text(const YamlValue& value) {
  if (value.kind == YamlKind::kNull) return std::string(kNoValue);
  return value.kind == YamlKind::kString ? yaml_quoted(value.text) : value.text;
}

Status flatten(const YamlValue& block, const std::string& prefix, size_t depth, Settings& out) {
  if (block.kind == YamlKind::kNull) return {};
  if (block.kind != YamlKind::kMap || depth > kBlockDepthMax) {
    return bad_description("line " + std::to_string(block.line) + ": expected keys of a configuration file");
  }
  for (const auto& [name, value] : block.entries) {
    const std::string key = prefix + absl::AsciiStrToLower(name);
    if (value->kind == YamlKind::kMap) {
      if (Status nested = flatten(*value, key + ".", depth + 1, out); !nested.ok()) return nested;
      continue;
    }
    std::vector<std::string> items;
    for (const YamlValue::Shared& item : value->items) {
      if (!is_scalar(*item)) return bad_description(key + " must be a list of plain values");
      items.push_back(scalar_text(*item));
    }
    if (out.contains(key)) return bad_description("line " + std::to_string(value->line) + ": " + key + " is set twice");
    out[key] = is_scalar(*value) ? scalar_text(*value) : "[" + absl::StrJoin(items, ", ") + "]";
  }
  return {};
}

std::string key_text(const std::string& key) {
  const auto is_plain = [](char c) { return absl::ascii_isalnum(c) || c == '-'; };
  return !key.empty() && key[0] != '-' && std::ranges::all_of(key, is_plain) ? key : yaml_quoted(key);
}

Result<std::vector<std::string>> read_strings(const std::string& section, const YamlValue& list) {
  const auto is_string = [](const YamlValue::Shared& item) { return item->kind == YamlKind::kString; };
  if ((list.kind != YamlKind::kList && list.kind != YamlKind::kNull) || !std::ranges::all_of(list.items, is_string)) {
    return bad_description(section + " must be a list of strings");
  }
  std::vector<std::string> texts;
  texts.reserve(list.items.size());
  for (const YamlValue::Shared& item : list.items) texts.push_back(item->text);
  return texts;
}

Status read_members_section(const YamlValue& list, ClusterDescription& out) {
  const Result<std::vector<std::string>> texts = read_strings("members", list);
  Result<InitMembers> members = texts.ok() ? parse_members(*texts) : texts.status();
  if (!members.ok()) return members.status();
  out.members = std::move(*members);
  return check_distinct(out.members);
}

Status read_hosts(const YamlValue& list, std::vector<std::string>& out) {
  const Result<std::vector<std::string>> texts = read_strings("extra-hosts", list);
  if (!texts.ok()) return texts.status();
  for (const std::string& text : *texts) {
    const Result<std::string> host = canonical_host(text);
    if (!host.ok()) return host.status();
    out.push_back(*host);
  }
  return {};
}

Status read_days(const YamlValue& value, int& days) {
  if (absl::SimpleAtoi(value.text, &days) && days >= 1 && days <= kCertificateDaysMax) return {};
  return bad_description("line " + std::to_string(value.line) + ": days must be between 1 and " +
                         std::to_string(kCertificateDaysMax));
}

Status read_clients_section(const YamlValue& block, ClusterDescription& out) {
  for (const auto& [name, kind] : block.entries) {
    if (Status valid = check_client_name(name); !valid.ok()) return valid;
    if (kind->text != kUserKind && kind->text != kAnonymousKind) {
      return bad_description("the client " + name + " must be `user` or `no-common-name`");
    }
    out.clients[name] = kind->text == kUserKind;
  }
  return {};
}

Status read_settings_block(const YamlValue& block, Settings& out) {
  if (Status read = flatten(block, "", 0, out); !read.ok()) return read;
  for (const auto& [key, value] : out) {
    if (is_reserved(key)) return bad_description(key + " cannot be set here");
  }
  return {};
}

Status read_section(const std::string& name, const YamlValue& value, ClusterDescription& out) {
  if (name == "members") return read_members_section(value, out);
  if (name == "extra-hosts") return read_hosts(value, out.extra_hosts);
  if (name == "days") return read_days(value, out.days);
  if (name == "settings") return read_settings_block(value, out.settings);
  if (name == "ca-rotation") {
    if (value.text != "trust" && value.text != "issue") return bad_description("ca-rotation must be `trust` or `issue`");
    out.rotation = value.text == "trust" ? Rotation::kTrust : Rotation::kIssue;
    return {};
  }
  if (name != "clients" && name != "member-settings" && name != "member-hosts" && name != "folder-days") {
    return bad_description("unknown section " + base::flags::quote(name) + "; a setting goes below `settings`, indented");
  }
  if (value.kind != YamlKind::kMap && value.kind != YamlKind::kNull) return bad_description(name + " must be a block of names");
  if (name == "clients") return read_clients_section(value, out);
  for (const auto& [member, block] : value.entries) {
    Status read = name == "member-hosts"  ? read_hosts(*block, out.member_hosts[member])
                  : name == "folder-days" ? read_days(*block, out.folder_days[member])
                                          : read_settings_block(*block, out.member_settings[member]);
    if (!read.ok()) return read;
  }
  return {};
}

}  // namespace

std::string yaml_quoted(std::string_view text) {
  if (std::ranges::any_of(text, absl::ascii_iscntrl)) return base::flags::quote(text);
  return "'" + absl::StrReplaceAll(std::string(text), {{"'", "''"}}) + "'";
}

Result<Settings> parse_settings(std::string_view yaml) {
  const Result<YamlValue::Shared> root = read_yaml(yaml);
  Settings settings;
  const Status read = root.ok() ? flatten(**root, "", 0, settings) : root.status();
  if (!read.ok()) return read;
  return settings;
}

// The keys of a block are adjacent, because the map is sorted.
std::string settings_text(const Settings& settings, size_t depth) {
  std::string text;
  std::vector<std::string> open;
  for (const auto& [key, value] : settings) {
    std::vector<std::string> path = base::split(key, '.');
    const auto shared = static_cast<size_t>(std::ranges::mismatch(path, open).in1 - path.begin());
    for (size_t i = std::min(shared, path.size() - 1); i < path.size(); ++i) {
      text += std::string(2 * (depth + i), ' ') + key_text(path[i]) + (i + 1 < path.size() ? ":\n" : ": " + value + "\n");
    }
    path.pop_back();
    open = std::move(path);
  }
  return text;
}

ClusterDescription ClusterDescription::initial() {
  ClusterDescription description;
  description.settings = {{"auto-compaction-mode", "'periodic'"}, {"auto-compaction-retention", "'1h'"}};
  return description;
}

bool is_individual(std::string_view key) {
  return key == "name" || key == "advertise-client-urls" || key == "initial-advertise-peer-urls";
}

bool is_reserved(std::string_view key) { return key == "initial-cluster" || key == "force-new-cluster"; }

Result<ClusterDescription> parse_description(std::string_view yaml) {
  const Result<YamlValue::Shared> root = read_yaml(yaml, /*is_strict=*/true);
  if (!root.ok()) return root.status();
  ClusterDescription description;
  for (const auto& [name, value] : (*root)->entries) {
    if (Status read = read_section(name, *value, description); !read.ok()) return read;
  }
  if (description.members.empty()) return bad_description("it lists no members");
  for (const auto& [key, value] : description.settings) {
    if (is_individual(key)) return bad_description(key + " cannot be the same for all members");
  }
  for (const auto& [name, settings] : description.member_settings) {
    if (std::ranges::count(description.members, name, &InitMember::name) > 0) continue;
    return bad_description("member-settings names " + base::flags::quote(name) + ", which is no member");
  }
  return description;
}

// `settings` comes last, so that a line can be appended to it.
std::string description_text(const ClusterDescription& description) {
  std::string text = kDescriptionHeader;
  if (description.rotation != Rotation::kNone) {
    text += description.rotation == Rotation::kTrust ? "ca-rotation: trust\n" : "ca-rotation: issue\n";
  }
  text += "members:\n";
  for (const InitMember& member : description.members) text += "  - " + yaml_quoted(member.text()) + "\n";
  text += "extra-hosts:\n";
  for (const std::string& host : description.extra_hosts) text += "  - " + yaml_quoted(host) + "\n";
  // These sections are written only if they are needed.
  if (!description.member_hosts.empty()) text += "member-hosts:\n";
  for (const auto& [name, hosts] : description.member_hosts) {
    text += "  " + yaml_quoted(name) + ":\n";
    for (const std::string& host : hosts) text += "    - " + yaml_quoted(host) + "\n";
  }
  if (description.days != kCertificateDays) text += "days: " + std::to_string(description.days) + "\n";
  if (!description.folder_days.empty()) text += "folder-days:\n";
  for (const auto& [folder, days] : description.folder_days)
    text += "  " + yaml_quoted(folder) + ": " + std::to_string(days) + "\n";
  text += "clients:\n";
  for (const auto& [name, is_user] : description.clients) {
    text += "  " + yaml_quoted(name) + ": " + std::string(is_user ? kUserKind : kAnonymousKind) + "\n";
  }
  text += "member-settings:\n";
  for (const auto& [name, settings] : description.member_settings) {
    if (!settings.empty()) text += "  " + yaml_quoted(name) + ":\n" + settings_text(settings, 2);
  }
  return text + "settings:\n" + settings_text(description.settings, 1);
}

}  // namespace cli::utl
