#include "net/url.h"

#include <absl/strings/ascii.h>
#include <absl/strings/str_join.h>
#include <arpa/inet.h>
#include <strings.h>

#include <algorithm>
#include <charconv>

#include "base/bytes.h"
#include "base/text/percent.h"
#include "base/text/quote.h"
#include "base/text/scheme.h"
#include "base/text/split.h"
#include "base/text/take.h"
#include "base/text/trimmed.h"

namespace net {
namespace {

using base::Code;
using base::Result;
using base::Status;
using base::flags::quote;

Status invalid(std::string text) { return Status(Code::kInvalidArgument, std::move(text)); }

bool is_ipv6(std::string_view text) {
  const size_t zone = text.find('%');
  if (zone != std::string_view::npos && zone + 1 == text.size()) return false;
  in6_addr address;
  return inet_pton(AF_INET6, std::string(text.substr(0, zone)).c_str(), &address) == 1;
}

bool is_ipv4(std::string_view text) {
  in_addr address;
  return inet_pton(AF_INET, std::string(text).c_str(), &address) == 1;
}

// An IPv4 address yields its IPv4-mapped form.
std::optional<in6_addr> parse_as_ipv6(std::string_view text) {
  const std::string ipv6 = (is_ipv4(text) ? "::ffff:" : "") + std::string(text);
  in6_addr address;
  if (inet_pton(AF_INET6, ipv6.c_str(), &address) != 1) return std::nullopt;
  return address;
}

// --- the components of a URL (RFC 3986) ---

constexpr std::string_view kHostMarks = "!$&'()*+,;=:[]<>\"";

// Whether `c` is unreserved or one of `marks`.
bool is_url_character(char c, std::string_view marks) {
  return absl::ascii_isalnum(static_cast<unsigned char>(c)) || c == '-' || c == '.' || c == '_' || c == '~' ||
         marks.find(c) != marks.npos;
}

bool is_beyond_ascii(char c) { return static_cast<unsigned char>(c) >= 0x80; }
bool is_any_byte(char) { return true; }
bool is_host_byte(char c) { return is_beyond_ascii(c) || is_url_character(c, kHostMarks); }

// The bytes that a component may contain as they are, and as %XX.
struct UrlAlphabet {
  bool (*raw)(char) = is_any_byte;
  bool (*escaped)(char) = is_any_byte;

  Status check(std::string_view text) const {
    while (!text.empty()) {
      const bool is_escape = text.front() == '%';
      const std::string_view written = text.substr(0, is_escape ? 3 : 1);
      const std::string byte = base::percent_decoded(written);
      if (is_escape ? written.size() != 3 || byte.size() != 1 || !escaped(byte[0]) : !raw(byte[0])) {
        return invalid(is_escape ? "invalid URL escape " + quote(written)
                                 : "invalid character " + quote(written) + " in host name");
      }
      text.remove_prefix(written.size());
    }
    return {};
  }
};

constexpr UrlAlphabet kUserAlphabet{[](char c) { return is_url_character(c, "!$&'()*+,;=:@"); }};
constexpr UrlAlphabet kHostAlphabet{is_host_byte, [](char c) { return c == '%' || is_beyond_ascii(c); }};
constexpr UrlAlphabet kZoneAlphabet{is_host_byte,
                                    [](char c) { return c == '%' || c == ' ' || is_url_character(c, kHostMarks); }};
constexpr UrlAlphabet kPathAlphabet;  // also of a fragment

std::string recoded(std::string_view text, std::string_view marks) {
  return base::percent_encoded(base::percent_decoded(text), marks);
}

// A path or fragment keeps its spelling unless it has a byte that needs escaping.
std::string recoded_if_needed(std::string_view text, std::string_view marks) {
  const bool is_clean = std::ranges::all_of(text, [](char c) { return is_url_character(c, "!$&'()*+,;=:@[]%/?"); });
  return is_clean ? std::string(text) : recoded(text, marks);
}

bool is_scheme_name(std::string_view text) {
  const auto is_allowed = [](unsigned char c) { return absl::ascii_isalnum(c) || c == '+' || c == '-' || c == '.'; };
  return !text.empty() && absl::ascii_isalpha(static_cast<unsigned char>(text[0])) && std::ranges::all_of(text, is_allowed);
}

// Removes a final colon with any number of digits.
std::string_view without_port(std::string_view host) {
  const size_t colon = host.find_last_not_of(base::kDecimalDigits);
  return colon != host.npos && host[colon] == ':' ? host.substr(0, colon) : host;
}

std::string_view without_brackets(std::string_view name) {
  return name.starts_with('[') && name.ends_with(']') ? name.substr(1, name.size() - 2) : name;
}

Status check_url_host(std::string_view host, std::string_view scheme) {
  const std::string_view name = without_port(host);
  if (name.find('[') == name.npos) {
    const bool allows_colons = name != host && scheme != "http" && scheme != "https";
    if (!allows_colons && name.find(':') != name.npos) {
      return invalid("invalid port " + quote(host.substr(host.find(':'))) + " after host");
    }
    return kHostAlphabet.check(name);
  }
  if (name.find(']') == name.npos) return invalid("missing ']' in host");
  std::string_view zone = without_brackets(name);
  const std::string_view address = base::take_until(zone, "%");
  const bool is_zone_valid = zone.empty() || (base::take_prefix(zone, "%25") && !zone.empty() && zone.find('[') == zone.npos);
  if (!is_ipv6(address) || !is_zone_valid) return invalid("a host with brackets must be [IPv6] or [IPv6]:port");
  return kZoneAlphabet.check(zone);
}

// The read_ functions set the members for their components, and append these to `url.text`.
Status read_url_authority(std::string_view authority, Url& url) {
  if (const size_t at = authority.rfind('@'); at != authority.npos) {
    constexpr std::string_view kMarks = "$&+,;=";
    std::string_view login = authority.substr(0, at);
    // The detailed error would repeat a part of the password.
    if (!kUserAlphabet.check(login).ok()) return invalid("the user name or password needs percent-encoding");
    url.userinfo = recoded(base::take_until(login, ":"), kMarks);
    if (base::take_prefix(login, ":")) url.userinfo += ":" + recoded(login, kMarks);
    url.text += url.userinfo + "@";
    authority.remove_prefix(at + 1);
  }
  url.host = base::percent_decoded(authority);
  url.text += base::percent_encoded(url.host, kHostMarks);
  return check_url_host(authority, url.scheme);
}

// [scheme:][//authority]path
Status read_url_location(std::string_view text, Url& url) {
  if (text.find(':') < text.find('/')) {
    url.scheme = base::take_until(text, ":");
    if (url.scheme.empty()) return invalid("missing protocol scheme");
    if (!is_scheme_name(url.scheme)) return invalid("first path segment in URL cannot contain colon");
    absl::AsciiStrToLower(&url.scheme);
    url.text = url.scheme + ":";
    text.remove_prefix(1);
    if (!text.starts_with('/')) {
      url.text += text;
      return {};
    }
  }
  const bool is_only_path = url.scheme.empty() && text.starts_with("///");
  if (!is_only_path && base::take_prefix(text, "//") && !text.empty()) {
    url.text += "//";
    if (Status read = read_url_authority(base::take_until(text, "/"), url); !read.ok()) return read;
  }
  url.path = base::percent_decoded(text);
  url.text += recoded_if_needed(text, "$&+,/:;=@");
  return kPathAlphabet.check(text);
}

Status read_url(std::string_view text, Url& url) {
  std::string_view request = base::take_until(text, "#");
  if (std::ranges::any_of(request, absl::ascii_iscntrl)) return invalid("net/url: invalid control character in URL");
  if (Status read = read_url_location(base::take_until(request, "?"), url); !read.ok()) return read;
  url.text += request;  // the query
  if (text.size() > 1) url.text += "#" + recoded_if_needed(text.substr(1), "$&+,/:;=@?!()*");
  return kPathAlphabet.check(text);
}

// Why a member cannot listen on `url` or advertise it. Null if it can.
const char* member_url_fault(const Url& url) {
  if (url.is_unix()) return nullptr;
  if (url.scheme != "http" && url.scheme != "https") return "URL scheme must be http, https, unix, or unixs: ";
  if (!split_host_port(url.host).ok()) return "URL address does not have the form \"host:port\": ";
  return url.path.empty() ? nullptr : "URL must not contain a path: ";
}

}  // namespace

std::string Url::hostname() const { return std::string(without_brackets(without_port(host))); }

std::string Url::port() const { return host.substr(std::min(without_port(host).size() + 1, host.size())); }

Result<uint16_t> Url::port_number() const {
  const std::string digits = port();
  const std::optional<uint16_t> number = parse_port(digits.empty() ? "0" : digits);
  if (!number) return invalid("listen tcp: address " + digits + ": invalid port");
  return *number;
}

Result<Url> parse_url(std::string_view text) {
  Url url;
  const Status read = read_url(text, url);
  if (!read.ok()) return invalid("parse " + quote(text) + ": " + std::string(read.text()));
  return url;
}

Result<Urls> parse_urls(const std::vector<std::string>& texts) {
  if (texts.empty()) return invalid("no valid URLs given");
  Urls urls;
  for (const std::string& untrimmed : texts) {
    const std::string text(base::trimmed(untrimmed));
    Result<Url> url = parse_url(text);
    if (!url.ok()) return url.status();
    if (const char* fault = member_url_fault(*url)) return invalid(fault + text);
    urls.push_back(std::move(*url));
  }
  std::ranges::sort(urls);
  return urls;
}

Result<Urls> parse_url_list(std::string_view text) { return parse_urls(base::split(text, ',')); }

Result<UrlsMap> parse_urls_map(std::string_view initial_cluster) {
  UrlsMap map;
  for (std::string_view entry : base::split(initial_cluster, ',')) {
    if (entry.empty()) continue;
    Urls& urls = map[std::string(base::take_until(entry, "="))];
    base::take_prefix(entry, "=");
    const Result<Urls> one = parse_url_list(entry);
    if (!one.ok()) return one.status();
    urls.insert(std::ranges::upper_bound(urls, one->front()), one->front());
  }
  return map;
}

std::string urls_map_text(const UrlsMap& map) {
  std::vector<std::string> entries;
  for (const auto& [name, urls] : map) {
    for (const Url& url : urls) entries.push_back(name + "=" + url.text);
  }
  std::ranges::sort(entries);
  return absl::StrJoin(entries, ",");
}

SchemeAndRest split_scheme(std::string_view endpoint) {
  for (const std::string_view prefix : {"http://", "https://", "unix://", "unixs://", "unix:", "unixs:"}) {
    if (endpoint.size() < prefix.size() || ::strncasecmp(endpoint.data(), prefix.data(), prefix.size()) != 0) continue;
    return {prefix.substr(0, prefix.find(':')), endpoint.substr(prefix.size())};
  }
  return {{}, endpoint};
}

std::string with_default_scheme(std::string_view text) {
  return (base::has_scheme(text) ? "" : "http://") + std::string(text);
}

std::string proxy_authorization(std::string_view userinfo) {
  if (userinfo.empty()) return {};
  const bool has_password = userinfo.find(':') != std::string_view::npos;
  return "Basic " + base::base64_encode(base::percent_decoded(userinfo) + (has_password ? "" : ":"));
}

std::vector<std::string> texts(const Urls& urls) {
  std::vector<std::string> out;
  for (const Url& url : urls) out.push_back(url.text);
  return out;
}

std::string joined(const Urls& urls) {
  std::string out;
  for (const Url& url : urls) out += (out.empty() ? "" : ",") + url.text;
  return out;
}

Result<HostPort> split_host_port(std::string_view host_port) {
  const auto refuse = [host_port](const std::string& why) {
    return invalid((host_port.empty() ? "" : "address " + std::string(host_port) + ": ") + why + " in address");
  };
  const size_t colon = host_port.rfind(':');
  if (colon == host_port.npos || host_port.ends_with(']')) return refuse("missing port");
  const std::string_view name = host_port.substr(0, colon);
  HostPort parts{std::string(without_brackets(name)), std::string(host_port.substr(colon + 1))};
  if ((parts.host + parts.port).find_first_of("[]") != std::string::npos) return refuse("misplaced bracket");
  if (parts.host == name && name.find(':') != name.npos) return refuse("too many colons");
  return parts;
}

std::optional<uint16_t> parse_port(std::string_view text) {
  uint16_t port = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), port);
  if (error != std::errc() || end != text.data() + text.size()) return std::nullopt;
  return port;
}

bool is_ip(std::string_view host) { return is_ipv4(host) || (host.find('%') == std::string_view::npos && is_ipv6(host)); }

bool is_in_network(std::string_view host, std::string_view network) {
  constexpr size_t kAddressBits = 128, kMappedPrefixBits = 96;
  const size_t slash = network.find('/');
  if (slash == std::string_view::npos) return false;
  const std::string_view first_text = network.substr(0, slash), length = network.substr(slash + 1);
  const std::optional<in6_addr> address = parse_as_ipv6(host), first = parse_as_ipv6(first_text);
  uint8_t written_bits = 0;
  const auto [end, error] = std::from_chars(length.data(), length.data() + length.size(), written_bits);
  if (!address || !first || error != std::errc() || end != length.data() + length.size()) return false;
  const size_t bits = written_bits + (is_ipv4(first_text) ? kMappedPrefixBits : 0);
  if (bits > kAddressBits || (IN6_IS_ADDR_V4MAPPED(&*address) && bits < kMappedPrefixBits)) return false;
  for (size_t bit = 0; bit < bits; ++bit) {
    if (((address->s6_addr[bit / 8] ^ first->s6_addr[bit / 8]) & (0x80 >> (bit % 8))) != 0) return false;
  }
  return true;
}

}  // namespace net
