// URLs as Go's net/url reads and prints them: member ids are hashes over the printed text, so it must be Go's to the byte.
// Peer URL rules: wire-and-disk 1.5. Pure; any thread. Source of behaviour: Go net/url, etcd client/pkg/types.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"

namespace net {

struct Url {
  std::string scheme;    // lower case: "http", "https", "unix", "unixs"
  std::string userinfo;  // as printed, without '@'; empty if none
  std::string host;      // authority without userinfo: "127.0.0.1:2379", "[::1]:2379", "localhost:0"; percent decoded
  std::string path;      // percent decoded
  std::string text;      // the whole as Go's URL.String() prints it

  bool is_unix() const { return scheme == "unix" || scheme == "unixs"; }
  bool is_tls() const { return scheme == "https" || scheme == "unixs"; }
  // Without port and brackets ("::1"); port: digits after the colon, may be empty. As Go's Hostname() and Port().
  std::string hostname() const;
  std::string port() const;
  // 0 where none stands. Error: `listen tcp: address 99999: invalid port`.
  base::Result<uint16_t> port_number() const;
  // What a listener binds or a client connects to: "host:port", or for unix the path "name:port" as etcd joins it.
  std::string address() const { return is_unix() ? host + path : host; }

  friend bool operator==(const Url& a, const Url& b) { return a.text == b.text; }
  friend auto operator<=>(const Url& a, const Url& b) { return a.text <=> b.text; }
};

using Urls = std::vector<Url>;
using UrlsMap = std::map<std::string, Urls>;  // member name -> its peer URLs, sorted

// An error shows the input and the cause: `parse "http://%zz": "%zz" is not allowed in the host`.
base::Result<Url> parse_url(std::string_view text);
// etcd's list rules: each trimmed, known scheme, host:port, no path; the result is sorted by text, doubles kept.
// kInvalidArgument with etcd's text (R4.211).
base::Result<Urls> parse_urls(const std::vector<std::string>& texts);
// "a,b" as flags and files write it.
base::Result<Urls> parse_url_list(std::string_view comma_separated);
// "name=url,name=url2,other=url"; later entries add to earlier ones of the same name.
base::Result<UrlsMap> parse_urls_map(std::string_view initial_cluster);
// "a=url,b=url", pairs sorted as text.
std::string urls_map_text(const UrlsMap& map);

// An endpoint as users write it, which need not be a URL: "127.0.0.1:2379", "HTTP://host", "unix:path", "unixs:///path".
struct SchemeAndRest {
  std::string_view scheme;  // "http", "https", "unix" or "unixs"; empty: none of these, and `rest` is the whole text
  std::string_view rest;    // after "://", or after the colon of "unix:path"

  bool is_unix() const { return scheme.starts_with("unix"); }
  bool is_tls() const { return scheme.ends_with('s'); }
};
SchemeAndRest split_scheme(std::string_view endpoint);
// Puts "http://" before a text without "://".
std::string with_default_scheme(std::string_view text);
// The value of a Proxy-Authorization header for Url::userinfo. Empty if that is empty.
std::string proxy_authorization(std::string_view userinfo);

std::vector<std::string> texts(const Urls& urls);
std::string joined(const Urls& urls);  // comma between

// Go's net.SplitHostPort: "[::1]:80" -> {"::1", "80"}. Errors: `address x: missing port in address`, ...
struct HostPort {
  std::string host;
  std::string port;
};
base::Result<HostPort> split_host_port(std::string_view host_port);
// nullopt unless `text` is a decimal number below 65536.
std::optional<uint16_t> parse_port(std::string_view text);
// An IPv4 or IPv6 address as text (Go's net.ParseIP: no zone, no leading zeros).
bool is_ip(std::string_view host);
// Whether the IP address `host` lies in `network` ("10.0.0.0/8", "fd00::/8"); false if either is malformed. As in Go's
// net.ParseCIDR and IPNet.Contains, IPv4-mapped addresses and networks count as IPv4, which no IPv6 network contains.
bool is_in_network(std::string_view host, std::string_view network);

}  // namespace net
