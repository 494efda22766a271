// Access rules for HTTP requests on the client port: the host whitelist and CORS. Also the behaviour of Go's net/http and
// ServeMux that clients see: path cleaning and plain-text errors. Pure. Source: etcd server/embed/serve.go, Go net/http.
#pragma once

#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "rpc/server.h"

namespace web {

// A request target: its path and the decoded query pairs in order.
struct Target {
  std::string path;      // decoded
  std::string raw_path;  // as sent
  std::string raw_query;
  bool bad_escape = false;  // the path has an invalid percent escape
  std::vector<std::pair<std::string, std::string>> query;
  bool has(std::string_view name) const;
  // The first value; empty if there is none.
  std::string_view value(std::string_view name) const;
};
// Go's net/url for a request line: percent-decoding, '+' as space in the query; pairs that do not decode are left out.
Target parse_target(std::string_view target);

// "/a//b/../c/" -> "/a/c/"; Go's ServeMux sends clients to the clean path.
std::string clean_path(std::string_view path);

// For text between tags and in attributes.
std::string html_escape(std::string_view text);

// Percent-encodes the characters that a URL path must not contain.
std::string escape_path(std::string_view path);

// The host without its port: "[::1]:2379" -> "::1".
std::string host_name(std::string_view host_header);
bool host_allowed(const std::set<std::string>& whitelist, const std::string& host);

// Whether `allowed` has `origin` by name. Browsers send it in lower case, and without the default port of its scheme.
bool lists_origin(const std::set<std::string>& allowed, std::string_view origin);
// The CORS headers for a request from `origin`; none if it is not allowed.
rpc::Metadata cors_headers(const std::set<std::string>& allowed, std::string_view origin);

// Whether a browser sends the request for a page of another origin. Following a link does not count.
bool is_cross_origin(const rpc::Metadata& headers);
// Whether a browser's certificate may identify the user of this request. A browser presents it for every page, so the page must
// be one of this origin, over TLS too, or of an origin that `allowed` lists by name: "*" is not enough.
bool may_use_certificate(const rpc::Metadata& headers, const std::set<std::string>& allowed);
// The CORS headers for a trusted `origin` on the routes that etcd does not have: REST, its events and the console.
rpc::Metadata named_origin_headers(std::string_view origin);

// As Go's http.Error: text with a newline, which browsers must not sniff.
rpc::HttpResponse plain_error(int status, std::string text);
// 400 for a request that Go's net/http refuses before any handler runs.
rpc::HttpResponse bad_request(std::string text);
rpc::HttpResponse not_found();
rpc::HttpResponse method_not_allowed(std::string allowed);
// 307 to a clean path.
rpc::HttpResponse redirect(std::string_view method, const std::string& location);
rpc::HttpResponse with_body(std::string type, std::string body);

// Sends `response` with the headers `first` before its own.
void finish_with(rpc::HttpCall& call, const rpc::Metadata& first, rpc::HttpResponse response);

}  // namespace web
