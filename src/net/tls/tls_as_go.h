// OpenSSL told to offer, take and believe what Go's crypto/tls does. For contexts of either side.
#pragma once

#include <openssl/types.h>

#include <asio/ssl/context.hpp>
#include <string>
#include <vector>

#include "base/status.h"

namespace net {

struct TlsOptions;

// Whether these are names of Go's: `unexpected TLS cipher suite "x"`.
base::Status check_cipher_suites(const std::vector<std::string>& names);
// Whether one of them is of TLS 1.2 and allowed with HTTP/2 (RFC 9113 9.2.2): gRPC's clients of today take no other.
bool fit_for_http2(const std::vector<std::string>& names);

// Versions from 1.2 on, and Go's algorithms in its order. `cipher_suites`: of TLS 1.2, by Go's names; empty: all of Go's.
// What our own certificate is signed with is for the peer to judge. REQUIRES: before certificates are loaded.
void offer_as_go(asio::ssl::context& context, const std::vector<std::string>& cipher_suites = {});

// Chains are verified as Go does it:
// - of what a certificate may be used for only the extended usage counts, in the whole chain, and "any" is enough;
// - what the context trusts needs nobody above it: an authority between others, or a leaf;
// - a leaf that is called like its authority is not taken for one that signed itself;
// - RSA keys have at least 1024 bits, and no signature rests on SHA-1.
// `allowed`, which outlives the context: the names of which a certificate must have one; null: any.
void verify_as_go(asio::ssl::context& context, const TlsOptions* allowed = nullptr);
// Of a chain that was refused since a certificate is out of its time: ": current time T is after T"; else empty.
std::string out_of_time(const SSL* connection);

}  // namespace net
