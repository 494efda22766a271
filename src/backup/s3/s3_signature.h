// Signs requests to an S3-compatible service with AWS Signature Version 4. Pure; any thread.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace backup {

struct Credentials {
  std::string key_id, secret;
  std::string token;  // the session token of temporary credentials; else empty
};

using Pairs = std::vector<std::pair<std::string, std::string>>;

struct S3Request {
  std::string method, host;
  std::string path;  // encoded, from the first slash on
  Pairs query;       // not encoded, sorted by name
  Pairs headers;     // names in lower case; all of them are signed, and so is `host`
  std::string_view body;
};

std::string query_text(const Pairs& query);
// Adds the headers for the date, the body digest, the session token and `authorization`.
void sign(S3Request& request, const Credentials& credentials, const std::string& region, int64_t unix_s);

}  // namespace backup
