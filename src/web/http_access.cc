#include "web/http_access.h"

#include <absl/strings/ascii.h>

#include <algorithm>

#include "base/bytes.h"
#include "base/text/clean_path.h"
#include "base/text/percent.h"
#include "base/text/scheme.h"

namespace web {

using rpc::HttpResponse;

namespace {

constexpr size_t kQueryPairsMax = 10'000;  // as in Go

// Decodes %XX, and '+' in a query; false when an escape is malformed.
bool unescape(std::string_view text, bool query, std::string* out) {
  for (size_t i = 0; i < text.size(); ++i) {
    if (query && text[i] == '+') {
      *out += ' ';
    } else if (text[i] == '%') {
      const std::optional<uint64_t> byte = i + 2 < text.size() ? base::parse_hex(text.substr(i + 1, 2)) : std::nullopt;
      if (!byte) return false;
      *out += static_cast<char>(*byte);
      i += 2;
    } else {
      *out += text[i];
    }
  }
  return true;
}

}  // namespace

std::string html_escape(std::string_view text) {
  std::string out;
  for (const char c : text) {
    switch (c) {
      case '<':
        out += "&lt;";
        break;
      case '>':
        out += "&gt;";
        break;
      case '&':
        out += "&amp;";
        break;
      case '"':
        out += "&#34;";
        break;
      case '\'':
        out += "&#39;";
        break;
      default:
        out += c;
    }
  }
  return out;
}

bool Target::has(std::string_view name) const {
  return std::any_of(query.begin(), query.end(), [&](const auto& pair) { return pair.first == name; });
}

std::string_view Target::value(std::string_view name) const {
  for (const auto& [key, text] : query) {
    if (key == name) return text;
  }
  return {};
}

Target parse_target(std::string_view target) {
  Target out;
  const size_t mark = target.find('?');
  out.raw_path = target.substr(0, mark);
  out.bad_escape = !unescape(out.raw_path, false, &out.path);
  std::string_view rest = mark == std::string_view::npos ? std::string_view() : target.substr(mark + 1);
  out.raw_query = rest;
  while (!rest.empty() && out.query.size() < kQueryPairsMax) {
    const size_t end = rest.find('&');
    const std::string_view pair = rest.substr(0, end);
    rest = end == std::string_view::npos ? std::string_view() : rest.substr(end + 1);
    const size_t equals = pair.find('=');
    std::string name, value;
    if (pair.empty() || pair.find(';') != std::string_view::npos) continue;
    if (!unescape(pair.substr(0, equals), true, &name)) continue;
    if (equals != std::string_view::npos && !unescape(pair.substr(equals + 1), true, &value)) continue;
    out.query.emplace_back(std::move(name), std::move(value));
  }
  return out;
}

std::string clean_path(std::string_view path) {
  std::string out = base::clean_path(path);
  if (path.ends_with('/') && out != "/") out += '/';
  return out;
}

std::string escape_path(std::string_view path) { return base::percent_encoded(path, "$&+,/:;=@!*'()"); }

std::string host_name(std::string_view host) {
  const size_t colon = host.rfind(':');
  if (colon == std::string_view::npos) return std::string(host);
  const std::string_view name = host.substr(0, colon);
  if (name.starts_with('[') && name.ends_with(']')) return std::string(name.substr(1, name.size() - 2));
  // With more colons it is not host:port, and Go takes all of it as the host.
  if (name.find_first_of(":[]") != std::string_view::npos) return std::string(host);
  return std::string(name);
}

bool host_allowed(const std::set<std::string>& whitelist, const std::string& host) {
  return whitelist.empty() || whitelist.contains("*") || whitelist.contains(host);
}

bool lists_origin(const std::set<std::string>& allowed, std::string_view origin) {
  return origin != "*" && std::ranges::any_of(allowed, [origin](std::string_view listed) {
           const std::string_view default_port = listed.starts_with("https:") ? ":443" : ":80";
           if (listed == origin) return true;
           if (listed.ends_with(default_port)) listed.remove_suffix(default_port.size());
           return std::ranges::equal(listed, origin, {}, absl::ascii_tolower);
         });
}

rpc::Metadata cors_headers(const std::set<std::string>& allowed, std::string_view origin) {
  rpc::Metadata out;
  const bool everyone = allowed.empty() || allowed.contains("*");
  if (!everyone && !lists_origin(allowed, origin)) return out;
  out.add("Access-Control-Allow-Headers", "accept, content-type, authorization");
  out.add("Access-Control-Allow-Methods", "POST, GET, OPTIONS, PUT, DELETE");
  out.add("Access-Control-Allow-Origin", everyone ? "*" : std::string(origin));
  return out;
}

bool is_cross_origin(const rpc::Metadata& headers) {
  const std::string_view origin = headers.find("origin");
  const std::string_view site = headers.find("sec-fetch-site");
  if (site == "same-origin") return false;  // No page can set this header, and a proxy may have rewritten Host.
  if (origin.data() == nullptr) {
    return (site == "cross-site" || site == "same-site") && headers.find("sec-fetch-mode") != "navigate";
  }
  const std::optional<base::SchemeCut> url = base::cut_scheme(origin);
  const std::string_view host = headers.find("host");
  return !url || host.empty() || !std::ranges::equal(url->rest, host, {}, absl::ascii_tolower, absl::ascii_tolower);
}

bool may_use_certificate(const rpc::Metadata& headers, const std::set<std::string>& allowed) {
  const std::string_view origin = headers.find("origin");
  if (lists_origin(allowed, origin)) return true;
  if (is_cross_origin(headers)) return false;
  // Anyone on the network can forge a page at http:// and this host. Browsers tell such a page from one behind a proxy.
  return !origin.starts_with("http://") || headers.find("sec-fetch-site") == "same-origin";
}

rpc::Metadata named_origin_headers(std::string_view origin) {
  rpc::Metadata out;
  out.add("Access-Control-Allow-Origin", std::string(origin));
  out.add("Access-Control-Allow-Methods", "GET, HEAD, PUT, DELETE, POST, OPTIONS");
  out.add("Access-Control-Allow-Headers",
          "accept, authorization, content-type, if-match, if-none-match, last-event-id, x-etcd-console");
  out.add("Access-Control-Expose-Headers",
          "etag, x-etcd-revision, x-etcd-create-revision, x-etcd-version, x-etcd-lease");
  out.add("Vary", "Origin");
  return out;
}

HttpResponse plain_error(int status, std::string text) {
  text += '\n';
  HttpResponse response;
  response.status = status;
  response.headers.append("Content-Type", "text/plain; charset=utf-8");
  response.headers.append("X-Content-Type-Options", "nosniff");
  response.body = std::move(text);
  return response;
}

HttpResponse bad_request(std::string text) {
  HttpResponse response = with_body("text/plain; charset=utf-8", std::move(text));
  response.status = 400;
  response.closes = true;
  return response;
}

HttpResponse not_found() { return plain_error(404, "404 page not found"); }

HttpResponse method_not_allowed(std::string allowed) {
  HttpResponse response = plain_error(405, "Method Not Allowed");
  response.headers.add("Allow", std::move(allowed));
  return response;
}

HttpResponse redirect(std::string_view method, const std::string& location) {
  HttpResponse response;
  response.status = 307;
  if (method == "GET" || method == "HEAD") {
    response.headers.add("Content-Type", "text/html; charset=utf-8");
    response.body = "<a href=\"" + html_escape(location) + "\">Temporary Redirect</a>.\n\n";
  }
  response.headers.add("Location", location);
  return response;
}

HttpResponse with_body(std::string type, std::string body) {
  HttpResponse response;
  response.headers.add("Content-Type", std::move(type));
  response.body = std::move(body);
  return response;
}

void finish_with(rpc::HttpCall& call, const rpc::Metadata& first, HttpResponse response) {
  if (first.empty()) return call.finish(std::move(response));
  rpc::Metadata headers = first;
  for (const auto& [name, value] : response.headers.fields()) headers.add(name, value);
  response.headers = std::move(headers);
  call.finish(std::move(response));
}

}  // namespace web
