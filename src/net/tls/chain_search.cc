#include "net/tls/chain_search.h"

#include <openssl/err.h>
#include <openssl/x509v3.h>

#include <algorithm>
#include <array>
#include <string_view>
#include <vector>

#include "base/verify.h"
#include "net/tls/certificate.h"

namespace net {
namespace {

using Chain = std::vector<X509*>;  // the leaf first
using NameConstraints = std::unique_ptr<NAME_CONSTRAINTS, Free<NAME_CONSTRAINTS, NAME_CONSTRAINTS_free>>;

constexpr int kSecurityBitsMin = 80;  // RSA keys of 1024 bits, and no SHA-1
// The extensions that may be critical.
constexpr std::array kHandledExtensions = {
    NID_key_usage,          NID_basic_constraints, NID_subject_alt_name,     NID_name_constraints, NID_crl_distribution_points,
    NID_policy_constraints, NID_ext_key_usage,     NID_certificate_policies, NID_policy_mappings,  NID_inhibit_any_policy};

std::string_view text_of_asn1(const ASN1_STRING* text) {
  return {reinterpret_cast<const char*>(ASN1_STRING_get0_data(text)), static_cast<size_t>(ASN1_STRING_length(text))};
}

// OpenSSL's own comparison ignores letter case and the type of the strings.
bool is_same_name(const X509_NAME* a, const X509_NAME* b) {
  const unsigned char *a_bytes = nullptr, *b_bytes = nullptr;
  size_t a_size = 0, b_size = 0;
  return X509_NAME_get0_der(a, &a_bytes, &a_size) == 1 && X509_NAME_get0_der(b, &b_bytes, &b_size) == 1 &&
         std::equal(a_bytes, a_bytes + a_size, b_bytes, b_bytes + b_size);
}

std::string_view raw_alt_names(const X509* certificate) {
  const int at = X509_get_ext_by_NID(certificate, NID_subject_alt_name, -1);
  return at < 0 ? std::string_view() : text_of_asn1(X509_EXTENSION_get_data(X509_get_ext(certificate, at)));
}

// Cross-signed CAs form loops.
bool is_same_entity(const X509* a, const X509* b) {
  return is_same_name(X509_get_subject_name(a), X509_get_subject_name(b)) && raw_alt_names(a) == raw_alt_names(b) &&
         X509_PUBKEY_eq(X509_get_X509_PUBKEY(a), X509_get_X509_PUBKEY(b)) == 1;
}

int check_alone(X509* certificate, uint32_t usage) {
  if ((X509_get_extension_flags(certificate) & EXFLAG_INVALID) != 0) return X509_V_ERR_INVALID_EXTENSION;
  if (ASN1_STRING_type(X509_get0_serialNumber(certificate)) == V_ASN1_NEG_INTEGER) return X509_V_ERR_UNSPECIFIED;
  for (int at = -1; (at = X509_get_ext_by_critical(certificate, 1, at)) >= 0;) {
    const int name = OBJ_obj2nid(X509_EXTENSION_get_object(X509_get_ext(certificate, at)));
    if (std::ranges::count(kHandledExtensions, name) == 0) return X509_V_ERR_UNHANDLED_CRITICAL_EXTENSION;
  }
  if (X509_cmp_current_time(X509_get0_notBefore(certificate)) >= 0) return X509_V_ERR_CERT_NOT_YET_VALID;
  if (X509_cmp_current_time(X509_get0_notAfter(certificate)) <= 0) return X509_V_ERR_CERT_HAS_EXPIRED;
  const EVP_PKEY* const key = X509_get0_pubkey(certificate);
  if (!is_known_to_go(key)) return X509_V_ERR_UNABLE_TO_DECODE_ISSUER_PUBLIC_KEY;
  if (EVP_PKEY_get_security_bits(key) < kSecurityBitsMin) return X509_V_ERR_EE_KEY_TOO_SMALL;
  // A certificate without that extension permits all.
  return (X509_get_extended_key_usage(certificate) & (usage | XKU_ANYEKU)) != 0 ? X509_V_OK : X509_V_ERR_INVALID_PURPOSE;
}

// Leaves the kinds of names that Go knows, and returns whether there were others. For mail addresses and URIs, Go also matches
// the hosts below a domain, which OpenSSL does only after a dot.
bool adapt_subtrees(STACK_OF(GENERAL_SUBTREE) * subtrees) {
  bool had_others = false;
  for (int i = sk_GENERAL_SUBTREE_num(subtrees) - 1; i >= 0; --i) {
    const GENERAL_NAME* const name = sk_GENERAL_SUBTREE_value(subtrees, i)->base;
    if (name->type == GEN_DNS || name->type == GEN_IPADD) continue;
    if (name->type != GEN_EMAIL && name->type != GEN_URI) {
      GENERAL_SUBTREE_free(sk_GENERAL_SUBTREE_delete(subtrees, i));
      had_others = true;
      continue;
    }
    const std::string below = "." + std::string(text_of_asn1(name->d.ia5));
    if (below.find('@') != std::string::npos) continue;
    GENERAL_SUBTREE* const added = GENERAL_SUBTREE_new();
    ASN1_IA5STRING* const text = ASN1_IA5STRING_new();
    VERIFY(added != nullptr && text != nullptr && ASN1_STRING_set(text, below.data(), static_cast<int>(below.size())) == 1);
    GENERAL_NAME_set0_value(added->base, name->type, text);
    VERIFY(sk_GENERAL_SUBTREE_push(subtrees, added) > 0);
  }
  return had_others;
}

int check_name_constraints(const X509* issuer, const Chain& below) {
  int is_critical = 0;
  const NameConstraints constraints(
      static_cast<NAME_CONSTRAINTS*>(X509_get_ext_d2i(issuer, NID_name_constraints, &is_critical, nullptr)));
  if (constraints == nullptr) return X509_V_OK;  // check_alone() has rejected malformed ones.
  const bool permits_others = adapt_subtrees(constraints->permittedSubtrees);
  const bool excludes_others = adapt_subtrees(constraints->excludedSubtrees);
  if (is_critical == 1 && (permits_others || excludes_others)) return X509_V_ERR_UNHANDLED_CRITICAL_EXTENSION;
  for (X509* certificate : below) {
    if (const int error = NAME_CONSTRAINTS_check(certificate, constraints.get()); error != X509_V_OK) return error;
    // A wildcard must not cover an excluded name either.
    for (int i = 0; i < sk_GENERAL_SUBTREE_num(constraints->excludedSubtrees); ++i) {
      const GENERAL_NAME* const name = sk_GENERAL_SUBTREE_value(constraints->excludedSubtrees, i)->base;
      if (name->type == GEN_DNS && is_valid_for_host(certificate, std::string(text_of_asn1(name->d.ia5)))) {
        return X509_V_ERR_EXCLUDED_VIOLATION;
      }
    }
  }
  return X509_V_OK;
}

// REQUIRES: `issuer` has signed the last of `below`.
int check_as_issuer(X509* issuer, bool is_trusted, const Chain& below) {
  const uint32_t flags = X509_get_extension_flags(issuer);
  if ((flags & EXFLAG_CA) == 0 && (!is_trusted || (flags & EXFLAG_V1) == 0)) return X509_V_ERR_INVALID_CA;
  if ((X509_get_key_usage(issuer) & KU_KEY_CERT_SIGN) == 0) return X509_V_ERR_KEYUSAGE_NO_CERTSIGN;
  const long intermediates_max = X509_get_pathlen(issuer);
  if (intermediates_max >= 0 && std::ssize(below) - 1 > intermediates_max) return X509_V_ERR_PATH_LENGTH_EXCEEDED;
  int bits = 0;
  uint32_t kind = 0;
  const bool is_known = X509_get_signature_info(below.back(), nullptr, nullptr, &bits, &kind) == 1;
  return is_known && bits >= kSecurityBitsMin && (kind & X509_SIG_INFO_TLS) != 0 ? X509_V_OK : X509_V_ERR_CA_MD_TOO_WEAK;
}

int check_policies(const Chain& chain) {
  const auto is_constrained = [](const X509* one) { return X509_get_ext_by_NID(one, NID_policy_constraints, -1) >= 0; };
  if (std::ranges::none_of(chain, is_constrained)) return X509_V_OK;
  STACK_OF(X509)* const certificates = sk_X509_new_null();
  STACK_OF(ASN1_OBJECT)* const wanted = sk_ASN1_OBJECT_new_null();
  for (X509* certificate : chain) VERIFY(sk_X509_push(certificates, certificate) > 0);
  VERIFY(sk_ASN1_OBJECT_push(wanted, OBJ_nid2obj(NID_any_policy)) > 0);
  X509_POLICY_TREE* tree = nullptr;
  int is_explicit = 0;
  const int result = X509_policy_check(&tree, &is_explicit, certificates, wanted, 0);
  X509_policy_tree_free(tree);
  sk_ASN1_OBJECT_free(wanted);
  sk_X509_free(certificates);
  return result == X509_PCY_TREE_VALID ? X509_V_OK : X509_V_ERR_NO_EXPLICIT_POLICY;
}

// These can be costly, so they run only on a chain that ends at a trusted certificate.
int check_whole(const Chain& chain) {
  for (auto issuer = chain.end() - 1; issuer != chain.begin(); --issuer) {
    if (const int error = check_name_constraints(*issuer, Chain(chain.begin(), issuer)); error != X509_V_OK) return error;
  }
  return check_policies(chain);
}

class ChainSearch {
 public:
  ChainSearch(X509_STORE_CTX* context, uint32_t usage) : context_(context), usage_(usage) {}

  ChainVerdict run() {
    X509* const leaf = X509_STORE_CTX_get0_cert(context_);
    chain_ = {leaf};
    const auto is_leaf = [leaf](const Certificate& trusted) { return X509_cmp(trusted.get(), leaf) == 0; };
    const bool is_found = passes(check_alone(leaf, usage_), leaf) &&
                          (extend() || std::ranges::any_of(trusted_named(X509_get_subject_name(leaf)), is_leaf));
    ERR_clear_error();
    return is_found ? ChainVerdict{X509_V_OK, nullptr} : std::move(refusal_);
  }

 private:
  std::vector<Certificate> trusted_named(const X509_NAME* name) const {
    STACK_OF(X509)* const found = X509_STORE_CTX_get1_certs(context_, name);
    std::vector<Certificate> out;
    while (X509* const next = sk_X509_shift(found)) out.emplace_back(next);
    sk_X509_free(found);
    return out;
  }

  bool passes(int error, X509* certificate) {
    if (error != X509_V_OK && refusal_.culprit == nullptr && X509_up_ref(certificate) == 1) {
      refusal_ = {error, Certificate(certificate)};
    }
    return error == X509_V_OK;
  }

  // Whether the chain so far leads to a trusted certificate.
  bool extend() {
    for (const Certificate& trusted : trusted_named(X509_get_issuer_name(chain_.back()))) {
      if (try_issuer(trusted.get(), true)) return true;
    }
    const STACK_OF(X509)* const presented = X509_STORE_CTX_get0_untrusted(context_);
    for (int i = 0; i < sk_X509_num(presented); ++i) {
      if (try_issuer(sk_X509_value(presented, i), false)) return true;
    }
    return false;
  }

  bool try_issuer(X509* issuer, bool is_trusted) {
    X509* const child = chain_.back();
    if (!is_same_name(X509_get_issuer_name(child), X509_get_subject_name(issuer)) || ++attempts_ > kIssuerAttemptsMax)
      return false;
    if (std::ranges::any_of(chain_, [issuer](const X509* one) { return is_same_entity(one, issuer); })) return false;
    if (!is_known_to_go(X509_get0_pubkey(issuer)) || X509_verify(child, X509_get0_pubkey(issuer)) != 1) return false;
    if (!passes(check_alone(issuer, usage_), issuer) || !passes(check_as_issuer(issuer, is_trusted, chain_), issuer))
      return false;
    chain_.push_back(issuer);
    const bool is_found = is_trusted ? passes(check_whole(chain_), issuer) : extend();
    chain_.pop_back();
    return is_found;
  }

  X509_STORE_CTX* const context_;
  const uint32_t usage_;
  Chain chain_;
  int attempts_ = 0;
  ChainVerdict refusal_{X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY, nullptr};
};

}  // namespace

ChainVerdict search_chain(X509_STORE_CTX* context, uint32_t usage) { return ChainSearch(context, usage).run(); }

}  // namespace net
