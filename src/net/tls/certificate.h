// Matches certificates against host names like Go's crypto/x509, by subject alternative names only, and reads their validity.
#pragma once

#include <openssl/types.h>

#include <cstdint>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "net/stream.h"

namespace net {

// Whether a name in a certificate matches `host`. "*." matches one whole label. Case and a trailing dot in `host` are ignored,
// and underscores are allowed.
bool name_matches_host(std::string_view name, std::string_view host);

// The certificate's DNS names and IP addresses.
TlsPeer subject_alt_names(const X509* certificate);
// `host` is a name or an IP address.
bool is_valid_for_host(const X509* certificate, const std::string& host);
// The error for a mismatch: "x509: certificate is valid for a.org, not b.org".
std::string host_mismatch_text(const X509* certificate, const std::string& host);
// In UTF-8; empty if it has none.
std::string common_name_of(const X509* certificate);
// Empty for an unnamed curve, or a key that has none.
std::string curve_of(const EVP_PKEY* key);
// Whether Go can check a signature with this key, which may be null.
bool is_known_to_go(const EVP_PKEY* key);
std::set<std::string> trusted_fingerprints(SSL_CTX* context);

struct CertificateValidity {
  std::string common_name;
  int64_t not_before = 0, not_after = 0;  // seconds since 1970
};
CertificateValidity validity_of(const X509* certificate);
// Of the certificate that `context` presents, followed by its chain; empty if it has none.
std::vector<CertificateValidity> presented_certificates(SSL_CTX* context);
// Of the CAs that were loaded into `context`, at most 100.
std::vector<CertificateValidity> trusted_certificates(SSL_CTX* context);
// Whether the file can be read and contains a PEM certificate. Blocks.
bool holds_certificate(const std::string& path);

}  // namespace net
