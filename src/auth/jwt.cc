#include "auth/jwt.h"

#include <openssl/bn.h>
#include <openssl/decoder.h>
#include <openssl/ecdsa.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/pem.h>
#include <openssl/rsa.h>
#include <openssl/x509.h>

#include <cmath>
#include <map>

#include "base/bytes.h"
#include "base/flags.h"
#include "base/json/document.h"
#include "base/json/writer.h"
#include "base/key_file.h"
#include "base/log.h"
#include "base/verify.h"

namespace auth {

using base::Code;
using base::Result;
using base::Status;

namespace {

template <auto Free>
struct Deleter {
  template <class T>
  void operator()(T* object) const {
    Free(object);
  }
};
using Bio = std::unique_ptr<BIO, Deleter<BIO_free>>;
using DigestContext = std::unique_ptr<EVP_MD_CTX, Deleter<EVP_MD_CTX_free>>;
using EcSignature = std::unique_ptr<ECDSA_SIG, Deleter<ECDSA_SIG_free>>;
using Certificate = std::unique_ptr<X509, Deleter<X509_free>>;

constexpr size_t kTokenBytesMax = 64 << 10;  // holds the longest user name

Status bad_options(std::string_view why) {
  base::log::error("problem loading JWT options", {{"error", why}});
  return Status(Code::kInvalidArgument, "auth: invalid auth options");
}
Status invalid_token(std::string why) { return Status(Code::kUnauthenticated, std::move(why)); }

// RFC 7515, 2: the URL alphabet without padding.
std::string base64url_encode(std::string_view bytes) {
  std::string text = base::base64_encode(bytes);
  while (text.ends_with('=')) text.pop_back();
  for (char& c : text) c = c == '+' ? '-' : c == '/' ? '_' : c;
  return text;
}

std::string hmac(const EVP_MD* digest, const std::string& secret, std::string_view text) {
  unsigned char out[EVP_MAX_MD_SIZE];
  unsigned size = 0;
  VERIFY(HMAC(digest, secret.data(), static_cast<int>(secret.size()), reinterpret_cast<const unsigned char*>(text.data()),
              text.size(), out, &size) != nullptr);
  return std::string(reinterpret_cast<const char*>(out), size);
}

// The text from the first PEM block on whose type ends with `type`; all of it if there is none. OpenSSL's decoder reads only
// the first block, which is `EC PARAMETERS` in the output of `openssl ecparam -genkey` and a certificate in a bundle.
std::string_view from_pem_block(std::string_view pem, std::string_view type) {
  const size_t label = pem.find(std::string(type) + "-----");
  const size_t begin = label == std::string_view::npos ? label : pem.rfind("-----BEGIN ", label);
  return begin == std::string_view::npos ? pem : pem.substr(begin);
}

}  // namespace

struct Jwt::Method {
  const char* name;
  enum Kind { kRsa, kRsaPss, kEc, kEd, kHmac } kind;
  const EVP_MD* (*digest)();    // null: the key type defines the digest
  size_t half_signature_bytes;  // kEc: size of each half of a signature

  const char* key_type() const { return kind == kEc ? "EC" : kind == kEd ? "ED25519" : "RSA"; }
  bool prepare(EVP_PKEY_CTX* context, bool signs) const {
    if (kind != kRsaPss) return true;
    return EVP_PKEY_CTX_set_rsa_padding(context, RSA_PKCS1_PSS_PADDING) > 0 &&
           EVP_PKEY_CTX_set_rsa_pss_saltlen(context, signs ? RSA_PSS_SALTLEN_DIGEST : RSA_PSS_SALTLEN_AUTO) > 0;
  }
};

const Jwt::Method* Jwt::find_method(std::string_view name) {
  static const Method kMethods[] = {{"RS256", Method::kRsa, EVP_sha256, 0},    {"RS384", Method::kRsa, EVP_sha384, 0},
                                    {"RS512", Method::kRsa, EVP_sha512, 0},    {"PS256", Method::kRsaPss, EVP_sha256, 0},
                                    {"PS384", Method::kRsaPss, EVP_sha384, 0}, {"PS512", Method::kRsaPss, EVP_sha512, 0},
                                    {"ES256", Method::kEc, EVP_sha256, 32},    {"ES384", Method::kEc, EVP_sha384, 48},
                                    {"ES512", Method::kEc, EVP_sha512, 66},    {"EdDSA", Method::kEd, nullptr, 0},
                                    {"HS256", Method::kHmac, EVP_sha256, 0},   {"HS384", Method::kHmac, EVP_sha384, 0},
                                    {"HS512", Method::kHmac, EVP_sha512, 0}};
  for (const Method& method : kMethods) {
    if (name == method.name) return &method;
  }
  return nullptr;
}

Result<JwtOptions> parse_jwt_options(std::string_view flag) {
  JwtOptions options;
  std::map<std::string, std::string> values;
  for (size_t at = flag.find(','); at != std::string_view::npos;) {
    const size_t end = flag.find(',', at + 1);
    const std::string_view pair = flag.substr(at + 1, end == std::string_view::npos ? end : end - at - 1);
    const size_t equals = pair.find('=');
    if (equals == std::string_view::npos || pair.find('=', equals + 1) != std::string_view::npos) {
      return bad_options("each option must have the form name=value");
    }
    if (!values.emplace(pair.substr(0, equals), pair.substr(equals + 1)).second) return bad_options("an option is given twice");
    at = end;
  }
  for (const auto& [name, value] : values) {
    if (name == "sign-method") {
      options.sign_method = value;
    } else if (name == "pub-key") {
      options.public_key_path = value;
    } else if (name == "priv-key") {
      options.private_key_path = value;
    } else if (name == "ttl") {
      if (value.empty()) continue;
      const Result<int64_t> ttl = base::flags::parse_duration(value);
      if (!ttl.ok()) return bad_options(ttl.status().text());
      options.ttl = base::Duration(*ttl);
    } else {
      base::log::warn("unknown JWT options", {{"keys", std::vector<std::string>{name}}});
    }
  }
  return options;
}

// Accepts the PEM forms that Go's parsers accept: PKCS 1, PKCS 8, SEC 1, SubjectPublicKeyInfo, a certificate.
Result<EVP_PKEY*> Jwt::load(const Method& method, const std::string& bytes, bool is_private) {
  const Result<std::string> text = base::decode_key_text(bytes, is_private ? "auth: the private key" : "auth: the public key");
  if (!text.ok()) return text.status();
  const std::string& pem = *text;
  EVP_PKEY* key = nullptr;
  if (!is_private) {
    const Bio in(BIO_new_mem_buf(pem.data(), static_cast<int>(pem.size())));
    if (const Certificate certificate(PEM_read_bio_X509(in.get(), nullptr, nullptr, nullptr)); certificate) {
      key = X509_get_pubkey(certificate.get());
    }
  }
  if (key == nullptr) {
    const int selection = is_private ? EVP_PKEY_KEYPAIR : EVP_PKEY_PUBLIC_KEY;
    OSSL_DECODER_CTX* decoder =
        OSSL_DECODER_CTX_new_for_pkey(&key, "PEM", nullptr, method.key_type(), selection, nullptr, nullptr);
    const std::string_view block = from_pem_block(pem, is_private ? "PRIVATE KEY" : "PUBLIC KEY");
    const Bio in(BIO_new_mem_buf(block.data(), static_cast<int>(block.size())));
    (void)OSSL_DECODER_from_bio(decoder, in.get());
    OSSL_DECODER_CTX_free(decoder);
  }
  if (key != nullptr && EVP_PKEY_is_a(key, method.key_type()) == 1) return key;
  EVP_PKEY_free(key);
  return Status(Code::kInvalidArgument, std::string("auth: the ") + (is_private ? "private" : "public") + " key is not an " +
                                            method.key_type() + " key in PEM format");
}

Result<std::shared_ptr<const Jwt>> Jwt::make(const JwtOptions& options, const std::string& public_key,
                                             const std::string& private_key) {
  const std::shared_ptr<Jwt> jwt(new Jwt);
  jwt->method_ = find_method(options.sign_method);
  if (jwt->method_ == nullptr) return bad_options("auth: invalid auth signature method");
  const Status missing(Code::kInvalidArgument, "auth: missing key data");
  if (jwt->method_->kind == Method::kHmac) {
    if (private_key.empty()) return missing;
    jwt->secret_ = private_key;
    return std::shared_ptr<const Jwt>(jwt);
  }
  if (private_key.empty() && public_key.empty()) return missing;
  EVP_PKEY* verifying_key = nullptr;
  if (!public_key.empty()) {
    Result<EVP_PKEY*> loaded = load(*jwt->method_, public_key, false);
    if (!loaded.ok()) return loaded.status();
    verifying_key = *loaded;
  }
  if (private_key.empty()) {
    jwt->key_ = verifying_key;
    jwt->verify_only_ = true;
    return std::shared_ptr<const Jwt>(jwt);
  }
  Result<EVP_PKEY*> loaded = load(*jwt->method_, private_key, true);
  if (loaded.ok()) jwt->key_ = *loaded;
  const bool keys_match = verifying_key == nullptr || !loaded.ok() || EVP_PKEY_eq(verifying_key, jwt->key_) == 1;
  EVP_PKEY_free(verifying_key);
  if (!loaded.ok()) return loaded.status();
  if (!keys_match) return Status(Code::kInvalidArgument, "auth: public and private keys don't match");
  return std::shared_ptr<const Jwt>(jwt);
}

Jwt::~Jwt() { EVP_PKEY_free(key_); }

std::string Jwt::fingerprint(std::string_view salt) const {
  std::string key = secret_;
  if (key_ != nullptr) {
    unsigned char* der = nullptr;
    const int size = i2d_PUBKEY(key_, &der);
    if (size > 0) key.assign(reinterpret_cast<const char*>(der), static_cast<size_t>(size));
    OPENSSL_free(der);
  }
  // The blanks keep the text from being a token's.
  const std::string text = "fingerprint " + std::string(method_->name) + " " + std::string(salt);
  return base::hex_bytes(hmac(EVP_sha256(), key, text).substr(0, 4));
}

Result<std::string> Jwt::sign(const JwtClaims& claims) const {
  if (verify_only_) return Status(Code::kUnknown, "auth: token signing attempted with verify-only key");
  const std::string header = base::flat_json({{"alg", method_->name}, {"typ", "JWT"}});
  const std::string body =
      base::flat_json({{"exp", claims.expires_s}, {"revision", claims.revision}, {"username", claims.user}});
  const std::string text = base64url_encode(header) + "." + base64url_encode(body);
  if (method_->kind == Method::kHmac) return text + "." + base64url_encode(hmac(method_->digest(), secret_, text));
  const DigestContext context(EVP_MD_CTX_new());
  EVP_PKEY_CTX* key_context = nullptr;
  const auto* bytes = reinterpret_cast<const unsigned char*>(text.data());
  size_t size = 0;
  std::string signature;
  bool ok = EVP_DigestSignInit(context.get(), &key_context, method_->digest == nullptr ? nullptr : method_->digest(), nullptr,
                               key_) == 1 &&
            method_->prepare(key_context, true) && EVP_DigestSign(context.get(), nullptr, &size, bytes, text.size()) == 1;
  if (ok) {
    signature.resize(size);
    ok = EVP_DigestSign(context.get(), reinterpret_cast<unsigned char*>(signature.data()), &size, bytes, text.size()) == 1;
    signature.resize(size);
  }
  if (ok && method_->kind == Method::kEc) {  // RFC 7518, 3.4: two numbers of fixed length, not ASN.1
    const auto* der = reinterpret_cast<const unsigned char*>(signature.data());
    const EcSignature pair(d2i_ECDSA_SIG(nullptr, &der, static_cast<long>(signature.size())));
    const int half = static_cast<int>(method_->half_signature_bytes);
    std::string fixed(2 * method_->half_signature_bytes, '\0');
    auto* out = reinterpret_cast<unsigned char*>(fixed.data());
    ok = pair != nullptr && BN_bn2binpad(ECDSA_SIG_get0_r(pair.get()), out, half) == half &&
         BN_bn2binpad(ECDSA_SIG_get0_s(pair.get()), out + half, half) == half;
    signature = std::move(fixed);
  }
  if (!ok) return Status(Code::kUnknown, "auth: the key does not fit the sign method " + std::string(method_->name));
  return text + "." + base64url_encode(signature);
}

bool Jwt::verify(std::string_view text, std::string signature) const {
  if (method_->kind == Method::kHmac) {
    const std::string expected = hmac(method_->digest(), secret_, text);
    return expected.size() == signature.size() && CRYPTO_memcmp(expected.data(), signature.data(), expected.size()) == 0;
  }
  if (method_->kind == Method::kEc) {
    if (signature.size() != 2 * method_->half_signature_bytes) return false;
    const auto* in = reinterpret_cast<const unsigned char*>(signature.data());
    const int half = static_cast<int>(method_->half_signature_bytes);
    const EcSignature pair(ECDSA_SIG_new());
    VERIFY(ECDSA_SIG_set0(pair.get(), BN_bin2bn(in, half, nullptr), BN_bin2bn(in + half, half, nullptr)) == 1);
    unsigned char* der = nullptr;
    const int size = i2d_ECDSA_SIG(pair.get(), &der);
    if (size <= 0) return false;
    signature.assign(reinterpret_cast<const char*>(der), static_cast<size_t>(size));
    OPENSSL_free(der);
  }
  const DigestContext context(EVP_MD_CTX_new());
  EVP_PKEY_CTX* key_context = nullptr;
  return EVP_DigestVerifyInit(context.get(), &key_context, method_->digest == nullptr ? nullptr : method_->digest(), nullptr,
                              key_) == 1 &&
         method_->prepare(key_context, false) &&
         EVP_DigestVerify(context.get(), reinterpret_cast<const unsigned char*>(signature.data()), signature.size(),
                          reinterpret_cast<const unsigned char*>(text.data()), text.size()) == 1;
}

Result<JwtClaims> Jwt::read(std::string_view token, int64_t unix_s) const {
  const size_t first = token.find('.'), last = token.rfind('.');
  if (token.size() > kTokenBytesMax || first == std::string_view::npos || first == last || token.find('.', first + 1) != last) {
    return invalid_token("token is malformed");
  }
  const auto decode = [](std::string_view text) { return base::base64_decode(text).value_or(""); };
  const nlohmann::json header = base::parse_json(decode(token.substr(0, first)));
  const nlohmann::json body = base::parse_json(decode(token.substr(first + 1, last - first - 1)));
  if (!header.is_object() || !body.is_object()) return invalid_token("token is malformed");
  // The token must not choose the algorithm: `none`, or HS256 with the public key as the secret, would allow forgery.
  const auto method = header.find("alg");
  if (method == header.end() || !method->is_string() || *method != method_->name) {
    return invalid_token("invalid signing method");
  }
  if (!verify(token.substr(0, last), decode(token.substr(last + 1)))) return invalid_token("signature is invalid");
  JwtClaims claims;
  const auto number = [&body](const char* name, bool* well_formed) -> std::optional<double> {
    const auto found = body.find(name);
    if (found == body.end()) return std::nullopt;
    if (!found->is_number()) *well_formed = false;
    return found->is_number() ? std::optional(found->get<double>()) : std::nullopt;
  };
  bool well_formed = true;
  const std::optional<double> expires = number("exp", &well_formed), not_before = number("nbf", &well_formed),
                              revision = number("revision", &well_formed);
  const auto user = body.find("username");
  if (!well_formed || !revision || *revision < 0 || user == body.end() || !user->is_string()) {
    return invalid_token("claims are missing");
  }
  const auto now = static_cast<double>(unix_s);
  if (expires && now >= *expires) return invalid_token("token is expired");
  if (not_before && now < *not_before) return invalid_token("token is not valid yet");
  claims.user = user->get<std::string>();
  claims.revision = *revision >= 9e18 ? INT64_MAX : static_cast<uint64_t>(*revision);
  if (expires && *expires < 9e18) claims.expires_s = static_cast<int64_t>(*expires);
  return claims;
}

}  // namespace auth
