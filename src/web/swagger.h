// An OpenAPI 2.0 (Swagger) document of the JSON gateway, for client generators. It is built from the routing table, so the two
// agree. Pure.
#pragma once

#include <string>
#include <vector>

namespace google::protobuf {
class MethodDescriptor;
}

namespace web {

struct SwaggerPath {
  std::string path;  // "/v3/kv/range"
  const google::protobuf::MethodDescriptor* method;
};

std::string swagger_document(const std::vector<SwaggerPath>& paths, const std::string& version);

}  // namespace web
