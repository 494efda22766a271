// The JSON gateway: etcd's API at /v3/ over HTTP and WebSocket, as grpc-gateway serves it (feature map 5.2). A JSON request
// becomes an in-process call to the gRPC handlers. The response is one JSON document, or one per chunk or frame for a stream.
// An unregistered method answers 501. Owner: core loop. Of Go etcd's headers, it keeps those that a handler or a client can
// observe.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>

#include "base/clock.h"
#include "rpc/local_call.h"
#include "rpc/server.h"
#include "web/http_access.h"
#include "wire/json.h"

namespace web {

struct GatewayRoute {
  std::string method;  // "/etcdserverpb.KV/Range"
  const wire::JsonType* request = nullptr;
  const wire::JsonType* response = nullptr;
  bool client_streams = false;
  bool server_streams = false;
};

// The routing and type tables. They must outlive all calls.
class GatewayRoutes {
 public:
  GatewayRoutes();
  // Null: no such route. `path` begins with "/v3/".
  const GatewayRoute* find(std::string_view path) const;

 private:
  wire::JsonTypes types_;
  std::unordered_map<std::string, GatewayRoute> routes_;
};

class Gateway {
 public:
  // `calls`: the server with the services. `body_bytes_max` bounds frames; the HTTP connection applies it to bodies.
  Gateway(asio::any_io_executor executor, rpc::LocalCalls& calls, size_t body_bytes_max);

  // Whether a request goes to a streaming route, which reads the body while it responds (rpc::ServerOptions::is_duplex).
  static bool is_duplex(std::string_view method, std::string_view target);

  // Answers a request below /v3/, adding `cors`. `by_certificate`: the client certificate may identify the user.
  void serve(std::shared_ptr<rpc::HttpCall> call, const Target& target, rpc::Metadata cors, bool by_certificate);

 private:
  const asio::any_io_executor executor_;
  rpc::LocalCalls& calls_;
  const size_t body_bytes_max_;
  const std::shared_ptr<const GatewayRoutes> routes_;
};

// The HTTP status of a gRPC code.
int http_status(base::Code code);
// `{"code":3,"message":"..."}`; false when the text is not UTF-8.
bool append_status_json(const base::Status& status, wire::JsonStyle style, std::string* json);
// The last document of a stream that failed: {"error":STATUS}. REQUIRES: the text is UTF-8.
std::string stream_error_json(const base::Status& status);
// The caller of a request: its peer, metadata from `Authorization` and `Grpc-Metadata-*`, and a deadline from `Grpc-Timeout`.
// Errors: kInvalidArgument for a malformed timeout, or for binary metadata that is not base64.
base::Result<rpc::LocalCaller> gateway_caller(const rpc::HttpRequest& request, bool by_certificate);
// The caller of a WebSocket: its peer, and a token from the cookie `token` or the subprotocols. Other headers have no effect.
rpc::LocalCaller gateway_socket_caller(const rpc::HttpRequest& handshake, bool by_certificate);

// Serves a WebSocket: frames become requests of `route` (null: Not Found) and responses become frames, until either side
// closes. REQUIRES: request().upgrade.
void serve_gateway_socket(asio::any_io_executor executor, rpc::LocalCalls& calls, std::shared_ptr<const GatewayRoutes> routes,
                          const GatewayRoute* route, std::shared_ptr<rpc::HttpCall> call, const rpc::Metadata& cors,
                          size_t message_bytes_max, bool by_certificate);

}  // namespace web
