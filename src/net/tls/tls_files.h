// Loads certificates, keys and revocation lists into OpenSSL the way Go's crypto/tls reads them. Errors are Go's and name a
// file that cannot be read. It never prompts for a passphrase.
#pragma once

#include <openssl/types.h>

#include <asio/ssl/context.hpp>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "net/tls/openssl_types.h"

namespace net {

// The first certificate, or the first private key, in PEM text.
base::Result<Certificate> parse_pem_certificate(std::string_view pem);
base::Result<Key> parse_pem_key(std::string_view pem);

// Loads a certificate chain and its key into `context`. Fails if a text holds neither, or if the key does not match, is
// encrypted, or is of a type that no handshake can use.
base::Status load_key_pair(asio::ssl::context& context, std::string_view certificate_text, std::string_view key_text);

// Loads the CAs that `context` trusts. As in Go, every PEM block must hold a certificate, other text and malformed blocks are
// skipped, and a file without certificates trusts nothing. Errors: `x509: malformed certificate`.
base::Status load_trusted(asio::ssl::context& context, std::string_view bundle);

// If the certificate file has no chain, adds the intermediates that lead to a CA which `context` trusts. Go looks up their
// serial numbers in any CA's revocation list, where short ones can collide. A client omits such a chain if the server names the
// leaf's issuer as trusted, and `context` trusts only one certificate of that name.
void complete_chain(asio::ssl::context& context);

// One list in DER, or at least one in PEM.
base::Result<std::vector<RevocationList>> read_revocation_lists(const std::string& crl_file);
// A serial number of this length is random, so it identifies a certificate whichever CA has signed it.
inline constexpr size_t kRandomSerialBytesMin = 8;
// Big-endian, without leading zeros.
std::string serial_of(const X509* certificate);
std::string serial_of(const X509_REVOKED* entry);

}  // namespace net
