#include "web/gateway.h"

#include <doctest/doctest.h>

namespace web {
namespace {

base::Result<rpc::LocalCaller> caller_with(std::string_view name, std::string_view value) {
  rpc::HttpRequest request;
  request.headers.append(name, value);
  return gateway_caller(request, /*by_certificate=*/true);
}

TEST_CASE("gateway: routes") {
  const GatewayRoutes routes;
  REQUIRE(routes.find("/v3/kv/range") != nullptr);
  CHECK(routes.find("/v3/kv/range")->method == "/etcdserverpb.KV/Range");
  CHECK(routes.find("/v3/kv/range/") == nullptr);
  CHECK(Gateway::is_duplex("POST", "/v3beta/watch?x"));
  CHECK(!Gateway::is_duplex("GET", "/v3/watch"));
  CHECK(!Gateway::is_duplex("POST", "/v3/kv/put"));
}

TEST_CASE("gateway: the error that ends a stream") {
  CHECK(stream_error_json(base::Status(base::Code::kNotFound, "a<b")) == R"({"error":{"code":5,"message":"a\u003cb"}})");
  CHECK(stream_error_json(base::Status(base::Code::kInternal, "")) == R"({"error":{"code":13}})");
}

TEST_CASE("gateway: headers become metadata") {
  CHECK(caller_with("authorization", "token")->metadata.find("authorization") == "token");
  CHECK(caller_with("grpc-metadata-hasleader", "true")->metadata.find("hasleader") == "true");
  CHECK(caller_with("user-agent", "curl")->metadata.find("grpcgateway-user-agent") == "curl");
  CHECK(caller_with("grpc-metadata-a-bin", "aGk=")->metadata.find("a-bin") == "hi");
  CHECK(caller_with("grpc-metadata-a-bin", "*").status().code() == base::Code::kInvalidArgument);
  CHECK(caller_with("grpc-metadata-grpc-status", "0")->metadata.empty());
  CHECK(caller_with("grpc-metadata-a", "\x01")->metadata.empty());
  CHECK(caller_with("x-other", "1")->metadata.empty());
}

TEST_CASE("gateway: timeouts") {
  CHECK((caller_with("grpc-timeout", "250m")->timeout == std::chrono::milliseconds(250)));
  CHECK((caller_with("grpc-timeout", "99999999999H")->timeout == base::Duration::max()));
  CHECK(!caller_with("grpc-timeout", "0S")->timeout.has_value());
  for (const char* text : {"5", "S", "5x", "1.5S"}) CHECK(!caller_with("grpc-timeout", text).ok());
}

TEST_CASE("gateway: the certificate's name is passed on only if it may identify the user") {
  rpc::HttpRequest request;
  request.tls_common_name = "root";
  request.peer = "[::1]:4000";
  request.headers.append("x-forwarded-for", "10.0.0.1");
  CHECK(gateway_caller(request, true)->tls_common_name == "root");
  CHECK(gateway_caller(request, false)->tls_common_name.empty());
  CHECK(gateway_caller(request, false)->metadata.find("x-forwarded-for") == "10.0.0.1, ::1");
}

TEST_CASE("gateway: an error as JSON") {
  std::string json;
  REQUIRE(append_status_json(base::Status(base::Code::kNotFound, "no \"key\"\n"), {}, &json));
  CHECK(json == R"({"code":5,"message":"no \"key\"\n"})");
  CHECK(!append_status_json(base::Status(base::Code::kNotFound, "\xff"), {}, &json));
}

}  // namespace
}  // namespace web
