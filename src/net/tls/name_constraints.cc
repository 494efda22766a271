#include "net/tls/name_constraints.h"

#include <absl/strings/ascii.h>
#include <openssl/x509v3.h>

#include <algorithm>
#include <bit>
#include <optional>
#include <string>
#include <vector>

#include "base/verify.h"
#include "net/tls/openssl_types.h"
#include "net/url.h"

namespace net {
namespace {

constexpr size_t kNameComparisonsMax = 1 << 20;  // for one certificate and one CA

// A name, or the base of a subtree.
struct ParsedName {
  int kind = GEN_DNS;
  std::string host;                         // a domain in lower case; or the bytes of an address, and in a subtree its mask
  std::optional<std::string> mailbox = {};  // the part before the '@', without quoting
};

// --- parsing ---

bool is_handled_kind(const GENERAL_NAME* name) {
  return name->type == GEN_DNS || name->type == GEN_EMAIL || name->type == GEN_URI || name->type == GEN_IPADD;
}

// REQUIRES: is_handled_kind(name).
std::string_view value_of_name(const GENERAL_NAME* name) {
  return text_of_asn1(static_cast<const ASN1_STRING*>(GENERAL_NAME_get0_value(name, nullptr)));
}

bool has_plain_labels(std::string_view domain) {
  return !domain.starts_with('.') && !domain.ends_with('.') && domain.find("..") == std::string_view::npos &&
         std::ranges::all_of(domain, absl::ascii_isgraph);
}

ParsedName name_in_domain(int kind, std::string_view domain) { return {kind, absl::AsciiStrToLower(std::string(domain))}; }

// RFC 5321 4.1.2.
std::optional<ParsedName> parse_mail_address(std::string_view text) {
  const size_t at = text.rfind('@');
  if (at == std::string_view::npos || at == 0 || !has_plain_labels(text.substr(at + 1))) return std::nullopt;
  std::string_view local = text.substr(0, at);
  const bool is_quoted = local.size() >= 2 && local.starts_with('"') && local.ends_with('"');
  if (is_quoted) local = local.substr(1, local.size() - 2);
  const std::string_view specials = is_quoted ? "\"\\" : "\"\\ (),:;<>@[]";
  std::string mailbox;
  for (size_t i = 0; i < local.size(); ++i) {
    const bool is_escaped = local[i] == '\\' && i + 1 < local.size();
    if (is_escaped) ++i;
    if (!absl::ascii_isprint(local[i]) || (!is_escaped && specials.find(local[i]) != std::string_view::npos))
      return std::nullopt;
    mailbox += local[i];
  }
  if (!is_quoted && !has_plain_labels(mailbox)) return std::nullopt;
  ParsedName name = name_in_domain(GEN_EMAIL, text.substr(at + 1));
  name.mailbox = std::move(mailbox);
  return name;
}

// Constraints apply to the host of a URI, which must be a domain.
std::optional<ParsedName> parse_uri_name(std::string_view text) {
  const base::Result<Url> url = parse_url(text);
  if (!url.ok()) return std::nullopt;
  const std::string host = url->hostname();
  const bool is_address =
      is_ip(host) || url->host.find_first_of("[]") != std::string::npos || host.find(':') != std::string::npos;
  if (host.empty() || is_address || !has_plain_labels(host)) return std::nullopt;
  return name_in_domain(GEN_URI, host);
}

std::optional<ParsedName> parse_alt_name(const GENERAL_NAME* name) {
  const std::string_view text = value_of_name(name);
  if (name->type == GEN_IPADD) return ParsedName{GEN_IPADD, std::string(text)};
  if (name->type == GEN_EMAIL) return parse_mail_address(text);
  if (name->type == GEN_URI) return parse_uri_name(text);
  return has_plain_labels(text) ? std::optional(name_in_domain(GEN_DNS, text)) : std::nullopt;
}

bool is_prefix_mask(std::string_view mask) {
  const size_t edge = mask.find_first_not_of('\xff');
  if (edge == std::string_view::npos) return true;
  const auto byte = static_cast<unsigned char>(mask[edge]);
  return std::countl_one(byte) == std::popcount(byte) && mask.find_first_not_of('\0', edge + 1) == std::string_view::npos;
}

std::optional<ParsedName> parse_subtree(const GENERAL_NAME* base) {
  const std::string_view text = value_of_name(base);
  if (base->type == GEN_IPADD) {
    if ((text.size() != 8 && text.size() != 32) || !is_prefix_mask(text.substr(text.size() / 2))) return std::nullopt;
    return ParsedName{GEN_IPADD, std::string(text)};
  }
  if (base->type == GEN_EMAIL && text.find('@') != std::string_view::npos) return parse_mail_address(text);
  if (base->type == GEN_URI && is_ip(text)) return std::nullopt;
  if (text == "." || !has_plain_labels(text.substr(text.starts_with('.') ? 1 : 0))) return std::nullopt;
  return name_in_domain(base->type, text);
}

struct Subtrees {
  explicit Subtrees(const X509* certificate) {
    const auto extension =
        decode_extension<NAME_CONSTRAINTS, NAME_CONSTRAINTS_free>(certificate, NID_name_constraints, &critical);
    if (extension == nullptr) return;
    add(extension->permittedSubtrees, permitted);
    add(extension->excludedSubtrees, excluded);
    if (size() == 0 && !has_other_kinds) is_malformed = true;
  }

  void add(const STACK_OF(GENERAL_SUBTREE) * subtrees, std::vector<ParsedName>& out) {
    for (int i = 0; i < sk_GENERAL_SUBTREE_num(subtrees); ++i) {
      const GENERAL_NAME* const base = sk_GENERAL_SUBTREE_value(subtrees, i)->base;
      if (!is_handled_kind(base)) {
        has_other_kinds = true;
      } else if (std::optional<ParsedName> parsed = parse_subtree(base)) {
        out.push_back(std::move(*parsed));
      } else {
        is_malformed = true;
      }
    }
  }
  size_t size() const { return permitted.size() + excluded.size(); }

  std::vector<ParsedName> permitted, excluded;
  int critical = -1;  // -1: there is no such extension
  bool has_other_kinds = false, is_malformed = false;
};

struct AltNames {
  explicit AltNames(const X509* certificate)
      : all(decode_extension<GENERAL_NAMES, GENERAL_NAMES_free>(certificate, NID_subject_alt_name, &critical)) {
    for (int i = 0; i < sk_GENERAL_NAME_num(all.get()); ++i) {
      if (const GENERAL_NAME* name = sk_GENERAL_NAME_value(all.get(), i); is_handled_kind(name)) handled.push_back(name);
    }
  }

  int critical = -1;
  std::unique_ptr<GENERAL_NAMES, Free<GENERAL_NAMES, GENERAL_NAMES_free>> all;
  std::vector<const GENERAL_NAME*> handled;
};

// This is laxer than parse_alt_name(): without constraints, names such as "host." and "urn:a" are in use.
bool is_well_formed_name(const GENERAL_NAME* name) {
  const std::string_view text = value_of_name(name);
  if (name->type == GEN_IPADD) return text.size() == 4 || text.size() == 16;
  if (!std::ranges::all_of(text, absl::ascii_isascii)) return false;
  if (name->type != GEN_URI) return true;
  const base::Result<Url> url = parse_url(text);
  return url.ok() && has_plain_labels(url->host);
}

// --- matching ---

bool is_address_within(std::string_view address, std::string_view range) {
  if (range.size() != 2 * address.size()) return false;
  for (size_t i = 0; i < address.size(); ++i) {
    if (((address[i] ^ range[i]) & range[address.size() + i]) != 0) return false;
  }
  return true;
}

// "a.test" covers that domain and those below it, ".a.test" only those below it, and "" all.
bool is_in_subtree(const ParsedName& name, const ParsedName& base) {
  if (name.kind != base.kind) return false;
  if (name.kind == GEN_IPADD) return is_address_within(name.host, base.host);
  if (base.mailbox) return name.mailbox == base.mailbox && name.host == base.host;
  if (base.host.empty() || name.host == base.host) return true;
  return name.host.ends_with(base.host) &&
         (base.host.starts_with('.') || name.host[name.host.size() - base.host.size() - 1] == '.');
}

std::string_view after_first_label(std::string_view domain) { return domain.substr(std::min(domain.find('.'), domain.size())); }

// Whether the name can stand for one in the subtree: "*.test" for "a.test".
bool overlaps_subtree(const ParsedName& name, const ParsedName& base) {
  if (is_in_subtree(name, base)) return true;
  if (name.kind != base.kind || name.kind == GEN_IPADD || base.mailbox) return false;
  const std::string_view parent = after_first_label(name.host);
  return name.host.starts_with('*') && !parent.empty() && parent == after_first_label(base.host);
}

bool is_ipv4_mapped(std::string_view address) { return address.starts_with(std::string(10, '\0') + "\xff\xff"); }

// A range may be written with host bits, as 10.0.0.9/8. Beside a lower range, Go does not honour it below that address, nor at
// all if the lower range has the address.
bool is_range_honoured(std::string_view address, std::string_view range, const std::vector<ParsedName>& permitted) {
  const std::string_view start = range.substr(0, address.size());
  return !is_ipv4_mapped(start) && std::ranges::none_of(permitted, [&](const ParsedName& other) {
    const bool is_lower = other.kind == GEN_IPADD && other.host.size() == range.size() && other.host < range;
    return is_lower && (address < start || is_address_within(start, other.host));
  });
}

int check_against_subtrees(const ParsedName& name, const Subtrees& subtrees) {
  const auto has_kind = [&](const auto& bases) { return std::ranges::count(bases, name.kind, &ParsedName::kind) > 0; };
  const bool is_address = name.kind == GEN_IPADD;
  // It would pass as an IPv6 address here, and as an IPv4 address when the host is compared.
  if (is_address && is_ipv4_mapped(name.host) && (has_kind(subtrees.permitted) || has_kind(subtrees.excluded))) {
    return X509_V_ERR_UNSUPPORTED_NAME_SYNTAX;
  }
  if (std::ranges::any_of(subtrees.excluded, [&](const ParsedName& base) { return overlaps_subtree(name, base); })) {
    return X509_V_ERR_EXCLUDED_VIOLATION;
  }
  const auto permits = [&](const ParsedName& base) {
    return is_in_subtree(name, base) && (!is_address || is_range_honoured(name.host, base.host, subtrees.permitted));
  };
  const bool is_permitted = !has_kind(subtrees.permitted) || std::ranges::any_of(subtrees.permitted, permits);
  return is_permitted ? X509_V_OK : X509_V_ERR_PERMITTED_VIOLATION;
}

}  // namespace

bool has_well_formed_names(const X509* certificate) {
  return !Subtrees(certificate).is_malformed && std::ranges::all_of(AltNames(certificate).handled, is_well_formed_name);
}

bool has_unhandled_names(const X509* certificate) {
  const Subtrees subtrees(certificate);
  const AltNames names(certificate);
  return (subtrees.critical == 1 && subtrees.has_other_kinds) || (names.critical == 1 && names.handled.empty());
}

int check_name_constraints(const X509* issuer, std::span<X509* const> below) {
  const Subtrees subtrees(issuer);
  VERIFY(!subtrees.is_malformed);
  if (subtrees.critical < 0) return X509_V_OK;
  for (const X509* certificate : below) {
    const AltNames names(certificate);
    if (names.handled.size() * subtrees.size() > kNameComparisonsMax) return X509_V_ERR_UNSPECIFIED;
    for (const GENERAL_NAME* name : names.handled) {
      const std::optional<ParsedName> parsed = parse_alt_name(name);
      if (!parsed) return X509_V_ERR_UNSUPPORTED_NAME_SYNTAX;
      if (const int error = check_against_subtrees(*parsed, subtrees); error != X509_V_OK) return error;
    }
  }
  return X509_V_OK;
}

}  // namespace net
