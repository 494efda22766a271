// Searches for a certificate chain as Go's crypto/x509 does: it tries every issuer with the right name and signature.
// X509_verify_cert() cannot be given such a chain, because it picks one issuer by its identifiers, and ends at any certificate
// that looks self-signed. So OpenSSL's single checks are applied to each link: signature, time, constraints and policies.
#pragma once

#include <openssl/types.h>

#include <cstdint>

#include "net/tls/openssl_types.h"

namespace net {

// Each attempt may cost a signature check. Go has the same bound.
inline constexpr int kIssuerAttemptsMax = 100;

struct ChainVerdict {
  int error = 0;        // X509_V_OK, or the first reason for which a chain was rejected
  Certificate culprit;  // null if no issuer was found
};

// `context` has the leaf, the peer's other certificates and the trusted ones. `usage`: the XKU_ bit that all must permit.
ChainVerdict search_chain(X509_STORE_CTX* context, uint32_t usage);

}  // namespace net
