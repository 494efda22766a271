// What the gateway tells a handler about its caller: the metadata and deadline in the headers of an HTTP request, or the token
// in a WebSocket handshake. Pure.
#include <absl/strings/ascii.h>

#include <algorithm>
#include <charconv>

#include "base/text/split.h"
#include "base/text/take.h"
#include "base/text/trimmed.h"
#include "rpc/grpc_text.h"
#include "web/gateway.h"

namespace web {
namespace {

rpc::LocalCaller caller_without_headers(const rpc::HttpRequest& request, bool by_certificate) {
  rpc::LocalCaller caller;
  caller.peer = request.peer;
  caller.connection = request.connection;
  if (by_certificate) caller.tls_common_name = request.tls_common_name;
  return caller;
}

// Unlike gRPC's own format, this one allows a sign and any count that fits 64 bits. Nullopt: `text` is invalid.
std::optional<base::Duration> parse_signed_timeout(std::string_view text) {
  if (text.size() < 2) return std::nullopt;
  const base::Result<base::Duration> unit = rpc::parse_timeout(std::string("1") + text.back());
  if (text.starts_with('+') && !text.starts_with("+-")) text.remove_prefix(1);
  int64_t count = 0;
  const auto [end, error] = std::from_chars(text.data(), &text.back(), count);
  if (!unit.ok() || error != std::errc() || end != &text.back()) return std::nullopt;
  if (count < 0) return base::Duration(-1);
  return count > base::Duration::max() / *unit ? base::Duration::max() : count * *unit;
}

// Reserved and malformed names do not count, so their values are never refused.
bool is_binary_metadata(std::string_view name) {
  return name.ends_with("-bin") && !name.starts_with("grpc-") &&
         name.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789.-_") == std::string_view::npos;
}

base::Status invalid_binary_header(std::string header, size_t bad_at) {
  for (size_t i = 0; i < header.size(); ++i) {
    if (i == 0 || header[i - 1] == '-') header[i] = absl::ascii_toupper(header[i]);
  }
  return {base::Code::kInvalidArgument,
          "invalid binary header " + header + ": illegal base64 data at input byte " + std::to_string(bad_at)};
}

// A browser cannot add headers to a handshake, so the token is in a cookie or follows the subprotocol "Bearer".
std::optional<std::string> handshake_token(const rpc::Metadata& headers) {
  for (std::string_view cookie : base::split(headers.find("cookie"), ';')) {
    base::take_while(cookie, " ");
    if (!base::take_prefix(cookie, "token=")) continue;
    if (cookie.empty()) break;
    return std::string(cookie);
  }
  constexpr std::string_view kBearer = "Bearer,";
  const std::string_view protocols = headers.find("sec-websocket-protocol");
  if (protocols.empty()) return std::nullopt;
  const size_t at = protocols.find(kBearer);
  if (at == std::string_view::npos) return std::string();  // As in Go etcd, this is an invalid token, not an absent one.
  return std::string(base::trimmed(protocols.substr(at + kBearer.size()), " "));
}

}  // namespace

base::Result<rpc::LocalCaller> gateway_caller(const rpc::HttpRequest& request, bool by_certificate) {
  rpc::LocalCaller caller = caller_without_headers(request, by_certificate);
  if (const std::string_view text = request.headers.find("grpc-timeout"); !text.empty()) {
    const std::optional<base::Duration> timeout = parse_signed_timeout(text);
    if (!timeout) return base::Status(base::Code::kInvalidArgument, "invalid grpc-timeout: " + std::string(text));
    if (timeout->count() != 0) caller.timeout = timeout;
  }
  for (const auto& [header, value] : request.headers.fields()) {
    if (header == "authorization") caller.metadata.append(header, value);
    std::string_view name = header;
    if (!base::take_prefix(name, "grpc-metadata-")) continue;
    if (is_binary_metadata(name)) {  // No handler reads binary metadata, so it is only checked.
      size_t bad_at = 0;
      if (!rpc::decode_binary(value, &bad_at)) return invalid_binary_header(header, bad_at);
    } else if (std::ranges::all_of(value, absl::ascii_isprint)) {
      caller.metadata.append(name, value);
    }
  }
  return caller;
}

rpc::LocalCaller gateway_socket_caller(const rpc::HttpRequest& handshake, bool by_certificate) {
  rpc::LocalCaller caller = caller_without_headers(handshake, by_certificate);
  if (const std::optional<std::string> token = handshake_token(handshake.headers)) caller.metadata.append("token", *token);
  return caller;
}

}  // namespace web
