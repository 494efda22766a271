// Searches for a certificate chain as Go's crypto/x509 does: it tries every issuer with the right name and signature.
// X509_verify_cert() cannot be given such a chain, because it picks one issuer by its identifiers, and ends at any certificate
// that looks self-signed. README.md lists the checks of that function, and what takes the place of each.
#pragma once

#include <openssl/types.h>

#include <cstdint>

#include "net/tls/openssl_types.h"

namespace net {

class Revocations;

// Each attempt may cost a signature check. Go has the same bound.
inline constexpr int kIssuerAttemptsMax = 100;

struct ChainVerdict {
  int error = 0;        // X509_V_OK, or the first reason for which a chain was rejected
  Certificate culprit;  // null if no issuer was found
};

// `context` has the leaf, the peer's other certificates and the trusted ones. `usage`: the XKU_ bit that all must permit.
// A trusted CA in `revocations`, which may be null, is skipped. The chain that is found becomes the verified one of `context`.
ChainVerdict search_chain(X509_STORE_CTX* context, uint32_t usage, const Revocations* revocations);

}  // namespace net
