// Subject alternative names and the constraints of CAs on them (RFC 5280 4.2.1.6 and 4.2.1.10), for DNS names, mail addresses,
// URIs and IP addresses. OpenSSL's NAME_CONSTRAINTS_check() compares unparsed text, so an unusual spelling evades an exclusion.
// Where the RFC leaves room, the verdicts are those observed of Go (test/e2e/interop/interop_chains.py).
#pragma once

#include <openssl/types.h>

#include <span>

namespace net {

// Whether the alternative names and the constraints in a certificate are well-formed.
bool has_well_formed_names(const X509* certificate);
// Whether one of these two extensions is critical, and depends on other kinds of names.
bool has_unhandled_names(const X509* certificate);
// X509_V_OK, or why `issuer` does not allow a name in `below`. If it has any constraint, a name that cannot be parsed is
// refused. REQUIRES: has_well_formed_names(issuer).
int check_name_constraints(const X509* issuer, std::span<X509* const> below);

}  // namespace net
