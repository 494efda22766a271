// Configures OpenSSL, for clients and servers, to offer, accept and trust what Go's crypto/tls does.
#pragma once

#include <openssl/types.h>

#include <asio/ssl/context.hpp>
#include <string>
#include <vector>

#include "base/status.h"

namespace net {

class TlsMaterial;

// Checks that Go knows these names. Error: `unexpected TLS cipher suite "x"`.
base::Status check_cipher_suites(const std::vector<std::string>& names);
// Whether the list has a TLS 1.2 suite that HTTP/2 allows (RFC 9113 9.2.2). Current gRPC clients accept no others.
bool has_http2_suite(const std::vector<std::string>& names);

// Offers TLS 1.2 and later with Go's algorithms in Go's order. `cipher_suites` lists TLS 1.2 suites by Go's names; empty means
// all of Go's. The peer decides whether our certificate's signature is acceptable. REQUIRES: no certificate is loaded yet.
void set_go_algorithms(asio::ssl::context& context, const std::vector<std::string>& cipher_suites = {});

// Verifies chains as Go does:
// - only the extended key usage is checked, along the whole chain, and "any" is enough;
// - a trusted certificate needs no issuer, even if it is an intermediate CA or a leaf;
// - every issuer with the right name and signature is tried (chain_search.h);
// - RSA keys need at least 1024 bits, and SHA-1 signatures are rejected.
// A session is resumed only while its whole chain is valid. `material` has the allowed names and the revocations, and outlives
// the context's connections.
void set_go_verification(asio::ssl::context& context, const TlsMaterial& material);
// If the chain was rejected as expired or not yet valid, returns ": current time T is after T"; otherwise empty.
std::string validity_error_detail(const SSL* connection);

}  // namespace net
