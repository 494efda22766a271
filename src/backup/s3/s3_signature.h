// Who asks an S3-compatible service, proven by AWS signature version 4. Pure; any thread.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace backup {

struct Credentials {
  std::string key_id, secret;
  std::string token;  // of temporary ones; empty: none
};

using Pairs = std::vector<std::pair<std::string, std::string>>;

struct S3Request {
  std::string method, host;
  std::string path;  // encoded, from the first slash on
  Pairs query;       // in clear text, sorted by name
  Pairs headers;     // names in lower case, sorted; all of them are signed, and `host` with them
  std::string_view body;
};

std::string query_text(const Pairs& query);
// Adds what the service wants to see to the headers: date, digest, token, and `authorization`.
void sign(S3Request& request, const Credentials& credentials, const std::string& region, int64_t unix_s);

}  // namespace backup
