#include "backup/s3/s3_credentials.h"

#include <absl/strings/ascii.h>
#include <absl/time/time.h>

#include <algorithm>
#include <pugixml.hpp>

#include "backup/s3/credential_process.h"
#include "base/brief_log.h"
#include "base/json/document.h"
#include "base/log.h"
#include "base/text/trimmed.h"
#include "io/real_disk.h"
#include "net/url.h"

namespace backup {
namespace {

using base::Code;
using base::Result;
using base::Status;
using SourceKind = CredentialSource::Kind;

constexpr size_t kTokenBytesMax = 64u << 10;  // of a token file, and of a response with credentials
constexpr int64_t kRefreshMarginS = 15 * 60;  // refresh this long before the expiry, or halfway to it if that is later
constexpr int64_t kRefreshRetryS = 10;
constexpr int64_t kUnlimitedLifetimeS = 3600;  // assumed for credentials without an expiry
constexpr auto kLocalAgentTimeout = std::chrono::seconds(5);
constexpr auto kCredentialProcessTimeout = std::chrono::minutes(1);
constexpr const char* kEcsAgentUrl = "http://169.254.170.2";
constexpr const char* kInstanceMetadataUrl = "http://169.254.169.254";
constexpr const char* kInstanceMetadataUrlV6 = "http://[fd00:ec2::254]";

// --- choosing the source ---

Status misconfigured(const std::string& text) { return Status(Code::kUnauthenticated, text); }

// A key id without its secret is refused, because the next source would be another identity.
Result<CredentialSource> static_source(Credentials keys, const std::string& missing_secret) {
  if (keys.secret.empty()) return misconfigured(missing_secret);
  CredentialSource source;
  source.keys = std::move(keys);
  return source;
}

Result<CredentialSource> keys_of_profile(const IniSection& section, const std::string& name) {
  const std::string token = setting(section, "aws_session_token");
  Credentials keys{setting(section, "aws_access_key_id"), setting(section, "aws_secret_access_key"),
                   token.empty() ? setting(section, "aws_security_token") : token};
  return static_source(std::move(keys), "profile " + name + " has aws_access_key_id, but no aws_secret_access_key beside it");
}

// Refuses a profile that has one of `keys`. Falling through to the next source would use another identity than it asks for.
Status refuse_settings(const Variable& variable, const AwsProfile& profile, std::initializer_list<const char*> keys) {
  for (const char* key : keys) {
    if (profile_value(variable, profile, nullptr, key).empty()) continue;
    return misconfigured("profile " + profile.name + " uses " + key +
                         ", which is not supported; use another profile with `credential_process = aws configure "
                         "export-credentials --profile " +
                         profile.name + "`");
  }
  return {};
}

Result<CredentialSource> remote_source(SourceKind kind, const std::string& url, const std::string& description) {
  std::optional<HttpUrl> endpoint = parse_http_url(url);
  if (!endpoint) return misconfigured(description + " is not an http:// or https:// URL");
  CredentialSource source;
  source.kind = kind;
  source.endpoint = std::move(*endpoint);
  return source;
}

Result<CredentialSource> web_identity_source(const Variable& variable, const AwsProfile& profile, const std::string& region,
                                             const std::string& token_file) {
  std::string url = configured_endpoint(variable, profile, "sts", "AWS_ENDPOINT_URL_STS");
  if (url.empty()) {
    const Result<std::string> host = amazon_host(variable, profile, "sts", region);
    if (!host.ok()) return misconfigured(std::string(host.status().text()));
    url = "https://" + *host;
  }
  Result<CredentialSource> source = remote_source(SourceKind::kWebIdentity, url, "the STS endpoint");
  if (!source.ok()) return source;
  source->token_file = token_file;
  source->role_arn = profile_value(variable, profile, "AWS_ROLE_ARN", "role_arn");
  source->session_name = profile_value(variable, profile, "AWS_ROLE_SESSION_NAME", "role_session_name");
  if (source->session_name.empty()) source->session_name = "etcd-backup";
  if (source->role_arn.empty()) return misconfigured("a web identity token file is configured, but AWS_ROLE_ARN is not set");
  return source;
}

// Plain HTTP may carry credentials only from this machine, or from the link-local agents of ECS and EKS.
bool is_container_agent(const std::string& host) {
  return host == "localhost" || host == "::1" || (net::is_ip(host) && host.starts_with("127.")) || host == "169.254.170.2" ||
         host == "169.254.170.23" || host == "fd00:ec2::23";
}

Result<CredentialSource> container_source(const Variable& variable, const std::string& url) {
  Result<CredentialSource> source = remote_source(SourceKind::kContainer, url, "the container credentials URI");
  if (!source.ok()) return source;
  if (!source->endpoint.address.is_tls() && !is_container_agent(source->endpoint.address.host)) {
    return misconfigured("the container credentials URI must use https, a loopback address, or the agent of ECS or EKS");
  }
  source->token = variable("AWS_CONTAINER_AUTHORIZATION_TOKEN");
  source->token_file = variable("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE");
  return source;
}

Result<CredentialSource> instance_role_source(const Variable& variable, const AwsProfile& profile) {
  std::string url = profile_value(variable, profile, "AWS_EC2_METADATA_SERVICE_ENDPOINT", "ec2_metadata_service_endpoint");
  const std::string mode =
      profile_value(variable, profile, "AWS_EC2_METADATA_SERVICE_ENDPOINT_MODE", "ec2_metadata_service_endpoint_mode");
  if (url.empty()) url = absl::AsciiStrToLower(mode) == "ipv6" ? kInstanceMetadataUrlV6 : kInstanceMetadataUrl;
  return remote_source(SourceKind::kInstanceRole, url, "the instance metadata endpoint");
}

// --- fetching temporary credentials ---

struct TemporaryCredentials {
  Credentials keys;
  std::optional<int64_t> expires_at_s;
};

Result<TemporaryCredentials> make_temporary_credentials(Credentials keys, const std::string& expiration) {
  if (keys.key_id.empty() || keys.secret.empty()) return misconfigured("the response lacks AccessKeyId or SecretAccessKey");
  const std::optional<int64_t> expires_at_s = parse_aws_time(expiration);
  if (!expiration.empty() && !expires_at_s) return misconfigured("Expiration is not an RFC 3339 time");
  return TemporaryCredentials{std::move(keys), expires_at_s};
}

Result<TemporaryCredentials> from_json(const Result<std::string>& text, SourceKind kind) {
  if (!text.ok()) return text.status();
  const nlohmann::json object = base::parse_json(*text);
  if (!object.is_object()) return misconfigured("the response is not a JSON object");
  const auto field = [&](const char* name) {
    const auto found = object.find(name);
    return found != object.end() && found->is_string() ? found->get<std::string>() : std::string();
  };
  const bool process = kind == SourceKind::kProcess;
  if (process && (!object.contains("Version") || object["Version"] != 1)) return misconfigured("Version must be 1");
  return make_temporary_credentials({field("AccessKeyId"), field("SecretAccessKey"), field(process ? "SessionToken" : "Token")},
                                    field("Expiration"));
}

// The file is read for every refresh, because Kubernetes rotates it.
Result<std::string> read_token(const CredentialSource& source) {
  if (source.token_file.empty()) return source.token;
  io::RealDisk disk;
  const Result<std::string> text = io::read_file(disk, source.token_file, kTokenBytesMax);
  if (!text.ok()) return text.status();
  const std::string token(base::trimmed(*text));
  if (token.empty()) return misconfigured(source.token_file + " is empty");
  return token;
}

peer::Question request_to(const HttpUrl& endpoint) {
  peer::Question request;
  request.address = endpoint.address;
  request.target = endpoint.target;
  request.answer_bytes_max = kTokenBytesMax;
  return request;
}

// kUnavailable makes the S3 client retry. STS sends these error codes with status 400, and AWS's SDKs retry them.
Status http_failure(int status, const std::string& error_code) {
  constexpr std::array<std::string_view, 4> kPassing{"Throttling", "ThrottlingException", "RequestLimitExceeded",
                                                     "IDPCommunicationError"};
  const bool is_passing = status >= 500 || status == 429 || std::ranges::contains(kPassing, error_code);
  return Status(is_passing ? Code::kUnavailable : Code::kUnauthenticated,
                "HTTP status " + std::to_string(status) + (error_code.empty() ? "" : ", " + error_code));
}

// The body of a 200 response from an agent on this machine or its link, which no proxy can reach.
Result<std::string> query_local_agent(BlockingHttp& http, peer::Question request) {
  const HttpOptions direct{kLocalAgentTimeout, false, false};
  Result<peer::Answer> response = http.call(std::move(request), direct);
  if (!response.ok()) return response.status();
  if (response->status != 200) return http_failure(response->status, "");
  return std::move(response->body);
}

// AssumeRoleWithWebIdentity is not signed: the token is the proof.
Result<TemporaryCredentials> assume_role(BlockingHttp& http, const CredentialSource& source, base::Duration timeout) {
  const Result<std::string> token = read_token(source);
  if (!token.ok()) return token.status();
  peer::Question request = request_to(source.endpoint);
  request.method = "POST";
  request.fields.emplace_back("Content-Type", "application/x-www-form-urlencoded");
  request.body = query_text({{"Action", "AssumeRoleWithWebIdentity"},
                             {"RoleArn", source.role_arn},
                             {"RoleSessionName", source.session_name},
                             {"Version", "2011-06-15"},
                             {"WebIdentityToken", *token}});
  const HttpOptions once{timeout, true, false};
  const Result<peer::Answer> response = http.call(std::move(request), once);
  if (!response.ok()) return response.status();
  pugi::xml_document xml;
  (void)xml.load_buffer(response->body.data(), response->body.size());
  const pugi::xml_node root = xml.document_element();
  if (response->status != 200) return http_failure(response->status, root.child("Error").child_value("Code"));
  const pugi::xml_node keys = root.child("AssumeRoleWithWebIdentityResult").child("Credentials");
  return make_temporary_credentials(
      {keys.child_value("AccessKeyId"), keys.child_value("SecretAccessKey"), keys.child_value("SessionToken")},
      keys.child_value("Expiration"));
}

Result<std::string> query_container_agent(BlockingHttp& http, const CredentialSource& source) {
  const Result<std::string> token = read_token(source);
  if (!token.ok()) return token.status();
  peer::Question request = request_to(source.endpoint);
  if (!token->empty()) request.fields.emplace_back("Authorization", *token);
  return query_local_agent(http, std::move(request));
}

// IMDSv2: a session token, then the name of the role, then its credentials.
Result<std::string> query_instance_metadata(BlockingHttp& http, const CredentialSource& source) {
  peer::Question request = request_to(source.endpoint);
  const std::string root = request.target + (request.target.ends_with('/') ? "" : "/") + "latest/";
  peer::Question session = request;
  session.method = "PUT";
  session.target = root + "api/token";
  session.fields.emplace_back("X-aws-ec2-metadata-token-ttl-seconds", "300");
  Result<std::string> token = query_local_agent(http, std::move(session));
  if (!token.ok()) return token;
  request.fields.emplace_back("X-aws-ec2-metadata-token", base::trimmed(*token));
  request.target = root + "meta-data/iam/security-credentials/";
  const Result<std::string> roles = query_local_agent(http, request);
  if (!roles.ok())
    return Status(roles.status().code(), "cannot find the instance's role: " + std::string(roles.status().text()));
  request.target += base::trimmed(std::string_view(*roles).substr(0, roles->find('\n')));
  return query_local_agent(http, std::move(request));
}

Result<TemporaryCredentials> fetch_credentials(BlockingHttp& http, const CredentialSource& source, base::Duration timeout) {
  const auto with_source_name = [](const std::string& name,
                                   Result<TemporaryCredentials> result) -> Result<TemporaryCredentials> {
    if (result.ok()) return result;
    // Other codes, such as kNotFound for a token file, would be read as statements about the object.
    const Code code = result.status().code();
    const bool keeps_code = code == Code::kUnavailable || code == Code::kCancelled;
    return Status(keeps_code ? code : Code::kUnauthenticated, name + ": " + std::string(result.status().text()));
  };
  if (source.kind == SourceKind::kWebIdentity)
    return with_source_name("web identity credentials", assume_role(http, source, timeout));
  if (source.kind == SourceKind::kContainer) {
    return with_source_name("container credentials", from_json(query_container_agent(http, source), source.kind));
  }
  if (source.kind == SourceKind::kInstanceRole) {
    return with_source_name("instance role credentials", from_json(query_instance_metadata(http, source), source.kind));
  }
  VERIFY(source.kind == SourceKind::kProcess);
  return with_source_name(
      "credential_process",
      from_json(run_credential_process(source.command, kCredentialProcessTimeout, http.aborted()), source.kind));
}

}  // namespace

std::optional<int64_t> parse_aws_time(const std::string& text) {
  absl::Time time;
  if (!absl::ParseTime(absl::RFC3339_full, text, &time, nullptr)) return std::nullopt;
  if (time == absl::InfiniteFuture() || time == absl::InfinitePast()) return std::nullopt;
  return absl::ToUnixSeconds(time);
}

Result<CredentialSource> find_credential_source(const Variable& variable, const S3Settings& settings) {
  const Result<AwsProfile> profile = read_aws_profile(variable);
  if (!profile.ok()) return profile.status();
  if (!profile->selection.ok()) return profile->selection;
  if (!variable("AWS_ACCESS_KEY_ID").empty()) {
    const std::string token = variable("AWS_SESSION_TOKEN");
    Credentials keys{variable("AWS_ACCESS_KEY_ID"), variable("AWS_SECRET_ACCESS_KEY"),
                     token.empty() ? variable("AWS_SECURITY_TOKEN") : token};
    return static_source(std::move(keys), "AWS_ACCESS_KEY_ID is set, but AWS_SECRET_ACCESS_KEY is not");
  }
  const auto configured = [&](const char* name, const std::string& key) {
    return profile_value(variable, *profile, name, key);
  };

  if (configured(nullptr, "web_identity_token_file").empty()) {
    if (Status refused = refuse_settings(variable, *profile, {"role_arn"}); !refused.ok()) return refused;
  }
  if (const std::string file = configured("AWS_WEB_IDENTITY_TOKEN_FILE", "web_identity_token_file"); !file.empty()) {
    return web_identity_source(variable, *profile, settings.given_region, file);
  }
  if (Status refused = refuse_settings(variable, *profile, {"sso_role_name", "sso_account_id"}); !refused.ok()) return refused;
  if (profile->credentials.contains("aws_access_key_id")) return keys_of_profile(profile->credentials, profile->name);
  if (Status refused = refuse_settings(variable, *profile, {"login_session"}); !refused.ok()) return refused;
  if (const std::string command = configured(nullptr, "credential_process"); !command.empty()) {
    CredentialSource source;
    source.kind = SourceKind::kProcess;
    source.command = command;
    return source;
  }
  if (profile->config.contains("aws_access_key_id")) return keys_of_profile(profile->config, profile->name);
  if (Status refused = refuse_settings(variable, *profile, {"sso_session", "sso_start_url"}); !refused.ok()) return refused;
  for (const char* name : {"AWS_CREDENTIAL_FILE", "BOTO_CONFIG"}) {
    if (!variable(name).empty()) return misconfigured(std::string(name) + " is not supported; use AWS_SHARED_CREDENTIALS_FILE");
  }
  if (const std::string path = variable("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"); !path.empty()) {
    return container_source(variable, kEcsAgentUrl + path);
  }
  if (const std::string url = variable("AWS_CONTAINER_CREDENTIALS_FULL_URI"); !url.empty()) {
    return container_source(variable, url);
  }
  const std::string disabled = absl::AsciiStrToLower(variable("AWS_EC2_METADATA_DISABLED"));
  if (disabled == "false" || (settings.instance_role && disabled != "true")) return instance_role_source(variable, *profile);
  return misconfigured("there are no credentials for S3: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, add [" +
                       profile->name + "] to " + profile->credentials_path + ", or allow the EC2 instance role with " +
                       (disabled == "true" ? "AWS_EC2_METADATA_DISABLED=false" : "instance-role=true in the backup URL"));
}

Result<Credentials> CredentialProvider::get(int64_t now_s) {
  if (cached_ && now_s < refresh_at_s_) return *cached_;
  const Result<CredentialSource> source = find_credential_source(variable_, settings_);
  if (source.ok() && source->kind == SourceKind::kStatic) {
    cached_.reset();
    return source->keys;
  }
  const Result<TemporaryCredentials> fresh =
      source.ok() ? fetch_credentials(http_, *source, settings_.stall_timeout) : source.status();
  if (fresh.ok()) {
    base::log::notice_end("S3 credentials", "refreshed the S3 credentials");
    cached_ = fresh->keys;
    expires_at_s_ = fresh->expires_at_s.value_or(now_s + kUnlimitedLifetimeS);
    const int64_t lifetime_s = expires_at_s_ - now_s;
    // Credentials that seem expired on arrival are still tried, because our clock may be ahead.
    refresh_at_s_ = lifetime_s > 0 ? expires_at_s_ - std::min(kRefreshMarginS, (lifetime_s + 1) / 2) : now_s + kRefreshRetryS;
    return *cached_;
  }
  if (!cached_ || now_s >= expires_at_s_ || fresh.status().code() == Code::kCancelled) return fresh.status();
  base::log::warn("cannot refresh the S3 credentials; using the current ones until they expire",
                  {{"seconds-left", expires_at_s_ - now_s}, {"error", fresh.status()}, base::log::begins("S3 credentials")});
  refresh_at_s_ = std::min(now_s + kRefreshRetryS, expires_at_s_);
  return *cached_;
}

bool CredentialProvider::invalidate() { return std::exchange(cached_, std::nullopt).has_value(); }

}  // namespace backup
