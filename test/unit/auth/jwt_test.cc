#include "auth/jwt.h"

#include <doctest/doctest.h>
#include <openssl/evp.h>
#include <openssl/pem.h>

#include "base/bytes.h"

namespace {

using auth::Jwt;
using auth::JwtClaims;
using auth::JwtOptions;

constexpr int64_t kNow = 1'900'000'000;

std::string pem(EVP_PKEY* key, bool is_private) {
  BIO* out = BIO_new(BIO_s_mem());
  if (is_private) {
    PEM_write_bio_PrivateKey(out, key, nullptr, nullptr, 0, nullptr, nullptr);
  } else {
    PEM_write_bio_PUBKEY(out, key);
  }
  char* text = nullptr;
  const long size = BIO_get_mem_data(out, &text);
  std::string result(text, static_cast<size_t>(size));
  BIO_free(out);
  return result;
}

struct Keys {
  explicit Keys(EVP_PKEY* key) : public_pem(pem(key, false)), private_pem(pem(key, true)) { EVP_PKEY_free(key); }
  std::string public_pem, private_pem;
};

std::shared_ptr<const Jwt> make(const char* method, const std::string& public_pem, const std::string& private_pem) {
  JwtOptions options;
  options.sign_method = method;
  const auto created = Jwt::make(options, public_pem, private_pem);
  INFO(created.status().text());
  REQUIRE(created.ok());
  return *created;
}

}  // namespace

TEST_CASE("auth: tokens signed by Go are accepted") {
  struct Row {
    const char* method;
    const char* public_key;
    const char* private_pem;
    const char* token;
  };
  for (const Row& row :
       {Row{"EdDSA",
            "-----BEGIN PUBLIC KEY-----\nMCowBQYDK2VwAyEACJR80EM1KQGzEhJ3KEgfS1ZN4pH7emWjDb3nKeSeILA=\n-----END PUBLIC "
            "KEY-----\n",
            "",
            "eyJhbGciOiJFZERTQSIsInR5cCI6IkpXVCJ9.eyJleHAiOjIwMDAwMDAwMDAsInJldmlzaW9uIjoxMiwidXNlcm5hbWUiOiJhbGljZSJ9."
            "Gy-Zc83oh4KxH81UEmHS0yks0dBhUFfZJy7YEK3T0oL-szLB5PXJkHm_e1So3Oziy6g6VLB-ibc7foQ07e1lBQ"},
        Row{"ES256",
            "-----BEGIN PUBLIC KEY-----\nMFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAEEtMrSq7HoRXbDHVIjU9D/p1t9qTH\n"
            "YcFs3xT8vENQzQSZxEk/MukTUIaGmXEVkMfdIZbS9AmDLc7MsKJT+1VeZg==\n-----END PUBLIC KEY-----\n",
            "",
            "eyJhbGciOiJFUzI1NiIsInR5cCI6IkpXVCJ9.eyJleHAiOjIwMDAwMDAwMDAsInJldmlzaW9uIjoxMiwidXNlcm5hbWUiOiJhbGljZSJ9."
            "AfSq15amibCm7-F4OtmE192UTnCR98x9hw3yvEXy3y_1RQQgEW3DOREnbXjdaI1AbN6AAL7ERl35fC-anIivxQ"},
        Row{"HS256", "", "secret",
            "eyJhbGciOiJIUzI1NiIsInR5cCI6IkpXVCJ9.eyJleHAiOjIwMDAwMDAwMDAsInJldmlzaW9uIjoxMiwidXNlcm5hbWUiOiJhbGljZSJ9."
            "qQd2rJrYauTBJft3T5spWy8cAwOxov5cie5rcuWoPRc"}}) {
    CAPTURE(row.method);
    const auto jwt = make(row.method, row.public_key, row.private_pem);
    const auto claims = jwt->read(row.token, kNow);
    REQUIRE(claims.ok());
    CHECK(claims->user == "alice");
    CHECK(claims->revision == 12);
    CHECK(claims->expires_s == 2'000'000'000);
    CHECK(jwt->read(row.token, 2'000'000'000).status().text() == "token is expired");
    std::string forged = row.token;
    forged[forged.size() - 10] = forged[forged.size() - 10] == 'A' ? 'B' : 'A';
    CHECK(jwt->read(forged, kNow).status().text() == "signature is invalid");
  }
}

TEST_CASE("auth: each signing method accepts its own tokens and no others") {
  const Keys rsa(EVP_RSA_gen(2048)), p256(EVP_EC_gen("P-256")), p384(EVP_EC_gen("P-384")), p521(EVP_EC_gen("P-521"));
  const Keys ed(EVP_PKEY_Q_keygen(nullptr, nullptr, "ED25519"));
  const std::string none;
  struct Row {
    const char* method;
    const std::string &public_pem, &private_pem;
  };
  std::string before;
  for (const Row& row :
       {Row{"RS256", rsa.public_pem, rsa.private_pem}, Row{"RS384", rsa.public_pem, rsa.private_pem},
        Row{"RS512", none, rsa.private_pem}, Row{"PS256", rsa.public_pem, rsa.private_pem},
        Row{"PS384", rsa.public_pem, rsa.private_pem}, Row{"PS512", none, rsa.private_pem},
        Row{"ES256", p256.public_pem, p256.private_pem}, Row{"ES384", p384.public_pem, p384.private_pem},
        Row{"ES512", none, p521.private_pem}, Row{"EdDSA", ed.public_pem, ed.private_pem}, Row{"HS256", none, rsa.public_pem},
        Row{"HS384", none, rsa.public_pem}, Row{"HS512", none, rsa.public_pem}}) {
    CAPTURE(row.method);
    const auto jwt = make(row.method, row.public_pem, row.private_pem);
    const auto token = jwt->sign({"bob", 7, kNow + 10});
    REQUIRE(token.ok());
    const auto claims = jwt->read(*token, kNow);
    REQUIRE(claims.ok());
    CHECK(claims->user == "bob");
    CHECK(claims->revision == 7);
    CHECK_FALSE(jwt->read(before, kNow).ok());
    before = *token;
    if (row.public_pem.empty()) continue;
    const auto reader = make(row.method, row.public_pem, "");
    CHECK(reader->read(*token, kNow).ok());
    CHECK(reader->sign({"bob", 7, kNow}).status().text() == "auth: token signing attempted with verify-only key");
  }
  // The public key is not secret: a token that uses it as an HMAC secret must be rejected.
  const auto hs = make("HS256", "", rsa.public_pem), rs = make("RS256", rsa.public_pem, "");
  CHECK(rs->read(*hs->sign({"root", 7, kNow + 10}), kNow).status().text() == "invalid signing method");
}

TEST_CASE("auth: invalid JWTs are refused") {
  const auto jwt = make("HS256", "", "secret");
  const auto token = [](std::string_view header, std::string_view body) {
    std::string text = base::base64_encode(header) + "." + base::base64_encode(body) + ".";
    while (text.find('=') != std::string::npos) text.erase(text.find('='), 1);
    return text;
  };
  const std::string good = *jwt->sign({"a", 1, kNow + 10});
  for (const std::string& bad :
       {std::string(), std::string("."), std::string(".."), std::string("a.b.c"), good.substr(0, good.size() - 1), good + "A",
        good + ".", good.substr(1), token(R"({"alg":"none"})", R"({"username":"root","revision":1})"),
        token(R"({"alg":null})", "{}"), token("[]", "{}"), token(std::string(10000, '['), "{}"), std::string(100'000, 'a')}) {
    CAPTURE(bad.substr(0, 200));
    CHECK(jwt->read(bad, kNow).status().code() == base::Code::kUnauthenticated);
  }
}

TEST_CASE("auth: options and keys that etcd refuses too") {
  const Keys one(EVP_EC_gen("P-256")), other(EVP_EC_gen("P-256"));
  struct Row {
    const char* method;
    std::string public_pem, private_pem;
    const char* text;
  };
  for (const Row& row : {Row{"none", "", "x", "auth: invalid auth options"}, Row{"", "", "x", "auth: invalid auth options"},
                         Row{"ES256", "", "", "auth: missing key data"}, Row{"HS256", "x", "", "auth: missing key data"},
                         Row{"ES256", one.public_pem, other.private_pem, "auth: public and private keys don't match"},
                         Row{"RS256", one.public_pem, "", "auth: the public key is not an RSA key in PEM format"},
                         Row{"EdDSA", "", "no key", "auth: the private key is not an ED25519 key in PEM format"}}) {
    CAPTURE(row.text);
    JwtOptions options;
    options.sign_method = row.method;
    CHECK(Jwt::make(options, row.public_pem, row.private_pem).status().text() == row.text);
  }
  const auto options = auth::parse_jwt_options("jwt,sign-method=RS256,pub-key=/a,priv-key=/b,ttl=10m");
  REQUIRE(options.ok());
  CHECK(options->sign_method == "RS256");
  CHECK(options->private_key_path == "/b");
  CHECK(options->ttl == std::chrono::minutes(10));
  for (const char* bad : {"jwt,", "jwt,a", "jwt,a=b=c", "jwt,ttl=x", "jwt,a=1,a=2"}) {
    CAPTURE(bad);
    CHECK(auth::parse_jwt_options(bad).status().text() == "auth: invalid auth options");
  }
}
