#include "backup/s3/s3_signature.h"

#include <absl/time/time.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>

#include <algorithm>

#include "base/bytes.h"
#include "base/text/percent.h"
#include "base/verify.h"
#include "datadir/sha256.h"

namespace backup {
namespace {

std::string sha256_hex(std::string_view bytes) {
  datadir::Sha256 digest;
  digest.add(bytes);
  return base::hex_bytes(digest.finish());
}

std::string hmac_sha256(std::string_view key, std::string_view bytes) {
  std::string out(EVP_MAX_MD_SIZE, '\0');
  unsigned size = 0;
  VERIFY(HMAC(EVP_sha256(), key.data(), static_cast<int>(key.size()), reinterpret_cast<const unsigned char*>(bytes.data()),
              bytes.size(), reinterpret_cast<unsigned char*>(out.data()), &size) != nullptr);
  out.resize(size);
  return out;
}

}  // namespace

std::string query_text(const Pairs& query) {
  std::string out;
  for (const auto& [name, value] : query) {
    out += (out.empty() ? "" : "&") + base::percent_encoded(name) + "=" + base::percent_encoded(value);
  }
  return out;
}

void sign(S3Request& request, const Credentials& credentials, const std::string& region, int64_t unix_s) {
  const std::string time = absl::FormatTime("%Y%m%dT%H%M%SZ", absl::FromUnixSeconds(unix_s), absl::UTCTimeZone());
  const std::string date = time.substr(0, 8), digest = sha256_hex(request.body);
  request.headers.emplace_back("x-amz-content-sha256", digest);
  request.headers.emplace_back("x-amz-date", time);
  if (!credentials.token.empty()) request.headers.emplace_back("x-amz-security-token", credentials.token);
  Pairs signed_headers = request.headers;
  signed_headers.emplace_back("host", request.host);
  std::ranges::sort(signed_headers);
  std::string headers, names;
  for (const auto& [name, value] : signed_headers) {
    headers += name + ":" + value + "\n";
    names += (names.empty() ? "" : ";") + name;
  }
  const std::string canonical =
      request.method + "\n" + request.path + "\n" + query_text(request.query) + "\n" + headers + "\n" + names + "\n" + digest;
  const std::string scope = date + "/" + region + "/s3/aws4_request";
  const std::string to_sign = "AWS4-HMAC-SHA256\n" + time + "\n" + scope + "\n" + sha256_hex(canonical);
  std::string key = "AWS4" + credentials.secret;
  for (const std::string& part : {date, region, std::string("s3"), std::string("aws4_request")}) key = hmac_sha256(key, part);
  request.headers.emplace_back("authorization", "AWS4-HMAC-SHA256 Credential=" + credentials.key_id + "/" + scope +
                                                    ",SignedHeaders=" + names +
                                                    ",Signature=" + base::hex_bytes(hmac_sha256(key, to_sign)));
}

}  // namespace backup
