// Whom a certificate is for, judged as Go's crypto/x509 does it: by its alternative names alone. Pure.
#pragma once

#include <openssl/types.h>

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "net/stream.h"

namespace net {

// Whether a name in a certificate means `host`. "*." stands for one whole label; letters count in any case, and a dot at the
// end of `host` for nothing. Underscores are letters like others.
bool name_means(std::string_view name, std::string_view host);

// Its alternative names, of those kinds that hosts have.
TlsPeer names_of(const X509* certificate);
// `host`: a name or an address.
bool is_for_host(const X509* certificate, const std::string& host);
// Why it is not: "x509: certificate is valid for a.org, not b.org".
std::string other_host_text(const X509* certificate, const std::string& host);
// In UTF-8; empty if it has none.
std::string common_name_of(const X509* certificate);

struct CertificateEnd {
  std::string common_name;
  int64_t not_after = 0;  // seconds since 1970
};
// Of all certificates in a PEM file; none if it cannot be read. Reads the file.
std::vector<CertificateEnd> ends_in_file(const std::string& path);

}  // namespace net
