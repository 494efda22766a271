// Matches certificates against host names like Go's crypto/x509, by subject alternative names only, and reads their expiry.
#pragma once

#include <openssl/types.h>

#include <cstdint>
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

struct CertificateExpiry {
  std::string common_name;
  int64_t not_after = 0;  // seconds since 1970
};
// Reads the expiry of each certificate in a PEM file. Empty if the file cannot be read.
std::vector<CertificateExpiry> read_certificate_expiries(const std::string& path);

}  // namespace net
