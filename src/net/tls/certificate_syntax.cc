#include "net/tls/certificate_syntax.h"

#include <absl/strings/ascii.h>
#include <openssl/x509v3.h>

#include <algorithm>
#include <array>
#include <set>
#include <string_view>

#include "net/tls/certificate.h"
#include "net/tls/name_constraints.h"
#include "net/tls/openssl_types.h"

namespace net {
namespace {

constexpr int kDerDepthMax = 32;
constexpr std::array kHandledExtensions = {
    NID_key_usage,          NID_basic_constraints, NID_subject_alt_name,     NID_name_constraints, NID_crl_distribution_points,
    NID_policy_constraints, NID_ext_key_usage,     NID_certificate_policies, NID_policy_mappings,  NID_inhibit_any_policy};
constexpr std::array kNeverCriticalExtensions = {NID_authority_key_identifier, NID_subject_key_identifier, NID_info_access};

// What must fit a machine word. Serial numbers and the identifiers of policies need not.
enum class SizeLimit { kNone, kOidArcs, kNumbers };

SizeLimit size_limit_of(int extension) {
  if (extension == NID_ext_key_usage || extension == NID_info_access) return SizeLimit::kOidArcs;
  const bool has_counts =
      extension == NID_basic_constraints || extension == NID_policy_constraints || extension == NID_inhibit_any_policy;
  return has_counts ? SizeLimit::kNumbers : SizeLimit::kNone;
}

bool has_small_arcs(const unsigned char* oid, long size) {
  int64_t arc = 0;
  for (long i = 0; i < size; ++i) {
    arc = arc << 7 | (oid[i] & 0x7f);
    if (arc > INT32_MAX) return false;
    if (oid[i] < 0x80) arc = 0;
  }
  return true;
}

// X.690 sections 10 and 11: the shortest definite lengths, strings in one piece, one form of TRUE, and zeros as padding.
bool is_der(const unsigned char* at, long size, SizeLimit limit, int depth = 0) {
  for (const unsigned char* const end = at + size; at < end;) {
    const unsigned char* const start = at;
    long length = 0;
    int tag = 0, tag_class = 0;
    const int form = ASN1_get_object(&at, &length, &tag, &tag_class, end - at);
    const bool is_constructed = form == V_ASN1_CONSTRUCTED;
    if ((form != 0 && !is_constructed) || ASN1_object_size(0, static_cast<int>(length), tag) != at + length - start)
      return false;
    if (tag_class == V_ASN1_UNIVERSAL) {
      if (is_constructed != (tag == V_ASN1_SEQUENCE || tag == V_ASN1_SET)) return false;
      if (tag == V_ASN1_BOOLEAN && (length != 1 || (at[0] != 0 && at[0] != 0xff))) return false;
      if (tag == V_ASN1_BIT_STRING && (length == 0 || at[0] > 7 || at[length - 1] % (1 << at[0]) != 0)) return false;
      if (tag == V_ASN1_OBJECT && limit == SizeLimit::kOidArcs && !has_small_arcs(at, length)) return false;
    }
    if (!is_constructed && limit == SizeLimit::kNumbers && length > 8) return false;
    if (is_constructed && (depth == kDerDepthMax || !is_der(at, length, limit, depth + 1))) return false;
    at += length;
  }
  return true;
}

bool is_encoded_in_der(const X509* certificate) {
  unsigned char* bytes = nullptr;
  const int size = i2d_X509(certificate, &bytes);  // The signed part is kept as it was received.
  const bool is_valid = size > 0 && is_der(bytes, size, SizeLimit::kOidArcs);
  OPENSSL_free(bytes);
  return is_valid;
}

// Whether UCS-2 text is free of Unicode's noncharacters. OpenSSL refuses surrogates.
bool has_only_characters(std::string_view text) {
  for (size_t i = 0; i + 1 < text.size(); i += 2) {
    const std::string_view unit = text.substr(i, 2);
    if (unit >= "\xff\xfe" || (unit >= "\xfd\xd0" && unit <= "\xfd\xef")) return false;
  }
  return true;
}

// In UTC, with whole seconds.
bool is_well_formed_time(const ASN1_TIME* time) {
  return ASN1_TIME_check(time) == 1 && text_of_asn1(time).ends_with('Z') &&
         ASN1_STRING_length(time) == (ASN1_STRING_type(time) == V_ASN1_UTCTIME ? 13 : 15);
}

bool fits_string_type(const ASN1_STRING* value) {
  const std::string_view text = text_of_asn1(value);
  constexpr std::string_view kPunctuation = " '()+,-./:=?*&";  // The last two are not in X.680, but CAs use them.
  switch (ASN1_STRING_type(value)) {
    case V_ASN1_PRINTABLESTRING:
      return std::ranges::all_of(text,
                                 [&](char c) { return absl::ascii_isalnum(c) || std::ranges::count(kPunctuation, c) > 0; });
    case V_ASN1_NUMERICSTRING:
      return text.find_first_not_of("0123456789 ") == std::string_view::npos;
    case V_ASN1_IA5STRING:
      return std::ranges::all_of(text, absl::ascii_isascii);
    case V_ASN1_BMPSTRING:
      return has_only_characters(text);
    case V_ASN1_UTF8STRING:  // OpenSSL has checked the encoding.
    case V_ASN1_T61STRING:
      return true;
    default:
      return false;
  }
}

bool has_valid_strings(const X509_NAME* name) {
  for (int i = 0; i < X509_NAME_entry_count(name); ++i) {
    if (!fits_string_type(X509_NAME_ENTRY_get_data(X509_NAME_get_entry(name, i)))) return false;
  }
  return true;
}

// RFC 3279 2.3.1 and RFC 5480 2.2. A key of an unknown type is well-formed, but cannot be part of a chain.
bool has_well_formed_key(const X509* certificate) {
  ASN1_OBJECT* type = nullptr;
  const unsigned char* bytes = nullptr;
  int size = 0, parameter_type = 0;
  X509_ALGOR* algorithm = nullptr;
  if (X509_PUBKEY_get0_param(&type, &bytes, &size, &algorithm, X509_get_X509_PUBKEY(certificate)) != 1) return false;
  unsigned char* encoded = nullptr;
  const int encoded_size = i2d_X509_PUBKEY(X509_get_X509_PUBKEY(certificate), &encoded);
  const bool has_whole_bytes = encoded_size > size && encoded[encoded_size - size - 1] == 0;  // the count of unused bits
  OPENSSL_free(encoded);
  if (!has_whole_bytes) return false;
  X509_ALGOR_get0(nullptr, &parameter_type, nullptr, algorithm);
  if (OBJ_obj2nid(type) == NID_rsaEncryption) return parameter_type == V_ASN1_NULL && is_der(bytes, size, SizeLimit::kNone);
  if (OBJ_obj2nid(type) != NID_X9_62_id_ecPublicKey) return true;
  return size > 0 && bytes[0] == POINT_CONVERSION_UNCOMPRESSED && is_known_to_go(X509_get0_pubkey(certificate));
}

bool can_decode_extension(int name, const ASN1_STRING* value) {
  const ASN1_ITEM* const type = ASN1_ITEM_ptr(X509V3_EXT_get_nid(name)->it);
  auto* const decoded = static_cast<ASN1_VALUE*>(ASN1_item_unpack(value, type));
  if (decoded == nullptr) return false;
  // Only encoding it again shows whether implicitly tagged values have the right form. Many CAs spell out the default CA:FALSE.
  ASN1_STRING* const again = ASN1_item_pack(decoded, type, nullptr);
  const bool is_same = again != nullptr && text_of_asn1(value) == text_of_asn1(again);
  ASN1_STRING_free(again);
  ASN1_item_free(decoded, type);
  return (is_same || name == NID_basic_constraints || name == NID_key_usage) &&
         is_der(ASN1_STRING_get0_data(value), ASN1_STRING_length(value), size_limit_of(name));
}

bool has_relative_distribution_point(const X509* certificate) {
  const auto points = decode_extension<CRL_DIST_POINTS, CRL_DIST_POINTS_free>(certificate, NID_crl_distribution_points);
  for (int i = 0; i < sk_DIST_POINT_num(points.get()); ++i) {
    const DIST_POINT_NAME* const name = sk_DIST_POINT_value(points.get(), i)->distpoint;
    if (name != nullptr && name->type != 0) return true;
  }
  return false;
}

bool has_well_formed_extensions(const X509* certificate) {
  std::set<std::string_view> seen;
  for (int i = 0; i < X509_get_ext_count(certificate); ++i) {
    auto* const extension = X509_get_ext(certificate, i);
    const ASN1_OBJECT* const id = X509_EXTENSION_get_object(extension);
    const int name = OBJ_obj2nid(id);
    const bool is_never_critical = std::ranges::count(kNeverCriticalExtensions, name) > 0;
    if (!seen.insert(bytes_of_oid(id)).second || (is_never_critical && X509_EXTENSION_get_critical(extension) == 1))
      return false;
    const bool is_known = is_never_critical || std::ranges::count(kHandledExtensions, name) > 0;
    if (is_known && name != NID_certificate_policies && !can_decode_extension(name, X509_EXTENSION_get_data(extension)))
      return false;
  }
  const auto basic = decode_extension<BASIC_CONSTRAINTS, BASIC_CONSTRAINTS_free>(certificate, NID_basic_constraints);
  if (basic != nullptr && basic->pathlen != nullptr && ASN1_STRING_type(basic->pathlen) == V_ASN1_NEG_INTEGER) return false;
  return !has_relative_distribution_point(certificate);
}

// Removes an element with this universal tag from the front, and returns its content.
std::optional<std::string_view> take_der_element(std::string_view& der, int wanted) {
  const auto *const begin = reinterpret_cast<const unsigned char*>(der.data()), *at = begin;
  long length = 0;
  int tag = 0, tag_class = 0;
  const int form = ASN1_get_object(&at, &length, &tag, &tag_class, std::ssize(der));
  if (form != (wanted == V_ASN1_SEQUENCE ? V_ASN1_CONSTRUCTED : 0) || tag != wanted || tag_class != V_ASN1_UNIVERSAL ||
      ASN1_object_size(0, static_cast<int>(length), tag) != at + length - begin) {
    return std::nullopt;
  }
  const std::string_view content = der.substr(static_cast<size_t>(at - begin), static_cast<size_t>(length));
  der.remove_prefix(static_cast<size_t>(at + length - begin));
  return content;
}

// X.690 8.19.2: each arc is complete, and has no leading zeros.
bool is_well_formed_oid(std::string_view oid) {
  bool starts_arc = true;
  for (const char byte : oid) {
    if (starts_arc && byte == '\x80') return false;
    starts_arc = static_cast<unsigned char>(byte) < 0x80;
  }
  return !oid.empty() && starts_arc;
}

}  // namespace

std::string_view bytes_of_oid(const ASN1_OBJECT* id) {
  return {reinterpret_cast<const char*>(OBJ_get0_data(id)), OBJ_length(id)};
}

std::optional<std::set<std::string_view>> policies_of(const X509* certificate) {
  std::set<std::string_view> ids;
  const int at = X509_get_ext_by_NID(certificate, NID_certificate_policies, -1);
  if (at < 0) return ids;
  std::string_view value = text_of_asn1(X509_EXTENSION_get_data(X509_get_ext(certificate, at)));
  std::optional<std::string_view> list = take_der_element(value, V_ASN1_SEQUENCE);
  if (!list || !value.empty()) return std::nullopt;
  while (!list->empty()) {
    std::optional<std::string_view> policy = take_der_element(*list, V_ASN1_SEQUENCE);
    const std::optional<std::string_view> id = policy ? take_der_element(*policy, V_ASN1_OBJECT) : std::nullopt;
    if (!id || !is_well_formed_oid(*id) || !ids.insert(*id).second) return std::nullopt;
  }
  return ids;
}

int check_certificate_syntax(const X509* certificate) {
  const long version = X509_get_version(certificate);
  const X509_ALGOR* algorithm = nullptr;
  X509_get0_signature(nullptr, &algorithm, certificate);
  if (version < X509_VERSION_1 || version > X509_VERSION_3 || !is_encoded_in_der(certificate)) return X509_V_ERR_UNSPECIFIED;
  if (ASN1_STRING_type(X509_get0_serialNumber(certificate)) == V_ASN1_NEG_INTEGER) return X509_V_ERR_UNSPECIFIED;
  if (X509_ALGOR_cmp(algorithm, X509_get0_tbs_sigalg(certificate)) != 0) return X509_V_ERR_SIGNATURE_ALGORITHM_INCONSISTENCY;
  if (!is_well_formed_time(X509_get0_notBefore(certificate))) return X509_V_ERR_ERROR_IN_CERT_NOT_BEFORE_FIELD;
  if (!is_well_formed_time(X509_get0_notAfter(certificate))) return X509_V_ERR_ERROR_IN_CERT_NOT_AFTER_FIELD;
  if (!has_well_formed_key(certificate)) return X509_V_ERR_UNABLE_TO_DECODE_ISSUER_PUBLIC_KEY;
  if (!has_well_formed_extensions(certificate) || !policies_of(certificate)) return X509_V_ERR_INVALID_EXTENSION;
  const bool has_valid_names = has_valid_strings(X509_get_subject_name(certificate)) &&
                               has_valid_strings(X509_get_issuer_name(certificate)) && has_well_formed_names(certificate);
  return has_valid_names ? X509_V_OK : X509_V_ERR_UNSUPPORTED_NAME_SYNTAX;
}

bool has_unhandled_extension(const X509* certificate) {
  for (int at = -1; (at = X509_get_ext_by_critical(certificate, 1, at)) >= 0;) {
    const int name = OBJ_obj2nid(X509_EXTENSION_get_object(X509_get_ext(certificate, at)));
    if (std::ranges::count(kHandledExtensions, name) == 0) return true;
  }
  return has_unhandled_names(certificate);
}

}  // namespace net
