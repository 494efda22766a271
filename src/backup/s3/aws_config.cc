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
    const size_t equals = line.find('=');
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
  io::RealDisk disk;
  const Result<std::string> text = io::read_file(disk, *path, kIniBytesMax);
  if (text.ok()) return parse_ini(base::decode_key_text(*text));
  const Code code = text.status().code();
  if (named.empty() || (code != Code::kPermissionDenied && code != Code::kResourceExhausted)) return IniFile();
  return Status(Code::kInvalidArgument, std::string(name) + ": " + std::string(text.status().text()));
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
  profile.name = variable("AWS_PROFILE");
  if (profile.name.empty()) profile.name = "default";
  std::string config_path;
  Result<IniFile> config = read_ini(variable, "AWS_CONFIG_FILE", "/.aws/config", &config_path);
  if (!config.ok()) return config.status();
  Result<IniFile> keys = read_ini(variable, "AWS_SHARED_CREDENTIALS_FILE", "/.aws/credentials", &profile.credentials_path);
  if (!keys.ok()) return keys.status();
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

std::string configured_endpoint(const Variable& variable, const AwsProfile& profile, const std::string& service,
                                const char* service_variable) {
  const std::string nested = service + ".endpoint_url";
  for (const std::string& url : {variable(service_variable), variable("AWS_ENDPOINT_URL"), setting(profile.services, nested),
                                 setting(profile.config, nested), setting(profile.config, "endpoint_url")}) {
    if (!url.empty()) return url;
  }
  return {};
}

std::string amazon_host(const std::string& service, const std::string& region) {
  return service + "." + region + ".amazonaws.com" + (region.starts_with("cn-") ? ".cn" : "");
}

}  // namespace backup
