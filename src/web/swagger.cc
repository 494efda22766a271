#include "web/swagger.h"

#include <google/protobuf/descriptor.h>

#include <map>

#include "base/json/document.h"

namespace web {
namespace {

using google::protobuf::Descriptor;
using google::protobuf::EnumDescriptor;
using google::protobuf::FieldDescriptor;
using google::protobuf::MethodDescriptor;
using Json = nlohmann::json;

// "etcdserverpbRangeRequest", "WatchCreateRequestFilterType": as grpc-gateway names them.
std::string type_name(std::string_view full_name) {
  std::string out;
  for (const char c : full_name) {
    if (c != '.') out += c;
  }
  return out;
}

Json reference(std::string_view full_name) { return {{"$ref", "#/definitions/" + type_name(full_name)}}; }

class SchemaRegistry {
 public:
  Json schema_of(const Descriptor& message) {
    add(message);
    return reference(message.full_name());
  }
  Json take_definitions() { return std::move(definitions_); }

 private:
  // 64-bit integers are strings in JSON, because many clients parse numbers as doubles.
  Json schema_of(const FieldDescriptor& field) {
    switch (field.type()) {
      case FieldDescriptor::TYPE_MESSAGE:
        return schema_of(*field.message_type());
      case FieldDescriptor::TYPE_ENUM:
        add(*field.enum_type());
        return reference(field.enum_type()->full_name());
      case FieldDescriptor::TYPE_BOOL:
        return {{"type", "boolean"}};
      case FieldDescriptor::TYPE_BYTES:
        return {{"type", "string"}, {"format", "byte"}};
      case FieldDescriptor::TYPE_STRING:
        return {{"type", "string"}};
      case FieldDescriptor::TYPE_INT64:
        return {{"type", "string"}, {"format", "int64"}};
      case FieldDescriptor::TYPE_UINT64:
        return {{"type", "string"}, {"format", "uint64"}};
      case FieldDescriptor::TYPE_INT32:
        return {{"type", "integer"}, {"format", "int32"}};
      case FieldDescriptor::TYPE_DOUBLE:
        return {{"type", "number"}, {"format", "double"}};
      default:
        return {{"type", "integer"}, {"format", "int64"}};
    }
  }

  void add(const EnumDescriptor& type) {
    Json names = Json::array();
    for (int i = 0; i < type.value_count(); ++i) names.push_back(type.value(i)->name());
    definitions_[type_name(type.full_name())] = {{"type", "string"}, {"default", names[0]}, {"enum", names}};
  }

  void add(const Descriptor& message) {
    const std::string name = type_name(message.full_name());
    if (definitions_.contains(name)) return;
    definitions_[name] = {{"type", "object"}};  // first, because a message may contain itself
    Json properties = Json::object();
    for (int i = 0; i < message.field_count(); ++i) {
      const FieldDescriptor& field = *message.field(i);
      Json schema = schema_of(field);
      if (field.is_repeated()) schema = {{"type", "array"}, {"items", schema}};
      properties[field.name()] = schema;
    }
    if (!properties.empty()) definitions_[name]["properties"] = properties;
  }

  Json definitions_ = Json::object();
};

}  // namespace

std::string swagger_document(const std::vector<SwaggerPath>& paths, const std::string& version) {
  SchemaRegistry schemas;
  Json path_items = Json::object();
  std::map<std::string, int> ids;
  for (const SwaggerPath& path : paths) {
    const MethodDescriptor& method = *path.method;
    Json response = schemas.schema_of(*method.output_type());
    if (method.server_streaming()) {
      response = {{"type", "object"},
                  {"title", "Stream result of " + type_name(method.output_type()->full_name())},
                  {"properties", {{"result", response}, {"error", reference("rpcStatus")}}}};
    }
    const Json request = {
        {"name", "body"}, {"in", "body"}, {"required", true}, {"schema", schemas.schema_of(*method.input_type())}};
    const Json responses = {{"200", {{"description", "A successful response."}, {"schema", response}}},
                            {"default", {{"description", "An error."}, {"schema", reference("rpcStatus")}}}};
    std::string id = std::string(method.service()->name()) + "_" + std::string(method.name());
    const int uses = ++ids[id];
    if (uses > 1) id += std::to_string(uses);  // a method may have more than one path
    path_items[path.path] = {{"post",
                              {{"tags", Json::array({method.service()->name()})},
                               {"operationId", id},
                               {"parameters", Json::array({request})},
                               {"responses", responses}}}};
  }
  Json definitions = schemas.take_definitions();
  definitions["rpcStatus"] = {
      {"type", "object"},
      {"properties", {{"code", {{"type", "integer"}, {"format", "int32"}}}, {"message", {{"type", "string"}}}}}};
  const Json document = {{"swagger", "2.0"},
                         {"info", {{"title", "etcd"}, {"version", version}}},
                         {"consumes", Json::array({"application/json"})},
                         {"produces", Json::array({"application/json"})},
                         {"paths", path_items},
                         {"definitions", definitions}};
  return base::dump_json(document, 2) + "\n";
}

}  // namespace web
