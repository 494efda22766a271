#include "web/swagger.h"

#include <doctest/doctest.h>
#include <google/protobuf/descriptor.h>

#include <nlohmann/json.hpp>

#include "rpc.pb.h"

namespace web {
namespace {

TEST_CASE("swagger: operations have distinct ids, streams are wrapped, and a recursive message is defined") {
  const google::protobuf::FileDescriptor& file = *etcdserverpb::TxnRequest::descriptor()->file();
  const google::protobuf::MethodDescriptor* txn = file.FindServiceByName("KV")->FindMethodByName("Txn");
  const google::protobuf::MethodDescriptor* watch = file.FindServiceByName("Watch")->FindMethodByName("Watch");
  const std::vector<SwaggerPath> paths = {{"/a", txn}, {"/b", txn}, {"/w", watch}};
  nlohmann::json document = nlohmann::json::parse(swagger_document(paths, "3.7.5"));
  CHECK(document["paths"]["/a"]["post"]["operationId"].get<std::string>() == "KV_Txn");
  CHECK(document["paths"]["/b"]["post"]["operationId"].get<std::string>() == "KV_Txn2");
  CHECK(document["paths"]["/w"]["post"]["responses"]["200"]["schema"]["properties"].contains("result"));
  CHECK(document["definitions"]["etcdserverpbRequestOp"]["properties"]["request_txn"]["$ref"].get<std::string>() ==
        "#/definitions/etcdserverpbTxnRequest");
}

}  // namespace
}  // namespace web
