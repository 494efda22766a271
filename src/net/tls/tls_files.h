// Certificates, keys and revocation lists from files into OpenSSL, as Go's crypto/tls reads them; errors are Go's, and name the
// file when it cannot be read. A pass phrase is never asked for.
#pragma once

#include <openssl/types.h>

#include <asio/ssl/context.hpp>
#include <set>
#include <string>

#include "base/status.h"

namespace net {

// A certificate with those above it, and its key, into `context`. Errors: a file that holds neither, a key that does not fit,
// is protected by a pass phrase, or is of a kind that no handshake could use.
base::Status load_key_pair(asio::ssl::context& context, const std::string& cert_file, const std::string& key_file);

// The certificates that `context` trusts: every block of the file must hold one, text and broken blocks between them are passed
// over, and a file without any trusts nobody, as in Go. Errors: `x509: malformed certificate`, `open ...`.
base::Status load_trusted(asio::ssl::context& context, const std::string& ca_file);

// A certificate whose file has none above it is shown with those that lie between it and an authority that `context` trusts.
void complete_chain(asio::ssl::context& context);

// The serial numbers, as serial_of() has them, that a list in DER or PEM names.
base::Result<std::set<std::string>> read_revoked(const std::string& crl_file);
// Big-endian, without leading zeros.
std::string serial_of(const X509* certificate);

}  // namespace net
