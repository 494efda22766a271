#include "backup/s3/s3_settings.h"

#include <algorithm>
#include <array>

#include "backup/s3/http_route.h"
#include "base/flags.h"
#include "base/text/percent.h"
#include "base/text/split.h"

namespace backup {
namespace {

using base::Code;
using base::Result;
using base::Status;

constexpr std::string_view kScheme = "s3://";
constexpr std::array<std::string_view, 7> kUrlOptions = {"endpoint",       "region",        "path-style", "sse",
                                                         "sse-kms-key-id", "instance-role", "timeout"};
constexpr base::Duration kStallTimeoutMax = std::chrono::hours(1);

Status invalid(const std::string& text) { return Status(Code::kInvalidArgument, text); }

std::string first_set(std::initializer_list<std::string> values) {
  const auto* const found = std::ranges::find_if(values, [](const std::string& value) { return !value.empty(); });
  return found == values.end() ? std::string() : *found;
}

Result<IniSection> parse_url_options(std::string_view query) {
  IniSection options;
  for (const std::string& pair : base::split(query, '&')) {
    if (pair.empty()) continue;
    const size_t equals = pair.find('=');
    const std::string name = pair.substr(0, equals);
    const std::string value = equals == std::string::npos ? "" : base::percent_decoded(pair.substr(equals + 1));
    if (std::ranges::find(kUrlOptions, name) == kUrlOptions.end()) {
      return invalid(
          "unknown option in the backup URL; the options are endpoint, region, path-style, sse, sse-kms-key-id, instance-role "
          "and timeout");
    }
    if ((name == "path-style" || name == "instance-role") && value != "true" && value != "false") {
      return invalid(name + " in the backup URL must be true or false");
    }
    options[name] = value;
  }
  return options;
}

// The error does not show the endpoint, which may hold a password.
Status read_endpoint(const std::string& endpoint, S3Settings& out) {
  const std::optional<HttpUrl> url = parse_http_url(endpoint);
  if (!url || endpoint.find_first_of("@?# ") != std::string::npos) {
    return invalid("the S3 endpoint must have the form http://host[:port][/path] or https://host[:port][/path]");
  }
  out.is_tls = url->address.is_tls();
  out.host = url->address.authority;
  out.path = url->target + (url->target.ends_with('/') ? "" : "/");
  return {};
}

Status read_encryption(const IniSection& options, S3Settings& out) {
  const std::string key_id = setting(options, "sse-kms-key-id");
  const std::string method = first_set({setting(options, "sse"), key_id.empty() ? "" : "aws:kms"});
  if (method.empty()) return {};
  if (method != "AES256" && method != "aws:kms" && method != "aws:kms:dsse") {
    return invalid("sse in the backup URL must be AES256, aws:kms or aws:kms:dsse");
  }
  if (method == "AES256" && !key_id.empty()) return invalid("sse-kms-key-id needs sse=aws:kms or sse=aws:kms:dsse");
  out.encryption_headers.emplace_back("x-amz-server-side-encryption", method);
  if (!key_id.empty()) out.encryption_headers.emplace_back("x-amz-server-side-encryption-aws-kms-key-id", key_id);
  return {};
}

Status read_timeout(const std::string& text, S3Settings& out) {
  if (text.empty()) return {};
  const Result<int64_t> ns = base::flags::parse_duration(text);
  if (!ns.ok() || *ns <= 0 || base::Duration(*ns) > kStallTimeoutMax) {
    return invalid("timeout in the backup URL must be a positive duration of at most 1h, such as 30s");
  }
  out.stall_timeout = base::Duration(*ns);
  return {};
}

}  // namespace

Result<S3Settings> read_s3_settings(const std::string& url, const Variable& variable) {
  const std::string rest = url.substr(kScheme.size());
  if (rest.find('@') != std::string::npos) {
    return invalid("the backup URL must not contain credentials: use AWS_ACCESS_KEY_ID or AWS_SHARED_CREDENTIALS_FILE");
  }
  const size_t query_start = rest.find('?');
  const std::string location = rest.substr(0, query_start);
  const size_t slash = location.find('/');
  S3Settings out;
  out.bucket = location.substr(0, slash);
  if (out.bucket.empty()) return invalid("s3://bucket/prefix needs a bucket");
  for (const std::string& part : base::split(slash == std::string::npos ? "" : location.substr(slash), '/')) {
    if (!part.empty()) out.prefix += part + "/";
  }
  const Result<IniSection> options = parse_url_options(query_start == std::string::npos ? "" : rest.substr(query_start + 1));
  if (!options.ok()) return options.status();
  const Result<AwsProfile> profile = read_aws_profile(variable);
  if (!profile.ok()) return profile.status();
  const IniSection& config = profile->config;

  out.given_region = first_set({setting(*options, "region"), variable("AWS_REGION"), variable("AWS_DEFAULT_REGION"),
                                setting(config, "region"), "us-east-1"});
  out.region = out.given_region;
  out.ca_file = first_set({variable("AWS_CA_BUNDLE"), setting(config, "ca_bundle")});
  out.instance_role = setting(*options, "instance-role") == "true";
  if (Status read = read_encryption(*options, out); !read.ok()) return read;
  if (Status read = read_timeout(setting(*options, "timeout"), out); !read.ok()) return read;

  const std::string endpoint =
      first_set({setting(*options, "endpoint"), configured_endpoint(variable, *profile, "s3", "AWS_ENDPOINT_URL_S3")});
  if (endpoint.empty()) {
    const Result<std::string> host = amazon_host(variable, *profile, "s3", out.given_region);
    if (!host.ok()) return host.status();
    out.host = *host;
    out.region = plain_region(out.given_region);
  } else if (Status read = read_endpoint(endpoint, out); !read.ok()) {
    return read;
  }
  std::string style = first_set({setting(profile->services, "s3.addressing_style"), setting(config, "s3.addressing_style"),
                                 setting(config, "addressing_style")});
  if (options->contains("path-style")) style = setting(*options, "path-style") == "true" ? "path" : "virtual";
  // A wildcard certificate does not cover a bucket name that contains dots.
  if (style == "path" || (style != "virtual" && (!endpoint.empty() || out.bucket.find('.') != std::string::npos))) {
    out.path += base::percent_encoded(out.bucket) + "/";
  } else {
    out.host.insert(0, out.bucket + ".");
  }
  return out;
}

}  // namespace backup
