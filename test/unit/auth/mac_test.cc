#include "auth/mac.h"

#include <doctest/doctest.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>

#include "base/bytes.h"

namespace auth {
namespace {

TEST_CASE("mac: HMAC-SHA256 of length-prefixed strings, for any key length") {
  for (const size_t length : {0u, 1u, 60u, 64u, 65u, 200u}) {
    CAPTURE(length);
    const std::string key(length, 'k');
    std::string input;
    for (const std::string_view text : {"a", "bc"}) {
      base::append_le64(input, text.size());
      input += text;
    }
    unsigned char out[EVP_MAX_MD_SIZE];
    unsigned size = 0;
    REQUIRE(HMAC(EVP_sha256(), key.data(), static_cast<int>(key.size()), reinterpret_cast<const unsigned char*>(input.data()),
                 input.size(), out, &size) != nullptr);
    CHECK(mac(key, {"a", "bc"}) == std::string_view(reinterpret_cast<const char*>(out), size));
  }
}

}  // namespace
}  // namespace auth
