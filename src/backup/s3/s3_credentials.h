// Finds the credentials for S3 in the order of AWS's tools, and refreshes temporary ones before they expire. Blocking; one
// thread at a time. Errors never show a secret. Source: "AWS SDKs and Tools Reference Guide", standardized credential
// providers.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "backup/s3/blocking_http.h"
#include "backup/s3/s3_settings.h"

namespace backup {

struct CredentialSource {
  enum class Kind { kStatic, kWebIdentity, kProcess, kContainer, kInstanceRole };
  Kind kind = Kind::kStatic;
  Credentials keys;                    // kStatic
  std::string command;                 // kProcess
  HttpUrl endpoint;                    // of STS, the container agent or the instance metadata service
  std::string token, token_file;       // the web identity, or the authorization for the container agent
  std::string role_arn, session_name;  // kWebIdentity
};

// The first source that is configured; makes no request. The order is botocore's: keys in the environment, an assumed role*,
// web identity, SSO*, keys in the credentials file, a console login*, credential_process, keys in the config file, legacy
// files*, container, instance role. The instance role counts only with instance-role=true in the URL or
// AWS_EC2_METADATA_DISABLED=false. kUnauthenticated if there is no source, if the first is incomplete or unsupported (*), or if
// the profile does not exist.
base::Result<CredentialSource> find_credential_source(const Variable& variable, const S3Settings& settings);

// Seconds since 1970 for an RFC 3339 time, as AWS writes them.
std::optional<int64_t> parse_aws_time(const std::string& text);

class CredentialProvider {
 public:
  // `settings` and `http` outlive the provider.
  CredentialProvider(Variable variable, const S3Settings& settings, BlockingHttp& http)
      : variable_(std::move(variable)), settings_(settings), http_(http) {}

  // Static keys are read on every call, so their file may change at any time. Temporary credentials are cached; while a refresh
  // fails, the cached ones are used until they expire. `now_s` is the service's time.
  base::Result<Credentials> get(int64_t now_s);
  // Drops the cached credentials because the service rejected them. False if there were none.
  bool invalidate();

 private:
  const Variable variable_;
  const S3Settings& settings_;
  BlockingHttp& http_;
  std::optional<Credentials> cached_;
  int64_t refresh_at_s_ = 0, expires_at_s_ = 0;
};

}  // namespace backup
