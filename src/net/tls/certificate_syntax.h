// OpenSSL parses BER, and decodes most fields of a certificate only on demand. This refuses the violations of DER and of
// RFC 5280 section 4 that Go is observed to refuse (test/e2e/interop/interop_chains.py).
#pragma once

#include <openssl/types.h>

#include <optional>
#include <set>
#include <string_view>

namespace net {

std::string_view bytes_of_oid(const ASN1_OBJECT* id);

// The OIDs of the certificate's policies, which live as long as it does; nullopt if they are malformed or repeated. Their
// qualifiers are only text for people, and are not read: CAs write them in many ways that OpenSSL cannot decode.
std::optional<std::set<std::string_view>> policies_of(const X509* certificate);

// X509_V_OK, or the closest of OpenSSL's reasons.
int check_certificate_syntax(const X509* certificate);
// Whether the certificate has a critical extension that the chain search does not enforce.
bool has_unhandled_extension(const X509* certificate);

}  // namespace net
