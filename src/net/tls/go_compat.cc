#include "net/tls/go_compat.h"

#include <absl/time/time.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

#include <algorithm>
#include <cstring>
#include <ctime>

#include "base/text/quote.h"
#include "net/tls/certificate.h"
#include "net/tls/chain_search.h"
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
constexpr const char* kFastGroups = "X25519:P-256";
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

// Before 3.5, OpenSSL takes any key share that it supports. Beside the post-quantum one, Go sends only P-384, which costs
// several times the rest of the handshake. So a client that supports a fast group is asked for that (RFC 8446 4.1.4), as
// from 3.5 on.
int prefer_fast_groups(SSL* connection, int* /*alert*/, void* /*argument*/) {
  const unsigned char* list = nullptr;
  size_t size = 0;
  // In TLS 1.2 there are no shares, and the groups also limit the curves of client certificates.
  if (SSL_get_max_proto_version(connection) == TLS1_2_VERSION ||
      SSL_client_hello_get0_ext(connection, TLSEXT_TYPE_key_share, &list, &size) != 1 ||
      SSL_client_hello_get0_ext(connection, TLSEXT_TYPE_supported_groups, &list, &size) != 1) {
    return SSL_CLIENT_HELLO_SUCCESS;
  }
  constexpr int kP256 = 23, kX25519 = 29;
  for (size_t at = 2; at + 1 < size; at += 2) {  // two bytes each, after the length
    if (list[at] != 0 || (list[at + 1] != kP256 && list[at + 1] != kX25519)) continue;
    (void)SSL_set1_groups_list(connection, kFastGroups);
    break;
  }
  return SSL_CLIENT_HELLO_SUCCESS;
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
  // A library that refuses a list, as in FIPS mode, keeps its own. Since 3.5, its groups include Go's post-quantum exchange.
  constexpr unsigned long kPostQuantumVersion = 0x30500000;
  (void)SSL_CTX_set_ciphersuites(native, kCipherSuites13);
  if (OpenSSL_version_num() >= kPostQuantumVersion) {
    (void)SSL_CTX_set1_groups_list(native, "DEFAULT:-ffdhe2048:-ffdhe3072");
  } else if (SSL_CTX_set1_groups_list(native, kGroups) == 1) {
    SSL_CTX_set_client_hello_cb(native, prefer_fast_groups, nullptr);
  }
  (void)SSL_CTX_set1_sigalgs_list(native, kSignatures);
  ERR_clear_error();
  set_cipher_suites(native, cipher_suites);
}

// --- verification ---

namespace {

bool is_allowed(X509* certificate, const TlsOptions& options) {
  const auto has_name = [&](const std::string& host) { return is_valid_for_host(certificate, host); };
  if (!options.allowed_cns.empty()) return std::ranges::count(options.allowed_cns, common_name_of(certificate)) > 0;
  return options.allowed_hostnames.empty() || std::ranges::any_of(options.allowed_hostnames, has_name);
}

const SSL* connection_of(X509_STORE_CTX* chain) {
  return static_cast<const SSL*>(X509_STORE_CTX_get_ex_data(chain, SSL_get_ex_data_X509_STORE_CTX_idx()));
}

void free_text(void*, void* text, CRYPTO_EX_DATA*, int, long, void*) { delete static_cast<std::string*>(text); }

// The ex_data index under which a connection stores the text for validity_error_detail().
int validity_error_index() {
  static const int kIndex = SSL_get_ex_new_index(0, nullptr, nullptr, nullptr, free_text);
  return kIndex;
}

std::string rfc3339_of(int64_t unix_s) {
  return absl::FormatTime("%E4Y-%m-%dT%H:%M:%SZ", absl::FromUnixSeconds(unix_s), absl::UTCTimeZone());
}

// Records the times for the log, because the clock may be what is wrong.
void record_validity_error(X509_STORE_CTX* chain, int error, const X509* certificate) {
  if (error != X509_V_ERR_CERT_HAS_EXPIRED && error != X509_V_ERR_CERT_NOT_YET_VALID) return;
  const bool expired = error == X509_V_ERR_CERT_HAS_EXPIRED;
  if (certificate == nullptr) return;
  const CertificateValidity validity = validity_of(certificate);
  const int64_t now = std::time(nullptr), bound = expired ? validity.not_after : validity.not_before;
  auto* const connection = const_cast<SSL*>(connection_of(chain));
  delete static_cast<std::string*>(SSL_get_ex_data(connection, validity_error_index()));
  const std::string text = ": current time " + rfc3339_of(now) + (expired ? " is after " : " is before ") + rfc3339_of(bound);
  SSL_set_ex_data(connection, validity_error_index(), new std::string(text));
}

// Searches for a chain, lets the connection's callback check the server's name, and then checks the list of allowed names.
int verify_chain(X509_STORE_CTX* chain, void* argument) {
  const auto& material = *static_cast<const TlsMaterial*>(argument);
  const SSL* const connection = connection_of(chain);
  const ChainVerdict verdict =
      search_chain(chain, SSL_is_server(connection) == 1 ? XKU_SSL_CLIENT : XKU_SSL_SERVER, material.revocations().get());
  X509_STORE_CTX_set_error(chain, verdict.error);
  record_validity_error(chain, verdict.error, verdict.culprit.get());
  const SSL_verify_cb check_name = SSL_get_verify_callback(connection);
  if (verdict.error != X509_V_OK || (check_name != nullptr && check_name(1, chain) != 1)) return 0;
  if (is_allowed(X509_STORE_CTX_get0_cert(chain), material.options())) return 1;
  X509_STORE_CTX_set_error(chain, X509_V_ERR_CERT_REJECTED);
  return 0;
}

// When all certificates of a chain are valid. Only time can change the verdict on a ticket's chain: reloaded files make a new
// context, which cannot decrypt earlier tickets.
struct ChainPeriod {
  int64_t not_before = INT64_MIN, not_after = INT64_MAX;
};

int add_period_to_ticket(SSL* connection, void*) {
  if (SSL_session_reused(connection) == 1) return 1;  // The new ticket inherits the period.
  ChainPeriod period;
  const STACK_OF(X509)* const chain = SSL_get0_verified_chain(connection);
  for (int i = 0; i < sk_X509_num(chain); ++i) {
    const CertificateValidity validity = validity_of(sk_X509_value(chain, i));
    period = {std::max(period.not_before, validity.not_before), std::min(period.not_after, validity.not_after)};
  }
  return SSL_SESSION_set1_ticket_appdata(SSL_get_session(connection), &period, sizeof period);
}

// An ignored ticket leads to a full handshake.
SSL_TICKET_RETURN check_ticket_period(SSL*, SSL_SESSION* session, const unsigned char*, size_t, SSL_TICKET_STATUS status,
                                      void*) {
  if (status != SSL_TICKET_SUCCESS && status != SSL_TICKET_SUCCESS_RENEW) return SSL_TICKET_RETURN_IGNORE_RENEW;
  ChainPeriod period;
  void* data = nullptr;
  size_t size = 0;
  if (SSL_SESSION_get0_ticket_appdata(session, &data, &size) != 1 || size != sizeof period)
    return SSL_TICKET_RETURN_IGNORE_RENEW;
  std::memcpy(&period, data, size);
  const std::time_t now = std::time(nullptr);
  if (now < period.not_before || now >= period.not_after) return SSL_TICKET_RETURN_IGNORE_RENEW;
  return status == SSL_TICKET_SUCCESS ? SSL_TICKET_RETURN_USE : SSL_TICKET_RETURN_USE_RENEW;
}

}  // namespace

std::string validity_error_detail(const SSL* connection) {
  const auto* const text = static_cast<const std::string*>(SSL_get_ex_data(connection, validity_error_index()));
  return text == nullptr ? std::string() : *text;
}

void set_go_verification(asio::ssl::context& context, const TlsMaterial& material) {
  SSL_CTX* const native = context.native_handle();
  SSL_CTX_set_cert_verify_callback(native, verify_chain, const_cast<TlsMaterial*>(&material));
  SSL_CTX_set_session_ticket_cb(native, add_period_to_ticket, check_ticket_period, nullptr);
}

}  // namespace net
