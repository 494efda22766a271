#include "backup/s3/s3_settings.h"

#include <cstdlib>
#include <map>

#include "base/text/percent.h"
#include "base/text/split.h"
#include "base/text/trimmed.h"
#include "io/real_disk.h"

namespace backup {
namespace {

using base::Code;
using base::Result;
using base::Status;

constexpr size_t kFileBytesMax = 1u << 20;
constexpr std::string_view kScheme = "s3://";

// The settings of a section of an ini file; indented ones count as their section's. None: no such file, or not in it.
std::map<std::string, std::string> read_section(const std::string& path, const std::string& section) {
  io::RealDisk disk;
  const Result<std::string> text = io::read_file(disk, path, kFileBytesMax);
  std::map<std::string, std::string> settings;
  if (!text.ok()) return settings;
  bool inside = false;
  for (const std::string& raw : base::split(*text, '\n')) {
    const std::string_view line = base::trimmed(raw);
    if (line.starts_with('#') || line.starts_with(';')) continue;
    if (line.starts_with('[')) inside = line == "[" + section + "]";
    const size_t equals = line.find('=');
    if (inside && equals != std::string_view::npos) {
      settings[std::string(base::trimmed(line.substr(0, equals)))] = base::trimmed(line.substr(equals + 1));
    }
  }
  return settings;
}

std::string first(const Variable& variable, const char* one, const char* other) {
  const std::string value = variable(one);
  return value.empty() ? variable(other) : value;
}

std::string profile_of(const Variable& variable) {
  const std::string profile = variable("AWS_PROFILE");
  return profile.empty() ? "default" : profile;
}

std::string file_of(const Variable& variable, const char* name, const char* below_home) {
  const std::string path = variable(name);
  return path.empty() ? variable("HOME") + below_home : path;
}

std::map<std::string, std::string> read_config(const Variable& variable) {
  const std::string profile = profile_of(variable);
  return read_section(file_of(variable, "AWS_CONFIG_FILE", "/.aws/config"),
                      profile == "default" ? profile : "profile " + profile);
}

Status invalid(const std::string& text) { return Status(Code::kInvalidArgument, text); }

// Where a service is: its scheme, host and path. Refused without being shown: there may be a password in it.
Status read_endpoint(const std::string& endpoint, S3Settings& out) {
  constexpr std::string_view kTls = "https://", kClear = "http://";
  out.is_tls = endpoint.starts_with(kTls);
  if (!out.is_tls && !endpoint.starts_with(kClear)) return invalid("the endpoint of S3 must begin with http:// or https://");
  const std::string rest = endpoint.substr(out.is_tls ? kTls.size() : kClear.size());
  const size_t slash = rest.find('/');
  out.host = rest.substr(0, slash);
  if (out.host.empty() || rest.find_first_of("@?# ") != std::string::npos) {
    return invalid("the endpoint of S3 must be a scheme, a host and perhaps a port, and nothing else");
  }
  out.path = slash == std::string::npos ? "/" : rest.substr(slash);
  if (!out.path.ends_with('/')) out.path += '/';
  return {};
}

}  // namespace

std::string variable_of_process(const char* name) {
  const char* value = std::getenv(name);
  return value != nullptr ? value : "";
}

Result<S3Settings> read_s3_settings(const std::string& url, const Variable& variable) {
  const std::string rest = url.substr(kScheme.size());
  if (rest.find('@') != std::string::npos) {
    return invalid("no credentials belong into the URL of a backup: see AWS_ACCESS_KEY_ID and AWS_SHARED_CREDENTIALS_FILE");
  }
  const size_t question = rest.find('?');
  const std::string where = rest.substr(0, question);
  const size_t slash = where.find('/');
  S3Settings out;
  out.bucket = where.substr(0, slash);
  if (out.bucket.empty()) return invalid("s3://bucket/prefix needs a bucket");
  for (const std::string& part : base::split(slash == std::string::npos ? "" : where.substr(slash), '/')) {
    if (!part.empty()) out.prefix += part + "/";
  }
  std::map<std::string, std::string> config = read_config(variable);
  const std::string endpoint = first(variable, "AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL");
  const std::string region = first(variable, "AWS_REGION", "AWS_DEFAULT_REGION");
  if (!endpoint.empty()) config["endpoint_url"] = endpoint;
  if (!region.empty()) config["region"] = region;
  for (const std::string& pair : base::split(question == std::string::npos ? "" : rest.substr(question + 1), '&')) {
    const size_t equals = pair.find('=');
    const std::string name = pair.substr(0, equals),
                      value = equals == std::string::npos ? "" : base::percent_decoded(pair.substr(equals + 1));
    if (name == "endpoint") {
      config["endpoint_url"] = value;
    } else if (name == "region") {
      config["region"] = value;
    } else if (name == "path-style" && (value == "true" || value == "false")) {
      config["addressing_style"] = value == "true" ? "path" : "virtual";
    } else if (!pair.empty()) {
      return invalid("the URL of a backup may say endpoint=, region= and path-style=true or false behind the question mark");
    }
  }
  out.region = config["region"].empty() ? "us-east-1" : config["region"];
  out.ca_file = variable("AWS_CA_BUNDLE");
  const std::string& style = config["addressing_style"];
  const bool amazon = config["endpoint_url"].empty();
  if (amazon) {
    out.host = "s3." + out.region + ".amazonaws.com" + (out.region.starts_with("cn-") ? ".cn" : "");
  } else if (Status read = read_endpoint(config["endpoint_url"], out); !read.ok()) {
    return read;
  }
  // A certificate for *.host has no name of a bucket with dots in it.
  const bool in_path = style == "path" || (style != "virtual" && (!amazon || out.bucket.find('.') != std::string::npos));
  if (in_path) {
    out.path += base::percent_encoded(out.bucket) + "/";
  } else {
    out.host.insert(0, out.bucket + ".");
  }
  return out;
}

Result<Credentials> find_credentials(const Variable& variable) {
  Credentials out{variable("AWS_ACCESS_KEY_ID"), variable("AWS_SECRET_ACCESS_KEY"), variable("AWS_SESSION_TOKEN")};
  const std::string path = file_of(variable, "AWS_SHARED_CREDENTIALS_FILE", "/.aws/credentials");
  for (const bool shared : {true, false}) {
    if (!out.key_id.empty() && !out.secret.empty()) return out;
    std::map<std::string, std::string> found = shared ? read_section(path, profile_of(variable)) : read_config(variable);
    out = {found["aws_access_key_id"], found["aws_secret_access_key"], found["aws_session_token"]};
  }
  if (!out.key_id.empty() && !out.secret.empty()) return out;
  return Status(Code::kUnauthenticated,
                "there are no credentials for S3: neither AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, nor [" +
                    profile_of(variable) + "] in " + path);
}

}  // namespace backup
