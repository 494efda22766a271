#include "net/tls/go_compat.h"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

#include <algorithm>
#include <cstring>
#include <ctime>

#include "base/text/quote.h"
#include "base/verify.h"
#include "net/tls/certificate.h"
#include "net/tls/openssl_types.h"
#include "net/tls/tls_policy.h"

namespace net {

// --- algorithms ---

namespace {

// OpenSSL's defaults also include RSA key exchange, SHA-224 and finite-field groups.
constexpr const char* kCipherSuites13 = "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256";
constexpr const char* kCipherSuites =
    "ECDHE-ECDSA-AES128-GCM-SHA256:ECDHE-RSA-AES128-GCM-SHA256:ECDHE-ECDSA-AES256-GCM-SHA384:ECDHE-RSA-AES256-GCM-SHA384:"
    "ECDHE-ECDSA-CHACHA20-POLY1305:ECDHE-RSA-CHACHA20-POLY1305:ECDHE-ECDSA-AES128-SHA:ECDHE-RSA-AES128-SHA:"
    "ECDHE-ECDSA-AES256-SHA:ECDHE-RSA-AES256-SHA";
constexpr const char* kGroups = "X25519:P-256:P-384:P-521";
constexpr const char* kSignatures =
    "RSA-PSS+SHA256:ECDSA+SHA256:ed25519:RSA-PSS+SHA384:RSA-PSS+SHA512:RSA+SHA256:RSA+SHA384:RSA+SHA512:ECDSA+SHA384:"
    "ECDSA+SHA512";

// The names that Go's TLS knows, and two old spellings.
constexpr std::string_view kCipherSuiteNames[] = {
    "TLS_AES_128_GCM_SHA256",
    "TLS_AES_256_GCM_SHA384",
    "TLS_CHACHA20_POLY1305_SHA256",
    "TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA",
    "TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA256",
    "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256",
    "TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA",
    "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384",
    "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305",
    "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256",
    "TLS_ECDHE_ECDSA_WITH_RC4_128_SHA",
    "TLS_ECDHE_RSA_WITH_3DES_EDE_CBC_SHA",
    "TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA",
    "TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256",
    "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256",
    "TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA",
    "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384",
    "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305",
    "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256",
    "TLS_ECDHE_RSA_WITH_RC4_128_SHA",
    "TLS_RSA_WITH_3DES_EDE_CBC_SHA",
    "TLS_RSA_WITH_AES_128_CBC_SHA",
    "TLS_RSA_WITH_AES_128_CBC_SHA256",
    "TLS_RSA_WITH_AES_128_GCM_SHA256",
    "TLS_RSA_WITH_AES_256_CBC_SHA",
    "TLS_RSA_WITH_AES_256_GCM_SHA384",
    "TLS_RSA_WITH_RC4_128_SHA",
};

// Go uses the IANA names, plus two old spellings. As in Go, TLS 1.3 suites are not configurable.
void set_cipher_suites(SSL_CTX* context, const std::vector<std::string>& suites) {
  if (suites.empty()) {
    SSL_CTX_set_cipher_list(context, kCipherSuites);
    return;
  }
  std::string list;
  for (std::string suite : suites) {
    if (suite.ends_with("CHACHA20_POLY1305")) suite += "_SHA256";
    const char* name = OPENSSL_cipher_name(suite.c_str());
    if (name == nullptr || std::strcmp(name, "(NONE)") == 0 || suite.find("_WITH_") == std::string::npos) continue;
    list += (list.empty() ? "" : ":") + std::string(name);
  }
  if (list.empty() || SSL_CTX_set_cipher_list(context, list.c_str()) != 1) {
    SSL_CTX_set_min_proto_version(context, TLS1_3_VERSION);  // no TLS 1.2 suite is left
  }
  ERR_clear_error();
}

}  // namespace

base::Status check_cipher_suites(const std::vector<std::string>& names) {
  for (const std::string& name : names) {
    if (std::ranges::count(kCipherSuiteNames, name) > 0) continue;
    return base::Status(base::Code::kInvalidArgument, "unexpected TLS cipher suite " + base::flags::quote(name));
  }
  return {};
}

bool has_http2_suite(const std::vector<std::string>& names) {
  return std::ranges::any_of(names, [](std::string_view name) {
    const auto has = [&](const char* part) { return name.find(part) != std::string_view::npos; };
    return has("_ECDHE_") && (has("_GCM_") || has("_CHACHA20_"));
  });
}

void set_go_algorithms(asio::ssl::context& context, const std::vector<std::string>& cipher_suites) {
  SSL_CTX* const native = context.native_handle();
  // OpenSSL's security levels would also reject our own certificate. The lists here restrict the algorithms instead.
  SSL_CTX_set_security_level(native, 0);
  SSL_CTX_set_min_proto_version(native, TLS1_2_VERSION);
  SSL_CTX_set_options(
      native, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION | SSL_OP_CIPHER_SERVER_PREFERENCE | SSL_OP_PRIORITIZE_CHACHA);
  // complete_chain() builds our chain once, when the files are read. OpenSSL would build and verify it in every handshake.
  SSL_CTX_set_mode(native, SSL_MODE_NO_AUTO_CHAIN);
  VERIFY(SSL_CTX_set_ciphersuites(native, kCipherSuites13) == 1);
  VERIFY(SSL_CTX_set1_groups_list(native, kGroups) == 1);
  VERIFY(SSL_CTX_set1_sigalgs_list(native, kSignatures) == 1);
  set_cipher_suites(native, cipher_suites);
}

// --- verification ---

namespace {

constexpr int kStrengthLevel = 1;     // OpenSSL's level 1: RSA keys of 1024 bits, no SHA-1
constexpr int kSecurityBitsMin = 80;  // the same in bits

bool is_allowed(X509* certificate, const TlsOptions& options) {
  const auto has_name = [&](const std::string& host) { return is_valid_for_host(certificate, host); };
  if (!options.allowed_cns.empty()) return std::ranges::count(options.allowed_cns, common_name_of(certificate)) > 0;
  return options.allowed_hostnames.empty() || std::ranges::any_of(options.allowed_hostnames, has_name);
}

// Whether the key and the signature's digest meet kStrengthLevel.
bool is_strong(X509* certificate) {
  int signature_bits = 0;
  return EVP_PKEY_get_security_bits(X509_get0_pubkey(certificate)) >= kSecurityBitsMin &&
         X509_get_signature_info(certificate, nullptr, nullptr, &signature_bits, nullptr) == 1 &&
         signature_bits >= kSecurityBitsMin;
}

const SSL* connection_of(X509_STORE_CTX* chain) {
  return static_cast<const SSL*>(X509_STORE_CTX_get_ex_data(chain, SSL_get_ex_data_X509_STORE_CTX_idx()));
}

// Whether every certificate of a verified chain permits `usage`, an XKU_ bit. A certificate without that extension permits all.
bool permits(X509_STORE_CTX* verified, uint32_t usage) {
  const STACK_OF(X509)* const certificates = X509_STORE_CTX_get0_chain(verified);
  for (int i = 0; i < sk_X509_num(certificates); ++i) {
    if ((X509_get_extended_key_usage(sk_X509_value(certificates, i)) & (usage | XKU_ANYEKU)) == 0) return false;
  }
  return true;
}

uint32_t usage_of_peer(X509_STORE_CTX* chain) {
  return SSL_is_server(connection_of(chain)) == 1 ? XKU_SSL_CLIENT : XKU_SSL_SERVER;
}

// Whether a trusted certificate may sign others. OpenSSL verifies it as its own chain, with the time and strength that `chain`
// requires. Name constraints disqualify it, because they would have to be checked against the leaf.
bool is_usable_authority(X509_STORE_CTX* chain, X509* authority) {
  constexpr int kIsAuthority = 1;  // X509_check_ca returns larger values for legacy CAs
  if (X509_check_ca(authority) != kIsAuthority) return false;
  if (X509_get_ext_by_NID(authority, NID_name_constraints, -1) >= 0) return false;
  const StoreContext issuer_chain(X509_STORE_CTX_new());
  if (issuer_chain == nullptr ||
      X509_STORE_CTX_init(issuer_chain.get(), X509_STORE_CTX_get0_store(chain), authority, nullptr) != 1) {
    return false;
  }
  X509_VERIFY_PARAM* const parameters = X509_STORE_CTX_get0_param(chain);
  X509_VERIFY_PARAM* const issuer_parameters = X509_STORE_CTX_get0_param(issuer_chain.get());
  X509_VERIFY_PARAM_set_auth_level(issuer_parameters, X509_VERIFY_PARAM_get_auth_level(parameters));
  return X509_VERIFY_PARAM_set_flags(issuer_parameters, X509_VERIFY_PARAM_get_flags(parameters)) == 1 &&
         X509_verify_cert(issuer_chain.get()) == 1 && permits(issuer_chain.get(), usage_of_peer(chain));
}

// OpenSSL treats a leaf with the same subject as its issuer as self-signed and stops there, while Go checks the signature.
// OpenSSL still checks the leaf itself; this function checks its issuer.
bool is_signed_by_same_subject_ca(X509_STORE_CTX* chain) {
  X509* const leaf = X509_STORE_CTX_get0_cert(chain);
  if (!is_strong(leaf)) return false;  // OpenSSL treats it as a trust anchor and does not check its signature.
  STACK_OF(X509)* candidates = X509_STORE_CTX_get1_certs(chain, X509_get_issuer_name(leaf));
  bool found = false;
  for (int i = 0; i < sk_X509_num(candidates) && !found; ++i) {
    X509* const authority = sk_X509_value(candidates, i);
    found = X509_verify(leaf, X509_get0_pubkey(authority)) == 1 && is_usable_authority(chain, authority);
  }
  sk_X509_pop_free(candidates, X509_free);
  ERR_clear_error();
  return found;
}

// OpenSSL's verify callback. It overrides one error and passes all others to the previous callback.
int verify_callback(int preverified, X509_STORE_CTX* chain) {
  if (preverified == 0 && X509_STORE_CTX_get_error(chain) == X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT &&
      is_signed_by_same_subject_ca(chain)) {
    X509_STORE_CTX_set_error(chain, X509_V_OK);
    return 1;
  }
  const SSL_verify_cb previous = SSL_get_verify_callback(connection_of(chain));
  return previous == nullptr ? preverified : previous(preverified, chain);
}

void free_text(void*, void* text, CRYPTO_EX_DATA*, int, long, void*) { delete static_cast<std::string*>(text); }

// The ex_data index under which a connection stores the text for validity_error_detail().
int validity_error_index() {
  static const int kIndex = SSL_get_ex_new_index(0, nullptr, nullptr, nullptr, free_text);
  return kIndex;
}

std::string rfc3339_of(const std::tm& time) {
  char text[32];
  return std::string(text, std::strftime(text, sizeof text, "%Y-%m-%dT%H:%M:%SZ", &time));
}

// Records the times for the log, because the clock may be what is wrong.
void record_validity_error(X509_STORE_CTX* chain) {
  const int error = X509_STORE_CTX_get_error(chain);
  if (error != X509_V_ERR_CERT_HAS_EXPIRED && error != X509_V_ERR_CERT_NOT_YET_VALID) return;
  const X509* const certificate = X509_STORE_CTX_get_current_cert(chain);
  const bool expired = error == X509_V_ERR_CERT_HAS_EXPIRED;
  const std::time_t seconds = std::time(nullptr);
  std::tm now{}, bound{};
  if (certificate == nullptr || gmtime_r(&seconds, &now) == nullptr) return;
  if (ASN1_TIME_to_tm(expired ? X509_get0_notAfter(certificate) : X509_get0_notBefore(certificate), &bound) != 1) return;
  auto* const connection = const_cast<SSL*>(connection_of(chain));
  delete static_cast<std::string*>(SSL_get_ex_data(connection, validity_error_index()));
  const std::string text = ": current time " + rfc3339_of(now) + (expired ? " is after " : " is before ") + rfc3339_of(bound);
  SSL_set_ex_data(connection, validity_error_index(), new std::string(text));
}

// Runs OpenSSL's verification without its purpose check, then Go's usage check, then the list of allowed names.
int verify_chain(X509_STORE_CTX* chain, void* options) {
  X509_VERIFY_PARAM* const parameters = X509_STORE_CTX_get0_param(chain);
  X509_VERIFY_PARAM_set_auth_level(parameters, kStrengthLevel);
  VERIFY(X509_VERIFY_PARAM_set_purpose(parameters, X509_PURPOSE_ANY) == 1);
  X509_STORE_CTX_set_verify_cb(chain, verify_callback);
  if (const int verified = X509_verify_cert(chain); verified <= 0) {
    record_validity_error(chain);
    return verified;
  }
  if (!permits(chain, usage_of_peer(chain))) {
    X509_STORE_CTX_set_error(chain, X509_V_ERR_INVALID_PURPOSE);
    return 0;
  }
  const auto* allowed = static_cast<const TlsOptions*>(options);
  if (allowed == nullptr || is_allowed(X509_STORE_CTX_get0_cert(chain), *allowed)) return 1;
  X509_STORE_CTX_set_error(chain, X509_V_ERR_CERT_REJECTED);
  return 0;
}

}  // namespace

std::string validity_error_detail(const SSL* connection) {
  const auto* const text = static_cast<const std::string*>(SSL_get_ex_data(connection, validity_error_index()));
  return text == nullptr ? std::string() : *text;
}

void set_go_verification(asio::ssl::context& context, const TlsOptions* allowed) {
  SSL_CTX* const native = context.native_handle();
  VERIFY(X509_VERIFY_PARAM_set_flags(SSL_CTX_get0_param(native), X509_V_FLAG_PARTIAL_CHAIN) == 1);
  SSL_CTX_set_cert_verify_callback(native, verify_chain, const_cast<TlsOptions*>(allowed));
}

}  // namespace net
