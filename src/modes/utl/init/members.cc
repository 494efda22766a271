#include "modes/utl/init/members.h"

#include <absl/strings/ascii.h>
#include <absl/strings/str_split.h>

#include <algorithm>
#include <array>
#include <asio/ip/address.hpp>
#include <charconv>
#include <map>
#include <set>

#include "base/text/quote.h"
#include "base/text/split.h"
#include "base/text/trimmed.h"
#include "base/text/utf8.h"
#include "net/sys.h"
#include "net/url.h"

namespace cli::utl {
namespace {

constexpr size_t kSubjectBytesMax = 64;  // of one field of a certificate's subject
constexpr size_t kHostBytesMax = 253, kLabelBytesMax = 63;
constexpr uint32_t kDefaultClientPort = 2379, kPortMax = 65535;

base::Status bad_member(std::string text) { return base::Status(base::Code::kInvalidArgument, std::move(text)); }

bool is_plain_word(std::string_view text, std::string_view also_allowed) {
  const auto is_allowed = [&](char c) { return absl::ascii_isalnum(c) || also_allowed.find(c) != std::string_view::npos; };
  return !text.empty() && std::ranges::all_of(text, is_allowed);
}

bool is_loopback_ip(const std::string& host) { return host == "::1" || (net::is_ip(host) && host.starts_with("127.")); }

std::string listen_host(const std::string& host) { return net::is_ip(host) || host == "localhost" ? host : "0.0.0.0"; }

base::Result<std::string> canonical_ip(const std::string& text) {
  asio::error_code invalid;
  asio::ip::address address = asio::ip::make_address(text, invalid);
  if (address.is_v6() && address.to_v6().is_v4_mapped())
    address = asio::ip::make_address_v4(asio::ip::v4_mapped, address.to_v6());
  if (invalid || address.is_unspecified() || address.is_multicast()) {
    return bad_member(text + " is not the address of one machine");
  }
  return address.to_string();
}

base::Status parse_ports(std::string_view text, InitMember& member) {
  const std::vector<std::string> given = text.empty() ? std::vector<std::string>() : base::split(text.substr(1), ':');
  const std::array<uint16_t*, 3> ports{&member.client_port, &member.peer_port, &member.metrics_port};
  if (given.size() > ports.size()) return bad_member("a member has three ports: for clients, peers and metrics");
  uint32_t port = kDefaultClientPort;
  for (size_t i = 0; i < ports.size(); ++i, ++port) {
    if (i < given.size()) {
      const char* const end = given[i].data() + given[i].size();
      const std::from_chars_result read = std::from_chars(given[i].data(), end, port);
      if (read.ec != std::errc() || read.ptr != end) return bad_member(base::flags::quote(given[i]) + " is not a port");
    }
    if (port == 0 || port > kPortMax) return bad_member("port " + std::to_string(port) + " is not between 1 and 65535");
    *ports[i] = static_cast<uint16_t>(port);
  }
  return {};
}

base::Result<InitMember> parse_member(std::string_view text) {
  const size_t equals = text.find('=');
  if (equals == std::string_view::npos) return bad_member("expected NAME=HOST");
  InitMember member;
  member.name = text.substr(0, equals);
  if (!is_plain_word(member.name, "._-") || !absl::ascii_isalnum(member.name[0]) || member.name.size() > kSubjectBytesMax) {
    return bad_member("a name has up to 64 letters, digits, dots, dashes and underscores, and begins with a letter or digit");
  }
  const std::string_view address = text.substr(equals + 1);
  if (address.find('/') != std::string_view::npos) return bad_member("expected NAME=HOST or NAME=HOST:CLIENT-PORT, not a URL");
  // The colons inside an IPv6 address do not begin a port.
  size_t ports = address.find(':', address.starts_with('[') ? address.find(']') : 0);
  if (!address.starts_with('[') && (net::is_ip(address) || address.find("::") != std::string_view::npos))
    ports = address.size();
  ports = std::min(ports, address.size());
  base::Result<std::string> host = canonical_host(address.substr(0, ports));
  if (!host.ok()) return host.status();
  member.host = std::move(*host);
  if (const base::Status parsed = parse_ports(address.substr(ports), member); !parsed.ok()) return parsed;
  return member;
}

}  // namespace

std::string InitMember::text() const {
  return name + "=" + net::join_host_port(host, client_port) + ":" + std::to_string(peer_port) + ":" +
         std::to_string(metrics_port);
}
std::string InitMember::client_url() const { return "https://" + net::join_host_port(host, client_port); }
std::string InitMember::peer_url() const { return "https://" + net::join_host_port(host, peer_port); }
std::string InitMember::listen_client_url() const { return "https://" + net::join_host_port(listen_host(host), client_port); }
std::string InitMember::listen_peer_url() const { return "https://" + net::join_host_port(listen_host(host), peer_port); }
std::string InitMember::listen_metrics_url() const {
  return "http://" + net::join_host_port(is_loopback_ip(host) ? host : "127.0.0.1", metrics_port);
}

base::Result<std::string> canonical_host(std::string_view text) {
  const bool in_brackets = text.starts_with('[') && text.ends_with(']');
  std::string host = absl::AsciiStrToLower(std::string(in_brackets ? text.substr(1, text.size() - 2) : text));
  if (net::is_ip(host)) return canonical_ip(host);
  const std::string shown = base::flags::quote(text);
  if (host.find_first_of(":%") != std::string::npos) {
    return bad_member(shown + " is not an IPv6 address without a zone; with a port, write [ADDRESS]:PORT");
  }
  if (!std::ranges::all_of(host, absl::ascii_isascii)) return bad_member(shown + " is not ASCII; give the name's xn-- form");
  if (host.ends_with('.')) host.pop_back();
  const std::vector<std::string> labels = base::split(host, '.');
  const auto is_valid = [](const std::string& label) {
    return is_plain_word(label, "-_") && label[0] != '-' && label.size() <= kLabelBytesMax;
  };
  // A name that ends with a number is a mistyped IPv4 address.
  if (in_brackets || host.size() > kHostBytesMax || !std::ranges::all_of(labels, is_valid) ||
      std::ranges::all_of(labels.back(), absl::ascii_isdigit)) {
    return bad_member(shown + " is neither a host name nor an IP address");
  }
  return host;
}

base::Result<InitMembers> parse_members(const std::vector<std::string>& words) {
  InitMembers members;
  for (const std::string& word : words) {
    const std::vector<std::string> texts = absl::StrSplit(word, absl::ByAnyChar(", \t\r\n"), absl::SkipEmpty());
    for (const std::string& text : texts) {
      base::Result<InitMember> member = parse_member(text);
      if (!member.ok()) return bad_member(base::flags::quote(text) + ": " + std::string(member.status().text()));
      members.push_back(std::move(*member));
    }
  }
  return members;
}

base::Status check_distinct(const InitMembers& members) {
  std::set<std::string> names;
  std::map<std::string, std::string> users;  // by address
  for (const InitMember& member : members) {
    if (!names.insert(absl::AsciiStrToLower(member.name)).second) return bad_member("two members are named " + member.name);
    for (const uint16_t port : {member.client_port, member.peer_port, member.metrics_port}) {
      const std::string address = net::join_host_port(member.host == "localhost" ? "127.0.0.1" : member.host, port);
      const auto [user, is_new] = users.emplace(address, member.text());
      if (is_new) continue;
      const std::string who = user->second == member.text() ? member.text() : user->second + " and " + member.text();
      return bad_member(address + " is used twice, by " + who +
                        "; each member needs three ports, for clients, peers and metrics");
    }
  }
  return {};
}

base::Status check_reachable(const InitMembers& members) {
  const auto is_local = [](const InitMember& member) { return member.host == "localhost" || is_loopback_ip(member.host); };
  const auto local = std::ranges::find_if(members, is_local), remote = std::ranges::find_if_not(members, is_local);
  if (local == members.end() || remote == members.end()) return {};
  return bad_member(remote->name + " at " + remote->host + " could not reach " + local->name + " at " + local->host +
                    "; give every member an address that the others can reach");
}

base::Status check_client_name(std::string_view name) {
  const bool is_valid = !name.empty() && name.size() <= kSubjectBytesMax && name[0] != '.' && base::trimmed(name) == name &&
                        name.find('/') == std::string_view::npos && base::valid_utf8(name) &&
                        std::ranges::none_of(name, absl::ascii_iscntrl);
  if (is_valid) return {};
  return bad_member(base::flags::quote(name) + ": a client's name has up to 64 bytes of UTF-8, without slashes, control " +
                    "characters, surrounding spaces or a leading dot");
}

}  // namespace cli::utl
