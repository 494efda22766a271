#include "net/tls/certificate.h"

#include <absl/strings/ascii.h>
#include <openssl/core_names.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

#include <algorithm>
#include <asio/ip/address.hpp>
#include <ctime>
#include <optional>

#include "base/key_file.h"
#include "base/text/split.h"
#include "net/tls/openssl_types.h"

namespace net {
namespace {

constexpr size_t kCertificatesPerFileMax = 100;

bool equals_ignore_case(std::string_view a, std::string_view b) {
  return std::ranges::equal(a, b, [](char x, char y) { return absl::ascii_tolower(x) == absl::ascii_tolower(y); });
}

bool is_label(std::string_view text) {
  const auto is_allowed = [](char c) { return absl::ascii_isalnum(c) || c == '_' || c == '-'; };
  return !text.empty() && text.front() != '-' && std::ranges::all_of(text, is_allowed);
}

bool is_host_name(std::string_view text) { return std::ranges::all_of(base::split(text, '.'), is_label); }

// The canonical text of an IP address, without its zone.
std::optional<std::string> canonical_address(std::string_view host) {
  asio::error_code parse_error;
  const asio::ip::address address = asio::ip::make_address(std::string(host.substr(0, host.find('%'))), parse_error);
  if (parse_error) return std::nullopt;
  if (address.is_v6() && address.to_v6().is_v4_mapped()) {
    return asio::ip::make_address_v4(asio::ip::v4_mapped, address.to_v6()).to_string();
  }
  return address.to_string();
}

std::optional<std::string> address_from_bytes(std::string_view bytes) {
  asio::ip::address_v4::bytes_type v4;
  asio::ip::address_v6::bytes_type v6;
  if (bytes.size() == v4.size()) {
    std::ranges::copy(bytes, reinterpret_cast<char*>(v4.data()));
    return asio::ip::make_address_v4(v4).to_string();
  }
  if (bytes.size() != v6.size()) return std::nullopt;
  std::ranges::copy(bytes, reinterpret_cast<char*>(v6.data()));
  return canonical_address(asio::ip::make_address_v6(v6).to_string());
}

void append_validities(STACK_OF(X509) * certificates, std::vector<CertificateValidity>& out) {
  for (int i = 0; i < sk_X509_num(certificates) && out.size() < kCertificatesPerFileMax; ++i) {
    out.push_back(validity_of(sk_X509_value(certificates, i)));
  }
}

}  // namespace

bool name_matches_host(std::string_view name, std::string_view host) {
  if (host.ends_with('.') && !name.ends_with('.')) host.remove_suffix(1);
  if (host.empty() || host == ".") return false;
  if (!name.starts_with("*.")) return equals_ignore_case(name, host);
  const size_t dot = host.find('.');
  if (dot == std::string_view::npos || !is_host_name(host) || !is_host_name(name.substr(2))) return false;
  return equals_ignore_case(name.substr(2), host.substr(dot + 1));
}

TlsPeer subject_alt_names(const X509* certificate) {
  TlsPeer out;
  out.has_certificate = true;
  if (X509_get_version(certificate) != X509_VERSION_3) return out;  // Earlier versions have no extensions.
  auto* names = static_cast<GENERAL_NAMES*>(X509_get_ext_d2i(certificate, NID_subject_alt_name, nullptr, nullptr));
  for (int i = 0; i < sk_GENERAL_NAME_num(names); ++i) {
    int kind = 0;
    const void* const value = GENERAL_NAME_get0_value(sk_GENERAL_NAME_value(names, i), &kind);
    if (kind != GEN_DNS && kind != GEN_IPADD) continue;
    const std::string_view bytes = text_of_asn1(static_cast<const ASN1_STRING*>(value));
    if (kind == GEN_DNS) out.dns_names.emplace_back(bytes);
    if (kind != GEN_IPADD) continue;
    if (std::optional<std::string> address = address_from_bytes(bytes)) out.ip_addresses.push_back(std::move(*address));
  }
  GENERAL_NAMES_free(names);
  return out;
}

bool is_valid_for_host(const X509* certificate, const std::string& host) {
  const TlsPeer names = subject_alt_names(certificate);
  if (const std::optional<std::string> address = canonical_address(host))
    return std::ranges::count(names.ip_addresses, *address) > 0;
  return std::ranges::any_of(names.dns_names, [&](const std::string& name) { return name_matches_host(name, host); });
}

std::string host_mismatch_text(const X509* certificate, const std::string& host) {
  const TlsPeer names = subject_alt_names(certificate);
  const bool is_address = canonical_address(host).has_value();
  const std::vector<std::string>& valid = is_address ? names.ip_addresses : names.dns_names;
  if (!valid.empty()) {
    std::string list;
    for (const std::string& name : valid) list += (list.empty() ? "" : ", ") + name;
    return "x509: certificate is valid for " + list + ", not " + host;
  }
  if (is_address) return "x509: cannot validate certificate for " + host + " because it doesn't contain any IP SANs";
  if (name_matches_host(common_name_of(certificate), host)) {
    return "x509: certificate relies on legacy Common Name field, use SANs instead";
  }
  return "x509: certificate is not valid for any names, but wanted to match " + host;
}

// Takes the last common name, as Go does: directory services list containers before the entry itself.
std::string common_name_of(const X509* certificate) {
  const X509_NAME* const subject = X509_get_subject_name(certificate);
  int last = -1;
  for (int at = -1; (at = X509_NAME_get_index_by_NID(subject, NID_commonName, at)) >= 0;) last = at;
  if (last < 0) return {};
  unsigned char* text = nullptr;
  const int size = ASN1_STRING_to_UTF8(&text, X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, last)));
  const std::string name =
      size > 0 ? std::string(reinterpret_cast<const char*>(text), static_cast<size_t>(size)) : std::string();
  OPENSSL_free(text);
  ERR_clear_error();
  return name;
}

CertificateValidity validity_of(const X509* certificate) {
  const auto seconds_of = [](const ASN1_TIME* time) -> int64_t {
    std::tm parts{};
    return ASN1_TIME_to_tm(time, &parts) == 1 ? timegm(&parts) : 0;
  };
  return {common_name_of(certificate), seconds_of(X509_get0_notBefore(certificate)),
          seconds_of(X509_get0_notAfter(certificate))};
}

std::vector<CertificateValidity> presented_certificates(SSL_CTX* context) {
  const X509* const leaf = SSL_CTX_get0_certificate(context);
  if (leaf == nullptr) return {};
  std::vector<CertificateValidity> out{validity_of(leaf)};
  STACK_OF(X509)* chain = nullptr;
  if (SSL_CTX_get0_chain_certs(context, &chain) == 1) append_validities(chain, out);
  return out;
}

std::vector<CertificateValidity> trusted_certificates(SSL_CTX* context) {
  std::vector<CertificateValidity> out;
  STACK_OF(X509)* const all = X509_STORE_get1_all_certs(SSL_CTX_get_cert_store(context));
  append_validities(all, out);
  sk_X509_pop_free(all, X509_free);
  return out;
}

std::string curve_of(const EVP_PKEY* key) {
  char name[64] = "";
  size_t size = 0;
  const bool named = EVP_PKEY_get_group_name(key, name, sizeof name, &size) == 1;
  ERR_clear_error();
  return named ? name : "";
}

bool is_known_to_go(const EVP_PKEY* key) {
  const int kind = key == nullptr ? EVP_PKEY_NONE : EVP_PKEY_get_base_id(key);
  if (kind != EVP_PKEY_EC) return kind == EVP_PKEY_RSA || kind == EVP_PKEY_ED25519;
  int is_explicit = 0;
  (void)EVP_PKEY_get_int_param(key, OSSL_PKEY_PARAM_EC_DECODED_FROM_EXPLICIT_PARAMS, &is_explicit);
  const std::string curve = is_explicit == 0 ? curve_of(key) : "";
  return curve == "prime256v1" || curve == "secp224r1" || curve == "secp384r1" || curve == "secp521r1";
}

std::set<std::string> trusted_fingerprints(SSL_CTX* context) {
  std::set<std::string> out;
  STACK_OF(X509)* const all = X509_STORE_get1_all_certs(SSL_CTX_get_cert_store(context));
  for (int i = 0; i < sk_X509_num(all); ++i) {
    unsigned char digest[EVP_MAX_MD_SIZE];
    unsigned size = 0;
    if (X509_digest(sk_X509_value(all, i), EVP_sha256(), digest, &size) == 1) out.emplace(digest, digest + size);
  }
  sk_X509_pop_free(all, X509_free);
  return out;
}

bool holds_certificate(const std::string& path) {
  const base::Result<std::string> pem = base::read_key_file(path);
  if (!pem.ok()) return false;
  const Bio text(BIO_new_mem_buf(pem->data(), static_cast<int>(pem->size())));
  const Certificate first(text == nullptr ? nullptr : PEM_read_bio_X509(text.get(), nullptr, nullptr, nullptr));
  ERR_clear_error();
  return first != nullptr;
}

}  // namespace net
