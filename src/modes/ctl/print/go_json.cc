#include "modes/ctl/print/go_json.h"

#include <google/protobuf/descriptor.h>
#include <google/protobuf/message.h>

#include "base/verify.h"
#include "modes/ctl/print/readable.h"

namespace ctl {
namespace {

using google::protobuf::FieldDescriptor;
using google::protobuf::Message;
using google::protobuf::Reflection;

// The value of a field, of element `index` if it is repeated.
base::JsonWriter& write_json_value(const Message& message, const FieldDescriptor* field, int index, base::JsonWriter& json) {
  const Reflection& read = *message.GetReflection();
  const bool repeated = field->is_repeated();
  switch (field->cpp_type()) {
    case FieldDescriptor::CPPTYPE_INT32:
      return json.value(repeated ? read.GetRepeatedInt32(message, field, index) : read.GetInt32(message, field));
    case FieldDescriptor::CPPTYPE_INT64:
      return json.value(repeated ? read.GetRepeatedInt64(message, field, index) : read.GetInt64(message, field));
    case FieldDescriptor::CPPTYPE_UINT32:
      return json.value(repeated ? read.GetRepeatedUInt32(message, field, index) : read.GetUInt32(message, field));
    case FieldDescriptor::CPPTYPE_UINT64:
      return json.value(repeated ? read.GetRepeatedUInt64(message, field, index) : read.GetUInt64(message, field));
    case FieldDescriptor::CPPTYPE_BOOL:
      return json.value(repeated ? read.GetRepeatedBool(message, field, index) : read.GetBool(message, field));
    case FieldDescriptor::CPPTYPE_ENUM:
      return json.value(repeated ? read.GetRepeatedEnumValue(message, field, index) : read.GetEnumValue(message, field));
    case FieldDescriptor::CPPTYPE_STRING: {
      const std::string text = repeated ? read.GetRepeatedString(message, field, index) : read.GetString(message, field);
      return field->type() == FieldDescriptor::TYPE_BYTES ? json.base64(text) : json.value(text);
    }
    case FieldDescriptor::CPPTYPE_MESSAGE:
      json.begin_object();
      write_json_fields(repeated ? read.GetRepeatedMessage(message, field, index) : read.GetMessage(message, field), json);
      return json.end_object();
    case FieldDescriptor::CPPTYPE_FLOAT:
    case FieldDescriptor::CPPTYPE_DOUBLE:
      break;
  }
  VERIFY(false);  // etcd's API has no other types
  return json;
}

}  // namespace

base::JsonEscaping json_escaping() { return escapes_output() ? base::kTerminalJson : base::kGoJson; }

std::string json_object(const Message& message) {
  base::JsonWriter json(json_escaping());
  write_json_fields(message, json.begin_object());
  return json.end_object().take();
}

void write_json_fields(const Message& message, base::JsonWriter& json) {
  const auto* descriptor = message.GetDescriptor();
  const Reflection& read = *message.GetReflection();
  for (int i = 0; i < descriptor->field_count(); ++i) {
    const FieldDescriptor* field = descriptor->field(i);
    const int size = field->is_repeated() ? read.FieldSize(message, field) : 0;
    if (field->is_repeated() ? size == 0 : !read.HasField(message, field)) continue;
    json.key(field->name());
    if (!field->is_repeated()) {
      write_json_value(message, field, 0, json);
      continue;
    }
    json.begin_array();
    for (int at = 0; at < size; ++at) write_json_value(message, field, at, json);
    json.end_array();
  }
}

}  // namespace ctl
