#include "backup/s3/aws_config.h"

#include <absl/strings/ascii.h>
#include <absl/strings/str_replace.h>

#include <cstdlib>

#include "base/key_file.h"
#include "base/text/split.h"
#include "base/text/trimmed.h"
#include "io/real_disk.h"

namespace backup {
namespace {

using base::Code;
using base::Result;
using base::Status;

constexpr size_t kIniBytesMax = 1u << 20;

using IniFile = std::map<std::string, IniSection>;

// `[ profile  "a" ]  # comment` gives `profile a`.
std::string section_name(std::string_view line) {
  const std::string_view inside = base::trimmed(line.substr(1, line.find(']') - 1));
  const size_t blank = inside.find_first_of(" \t");
  if (blank == std::string_view::npos) return std::string(inside);
  return std::string(inside.substr(0, blank)) + " " + std::string(base::trimmed(inside.substr(blank), " \t\"'"));
}

// Drops a trailing comment and enclosing quotes, as the AWS SDK for Go does. A `#` or `;` starts a comment only after a blank.
std::string_view plain_value(std::string_view text) {
  for (const char* comment : {" #", " ;", "\t#", "\t;"}) text = text.substr(0, text.find(comment));
  text = base::trimmed(text);
  const bool is_quoted = text.size() >= 2 && text.front() == text.back() && (text.front() == '"' || text.front() == '\'');
  return is_quoted ? text.substr(1, text.size() - 2) : text;
}

IniFile parse_ini(std::string_view text) {
  IniFile file;
  IniSection* section = nullptr;
  std::string parent;  // the last key without a value, with a dot appended
  size_t parent_indent = 0;
  // A lone CR ends a line, and text that was pasted from a web page has no-break spaces.
  const std::string plain = absl::StrReplaceAll(std::string(text), {{"\r\n", "\n"}, {"\r", "\n"}, {"\xc2\xa0", " "}});
  for (const std::string& raw : base::split(plain, '\n')) {
    const std::string_view line = base::trimmed(raw);
    if (line.starts_with('#') || line.starts_with(';')) continue;
    if (line.starts_with('[')) {
      section = &file[section_name(line)];
      parent.clear();
      continue;
    }
    const size_t equals = line.find_first_of("=:");
    if (section == nullptr || equals == std::string_view::npos) continue;
    const std::string key = absl::AsciiStrToLower(std::string(base::trimmed(line.substr(0, equals))));
    const std::string_view rest = line.substr(equals + 1);
    // The shell interprets the quotes and comments of a command.
    const std::string_view value = key == "credential_process" ? base::trimmed(rest) : plain_value(rest);
    const size_t indent = raw.find_first_not_of(" \t");
    if (indent <= parent_indent) parent.clear();
    if (parent.empty() && value.empty()) {
      parent = key + ".";
      parent_indent = indent;
    } else {
      (*section)[parent + key] = value;
    }
  }
  return file;
}

// `name` is the variable that overrides the file's location below the home directory.
Result<IniFile> read_ini(const Variable& variable, const char* name, const char* below_home, std::string* path) {
  const std::string named = variable(name);
  *path = named.empty() ? variable("HOME") + below_home : named;
  if (named.starts_with("~/")) *path = variable("HOME") + named.substr(1);
  io::RealDisk disk;
  const Result<std::string> text = io::read_file(disk, *path, kIniBytesMax);
  if (text.ok()) {
    const Result<std::string> decoded = base::decode_key_text(*text, *path);
    if (!decoded.ok()) return decoded.status();
    return parse_ini(*decoded);
  }
  const Code code = text.status().code();
  if (named.empty() || (code != Code::kPermissionDenied && code != Code::kResourceExhausted)) return IniFile();
  return Status(Code::kInvalidArgument, std::string(name) + ": " + std::string(text.status().text()));
}

bool says_true(const std::string& value) { return absl::AsciiStrToLower(value) == "true"; }

// AWS's tools disagree on values such as 1, and a wrong guess would bypass a FIPS endpoint.
Result<bool> read_switch(const Variable& variable, const AwsProfile& profile, const char* name, const std::string& key) {
  const std::string value = absl::AsciiStrToLower(profile_value(variable, profile, name, key));
  if (value.empty() || value == "true" || value == "false") return value == "true";
  return Status(Code::kInvalidArgument, (variable(name).empty() ? key : name) + " must be true or false");
}

}  // namespace

std::string variable_of_process(const char* name) {
  const char* value = std::getenv(name);
  return value != nullptr ? value : "";
}

std::string setting(const IniSection& section, const std::string& key) {
  const auto found = section.find(key);
  return found == section.end() ? std::string() : found->second;
}

Result<AwsProfile> read_aws_profile(const Variable& variable) {
  AwsProfile profile;
  const std::string named = variable("AWS_PROFILE"), legacy = variable("AWS_DEFAULT_PROFILE");
  profile.name = !named.empty() ? named : !legacy.empty() ? legacy : "default";
  std::string config_path;
  Result<IniFile> config = read_ini(variable, "AWS_CONFIG_FILE", "/.aws/config", &config_path);
  if (!config.ok()) return config.status();
  Result<IniFile> keys = read_ini(variable, "AWS_SHARED_CREDENTIALS_FILE", "/.aws/credentials", &profile.credentials_path);
  if (!keys.ok()) return keys.status();
  if (!legacy.empty() && legacy != profile.name) {
    // botocore prefers one, and other AWS tools the other.
    profile.selection = Status(Code::kUnauthenticated, "AWS_PROFILE and AWS_DEFAULT_PROFILE name different profiles");
  } else if (!(named + legacy).empty() && !keys->contains(profile.name) && !config->contains("profile " + profile.name) &&
             (profile.name != "default" || !config->contains("default"))) {
    profile.selection = Status(Code::kUnauthenticated, std::string(named.empty() ? "AWS_DEFAULT_PROFILE" : "AWS_PROFILE") +
                                                           " names a profile that does not exist: there is no [" +
                                                           profile.name + "] in " + profile.credentials_path +
                                                           " and no [profile " + profile.name + "] in " + config_path);
  }
  profile.credentials = (*keys)[profile.name];
  profile.config = (*config)["profile " + profile.name];
  if (profile.name == "default") profile.config.merge((*config)["default"]);
  if (const std::string services = setting(profile.config, "services"); !services.empty()) {
    const auto found = config->find("services " + services);
    if (found == config->end()) {
      return Status(Code::kInvalidArgument,
                    config_path + ": profile " + profile.name + " refers to [services " + services + "], which is missing");
    }
    profile.services = found->second;
  }
  return profile;
}

std::string profile_value(const Variable& variable, const AwsProfile& profile, const char* name, const std::string& key) {
  std::string value = name == nullptr ? "" : variable(name);
  if (value.empty()) value = setting(profile.credentials, key);
  return value.empty() ? setting(profile.config, key) : value;
}

std::string configured_endpoint(const Variable& variable, const AwsProfile& profile, const std::string& service,
                                const char* service_variable) {
  if (says_true(profile_value(variable, profile, "AWS_IGNORE_CONFIGURED_ENDPOINT_URLS", "ignore_configured_endpoint_urls")))
    return {};
  const std::string nested = service + ".endpoint_url";
  for (const std::string& url : {variable(service_variable), variable("AWS_ENDPOINT_URL"), setting(profile.services, nested),
                                 setting(profile.config, nested), setting(profile.config, "endpoint_url")}) {
    if (!url.empty()) return url;
  }
  return {};
}

Result<std::string> amazon_host(const Variable& variable, const AwsProfile& profile, const std::string& service,
                                const std::string& region) {
  const Result<bool> fips = read_switch(variable, profile, "AWS_USE_FIPS_ENDPOINT", "use_fips_endpoint");
  if (!fips.ok()) return fips.status();
  const Result<bool> dual_stack = read_switch(variable, profile, "AWS_USE_DUALSTACK_ENDPOINT", "use_dualstack_endpoint");
  if (!dual_stack.ok()) return dual_stack.status();
  const std::string place = plain_region(region);
  const bool is_fips = *fips || place != region, is_china = place.starts_with("cn-");
  if (is_fips && is_china) return Status(Code::kInvalidArgument, "region " + place + " has no FIPS endpoints");
  const std::string name = service + (is_fips ? "-fips." : "."), domain = is_china ? ".amazonaws.com.cn" : ".amazonaws.com";
  if (service == "s3") {
    const bool is_dual_stack = *dual_stack || says_true(setting(profile.config, "s3.use_dualstack_endpoint"));
    return name + (is_dual_stack ? "dualstack." : "") + place + domain;
  }
  if (*dual_stack) return name + place + (is_china ? ".api.amazonwebservices.com.cn" : ".api.aws");
  // In GovCloud, the ordinary STS endpoint is the FIPS one.
  return (place.starts_with("us-gov-") ? service + "." : name) + place + domain;
}

std::string plain_region(const std::string& region) { return absl::StrReplaceAll(region, {{"fips-", ""}, {"-fips", ""}}); }

}  // namespace backup
