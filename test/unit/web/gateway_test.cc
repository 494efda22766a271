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

TEST_CASE("gateway: the metadata that handlers read") {
  CHECK(caller_with("authorization", "Bearer t")->metadata.find("authorization") == "Bearer t");
  for (const std::string name : {"token", "authorization", "hasleader", "client-api-version", "traceparent", "tracestate",
                                 "etcd-snapshot-login", "grpcgateway-accept"}) {
    CAPTURE(name);
    CHECK(caller_with("grpc-metadata-" + name, "a b")->metadata.find(name) == "a b");
    for (const char* unprintable : {"a\tb", "\xff"}) {
      CHECK(caller_with("grpc-metadata-" + name, unprintable)->metadata.find(name).data() == nullptr);
    }
    if (name != "authorization") CHECK(caller_with(name, "a")->metadata.find(name).data() == nullptr);
  }
  // With this field, a member would ignore the client's certificate.
  CHECK(caller_with("accept", "*/*")->metadata.find("grpcgateway-accept").data() == nullptr);
}

TEST_CASE("gateway: a binary header must be base64") {
  for (const char* value : {"aGk=", "aGk", ""}) CHECK(caller_with("grpc-metadata-my-id-bin", value).ok());
  const base::Status refusal = caller_with("grpc-metadata-my-id-bin", "aG*k").status();
  CHECK(refusal.code() == base::Code::kInvalidArgument);
  CHECK(refusal.text() == "invalid binary header Grpc-Metadata-My-Id-Bin: illegal base64 data at input byte 2");
  CHECK(caller_with("my-id-bin", "*").ok());
}

TEST_CASE("gateway: timeouts") {
  CHECK((caller_with("grpc-timeout", "250m")->timeout == std::chrono::milliseconds(250)));
  CHECK((caller_with("grpc-timeout", "99999999999H")->timeout == base::Duration::max()));
  CHECK(!caller_with("grpc-timeout", "0S")->timeout.has_value());
  CHECK(!caller_with("grpc-timeout", "")->timeout.has_value());
  CHECK((caller_with("grpc-timeout", "+2M")->timeout == std::chrono::minutes(2)));
  CHECK((caller_with("grpc-timeout", "30000000000n")->timeout == std::chrono::seconds(30)));
  CHECK((caller_with("grpc-timeout", "7u")->timeout == std::chrono::microseconds(7)));
  CHECK((caller_with("grpc-timeout", "-99999999999H")->timeout.value() < base::Duration(0)));
  for (const std::string text : {"5", "S", "5x", "5s", "1.5S", "+-1S", "99999999999999999999n"}) {
    CHECK(caller_with("grpc-timeout", text).status().text() == "invalid grpc-timeout: " + text);
  }
}

TEST_CASE("gateway: the certificate's name is passed on only if it may identify the user") {
  rpc::HttpRequest request;
  request.tls_common_name = "root";
  request.peer = "[::1]:4000";
  request.headers.append("x-forwarded-for", "10.0.0.1");
  CHECK(gateway_caller(request, true)->tls_common_name == "root");
  CHECK(gateway_caller(request, false)->tls_common_name.empty());
  CHECK(gateway_caller(request, false)->peer == "[::1]:4000");
}

TEST_CASE("gateway: an error as JSON") {
  std::string json;
  REQUIRE(append_status_json(base::Status(base::Code::kNotFound, "no \"key\"\n"), {}, &json));
  CHECK(json == R"({"code":5,"message":"no \"key\"\n"})");
  CHECK(!append_status_json(base::Status(base::Code::kNotFound, "\xff"), {}, &json));
}

}  // namespace
}  // namespace web
