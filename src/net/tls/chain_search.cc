#include "net/tls/chain_search.h"

#include <openssl/core_names.h>
#include <openssl/err.h>
#include <openssl/x509v3.h>

#include <algorithm>
#include <ctime>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/verify.h"
#include "net/tls/certificate.h"
#include "net/tls/certificate_syntax.h"
#include "net/tls/name_constraints.h"
#include "net/tls/revocations.h"

namespace net {
namespace {

using Chain = std::vector<X509*>;  // the leaf first

constexpr int kChainRsaBitsMin = 1024;
constexpr int kPresentedRsaBitsMax = 8192;  // bounds the work that a stranger can cause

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

bool is_rsa_key(const EVP_PKEY* key) {
  return key != nullptr && (EVP_PKEY_get_base_id(key) == EVP_PKEY_RSA || EVP_PKEY_get_base_id(key) == EVP_PKEY_RSA_PSS);
}

bool is_supported_key(const EVP_PKEY* key) {
  if (!is_rsa_key(key)) return is_known_to_go(key);
  size_t exponent = 0;
  return EVP_PKEY_get_size_t_param(key, OSSL_PKEY_PARAM_RSA_E, &exponent) == 1 && exponent > 1 && exponent % 2 == 1 &&
         exponent <= INT32_MAX;
}

// Applies even to a certificate that no chain needs.
int check_presented(const X509* certificate) {
  const EVP_PKEY* const key = X509_get0_pubkey(certificate);
  if (is_rsa_key(key) && EVP_PKEY_get_bits(key) > kPresentedRsaBitsMax) return X509_V_ERR_UNABLE_TO_DECODE_ISSUER_PUBLIC_KEY;
  return check_certificate_syntax(certificate);
}

int check_alone(X509* certificate, uint32_t usage) {
  if ((X509_get_extension_flags(certificate) & EXFLAG_INVALID) != 0) return X509_V_ERR_INVALID_EXTENSION;
  if (has_unhandled_extension(certificate)) return X509_V_ERR_UNHANDLED_CRITICAL_EXTENSION;
  constexpr int kMalformed = -2;
  const std::time_t now = std::time(nullptr);
  const int start_order = ASN1_TIME_cmp_time_t(X509_get0_notBefore(certificate), now);
  if (start_order > 0 || start_order == kMalformed) return X509_V_ERR_CERT_NOT_YET_VALID;
  if (ASN1_TIME_cmp_time_t(X509_get0_notAfter(certificate), now) <= 0) return X509_V_ERR_CERT_HAS_EXPIRED;
  const EVP_PKEY* const key = X509_get0_pubkey(certificate);
  if (!is_supported_key(key)) return X509_V_ERR_UNABLE_TO_DECODE_ISSUER_PUBLIC_KEY;
  if (is_rsa_key(key) && EVP_PKEY_get_bits(key) < kChainRsaBitsMin) return X509_V_ERR_EE_KEY_TOO_SMALL;
  // A certificate without that extension permits all.
  return (X509_get_extended_key_usage(certificate) & (usage | XKU_ANYEKU)) != 0 ? X509_V_OK : X509_V_ERR_INVALID_PURPOSE;
}

// RSA-PSS may have any salt length. Go demands that of the digest, but OpenSSL 3.0 signs with the longest by default.
bool has_strong_signature(X509* certificate) {
  int digest = NID_undef, algorithm = NID_undef;
  if (X509_get_signature_info(certificate, &digest, &algorithm, nullptr, nullptr) != 1) return false;
  return algorithm == NID_ED25519 || digest == NID_sha256 || digest == NID_sha384 || digest == NID_sha512;
}

// REQUIRES: `issuer` has signed the last of `below`.
int check_as_issuer(X509* issuer, bool is_trusted, const Chain& below) {
  const bool has_extensions = X509_get_version(issuer) == X509_VERSION_3;
  if (has_extensions ? (X509_get_extension_flags(issuer) & EXFLAG_CA) == 0 : !is_trusted) return X509_V_ERR_INVALID_CA;
  if ((X509_get_key_usage(issuer) & KU_KEY_CERT_SIGN) == 0) return X509_V_ERR_KEYUSAGE_NO_CERTSIGN;
  const long intermediates_max = X509_get_pathlen(issuer);
  if (intermediates_max >= 0 && std::ssize(below) - 1 > intermediates_max) return X509_V_ERR_PATH_LENGTH_EXCEEDED;
  return has_strong_signature(below.back()) ? X509_V_OK : X509_V_ERR_CA_MD_TOO_WEAK;
}

void free_policy_mappings(POLICY_MAPPINGS* mappings) { sk_POLICY_MAPPING_pop_free(mappings, POLICY_MAPPING_free); }

// RFC 5280 6.1. Any policy is acceptable, so of the policy tree only the set that its last level expects is kept.
// X509_policy_check() would let a leaf's mappings evade inhibitAnyPolicy.
class PolicyWalk {
 public:
  // 6.1.4. False if the CA maps anyPolicy.
  bool pass_authority(const X509* authority) {
    const bool is_self_issued = is_same_name(X509_get_subject_name(authority), X509_get_issuer_name(authority));
    const Policies valid = valid_in(authority, is_self_issued || until_no_any_ > 0);
    const auto mappings = decode_extension<POLICY_MAPPINGS, free_policy_mappings>(authority, NID_policy_mappings);
    Policies mapped;
    expected_ = valid;
    for (int i = 0; i < sk_POLICY_MAPPING_num(mappings.get()); ++i) {
      const POLICY_MAPPING* const mapping = sk_POLICY_MAPPING_value(mappings.get(), i);
      const std::string from(bytes_of_oid(mapping->issuerDomainPolicy)), to(bytes_of_oid(mapping->subjectDomainPolicy));
      if (from == any_ || to == any_) return false;
      expected_.erase(from);
      if (until_no_mapping_ > 0 && (valid.contains(from) || valid.contains(any_))) mapped.insert(to);
    }
    expected_.merge(mapped);
    if (!is_self_issued) {
      for (long* count : {&until_required_, &until_no_mapping_, &until_no_any_}) --*count;
    }
    apply_constraints(authority);
    return true;
  }

  // 6.1.5.
  bool accepts_leaf(const X509* leaf) {
    const bool has_policy = !valid_in(leaf, until_no_any_ > 0).empty();
    --until_required_;
    apply_constraints(leaf);
    return has_policy || until_required_ > 0;
  }

 private:
  using Policies = std::set<std::string>;

  // 6.1.3 (d).
  Policies valid_in(const X509* certificate, bool allows_any) const {
    Policies valid;
    for (const std::string_view id : policies_of(certificate).value_or(std::set<std::string_view>())) {
      const std::string policy(id);
      if (policy == any_ && allows_any) valid.insert(expected_.begin(), expected_.end());
      if (policy != any_ && (expected_.contains(policy) || expected_.contains(any_))) valid.insert(policy);
    }
    return valid;
  }

  void apply_constraints(const X509* certificate) {
    const auto lower = [](long& count, const ASN1_INTEGER* bound) {
      if (bound != nullptr && ASN1_INTEGER_get(bound) >= 0) count = std::min(count, ASN1_INTEGER_get(bound));
    };
    lower(until_no_any_, decode_extension<ASN1_INTEGER, ASN1_INTEGER_free>(certificate, NID_inhibit_any_policy).get());
    if (const auto bounds =
            decode_extension<POLICY_CONSTRAINTS, POLICY_CONSTRAINTS_free>(certificate, NID_policy_constraints)) {
      lower(until_required_, bounds->requireExplicitPolicy);
      lower(until_no_mapping_, bounds->inhibitPolicyMapping);
    }
  }

  const std::string any_{bytes_of_oid(OBJ_nid2obj(NID_any_policy))};
  Policies expected_{any_};
  long until_required_ = INT32_MAX, until_no_mapping_ = INT32_MAX, until_no_any_ = INT32_MAX;  // in certificates
};

// The trusted certificate takes no part.
int check_policies(const Chain& chain) {
  VERIFY(chain.size() >= 2);
  PolicyWalk walk;
  for (size_t i = chain.size() - 2; i > 0; --i) {
    if (!walk.pass_authority(chain[i])) return X509_V_ERR_INVALID_POLICY_EXTENSION;
  }
  return walk.accepts_leaf(chain.front()) ? X509_V_OK : X509_V_ERR_NO_EXPLICIT_POLICY;
}

// These can be costly, so they run only on a chain that ends at a trusted certificate.
int check_whole(const Chain& chain) {
  for (auto issuer = chain.end() - 1; issuer != chain.begin(); --issuer) {
    if (const int error = check_name_constraints(*issuer, {chain.begin(), issuer}); error != X509_V_OK) return error;
  }
  return check_policies(chain);
}

class ChainSearch {
 public:
  ChainSearch(X509_STORE_CTX* context, uint32_t usage, const Revocations* revocations)
      : context_(context), usage_(usage), revocations_(revocations) {}

  ChainVerdict run() {
    X509* const leaf = X509_STORE_CTX_get0_cert(context_);
    chain_ = {leaf};
    const auto is_leaf = [leaf](const Certificate& trusted) { return X509_cmp(trusted.get(), leaf) == 0; };
    const bool is_found = is_presented_well_formed(leaf) && passes(check_alone(leaf, usage_), leaf) &&
                          (extend() || std::ranges::any_of(trusted_named(X509_get_subject_name(leaf)), is_leaf));
    ERR_clear_error();
    if (is_found) publish_chain();
    return is_found ? ChainVerdict{X509_V_OK, nullptr} : std::move(refusal_);
  }

 private:
  bool is_presented_well_formed(X509* leaf) {
    const STACK_OF(X509)* const presented = X509_STORE_CTX_get0_untrusted(context_);
    for (int i = 0; i < sk_X509_num(presented); ++i) {
      X509* const other = sk_X509_value(presented, i);
      if (other != leaf && !passes(check_presented(other), other)) return false;
    }
    return passes(check_presented(leaf), leaf);
  }

  // The store keeps the trusted certificate alive until here.
  void publish_chain() const {
    STACK_OF(X509)* const verified = sk_X509_new_null();
    for (X509* certificate : chain_) VERIFY(X509_add_cert(verified, certificate, X509_ADD_FLAG_UP_REF) == 1);
    X509_STORE_CTX_set0_verified_chain(context_, verified);
  }

  int check_trusted(X509* authority) const {
    if (revocations_ != nullptr && revocations_->revokes_authority(authority)) return X509_V_ERR_CERT_REVOKED;
    return check_certificate_syntax(authority);
  }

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
    if (!is_supported_key(X509_get0_pubkey(issuer)) || X509_verify(child, X509_get0_pubkey(issuer)) != 1) return false;
    if (is_trusted && !passes(check_trusted(issuer), issuer)) return false;
    if (!passes(check_alone(issuer, usage_), issuer) || !passes(check_as_issuer(issuer, is_trusted, chain_), issuer))
      return false;
    chain_.push_back(issuer);
    const bool is_found = is_trusted ? passes(check_whole(chain_), issuer) : extend();
    if (!is_found) chain_.pop_back();
    return is_found;
  }

  X509_STORE_CTX* const context_;
  const uint32_t usage_;
  const Revocations* const revocations_;
  Chain chain_;
  int attempts_ = 0;
  ChainVerdict refusal_{X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY, nullptr};
};

}  // namespace

ChainVerdict search_chain(X509_STORE_CTX* context, uint32_t usage, const Revocations* revocations) {
  return ChainSearch(context, usage, revocations).run();
}

}  // namespace net
