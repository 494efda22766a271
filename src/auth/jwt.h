// JSON web tokens as etcd signs and verifies them: the claims `username`, `revision` and `exp`, with one signing method and
// key. With only a public key, tokens are issued elsewhere and verified here. Verifying takes up to 0.2 ms and signing 1 ms, so
// neither runs on the core loop. Immutable; any thread. Source: etcd server/auth/jwt.go, options.go; RFC 7515, 7518, 7519,
// 8037.
#pragma once

#include <openssl/types.h>

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "base/clock.h"
#include "base/status.h"

namespace auth {

// Parsed from `--auth-token jwt,sign-method=RS256,pub-key=...,priv-key=...,ttl=10m`.
struct JwtOptions {
  std::string sign_method;                        // {RS,PS,ES,HS}{256,384,512}, EdDSA
  std::string public_key_path, private_key_path;  // HS: the private key file is the secret, byte for byte
  base::Duration ttl = std::chrono::minutes(5);
};
// Error: kInvalidArgument `auth: invalid auth options`; the cause is logged.
base::Result<JwtOptions> parse_jwt_options(std::string_view flag);

struct JwtClaims {
  std::string user;
  uint64_t revision = 0;          // auth revision at the time of issue
  int64_t expires_s = INT64_MAX;  // Unix time; INT64_MAX: never
};

class Jwt {
 public:
  // The keys are the files' bytes; empty: none. Errors are etcd's (`auth: missing key data`, ...).
  static base::Result<std::shared_ptr<const Jwt>> make(const JwtOptions& options, const std::string& public_key,
                                                       const std::string& private_key);
  ~Jwt();
  Jwt(const Jwt&) = delete;
  Jwt& operator=(const Jwt&) = delete;

  // False with only a public key.
  bool can_sign() const { return !verify_only_; }
  // kUnknown `auth: token signing attempted with verify-only key`.
  base::Result<std::string> sign(const JwtClaims& claims) const;
  // kUnauthenticated, with the reason, unless the token was signed with this key and is valid at `unix_s`.
  base::Result<JwtClaims> read(std::string_view token, int64_t unix_s) const;
  // Equal for two keys if each accepts the other's tokens. It is 32 bits of an HMAC of `salt`, keyed with the public key or the
  // shared secret, so it tells less about the key than any token does.
  std::string fingerprint(std::string_view salt) const;

 private:
  struct Method;
  Jwt() = default;
  static const Method* find_method(std::string_view name);
  static base::Result<EVP_PKEY*> load(const Method& method, const std::string& bytes, bool is_private);
  bool verify(std::string_view text, std::string signature) const;

  const Method* method_ = nullptr;
  EVP_PKEY* key_ = nullptr;
  std::string secret_;  // HS
  bool verify_only_ = false;
};

}  // namespace auth
