// JSON as Go's encoding/json makes it of the API's structures: names of the .proto files in their order, fields with zero
// values left out, bytes in base64, 64-bit numbers as numbers. Any thread.
#pragma once

#include <string>

#include "base/json/writer.h"

namespace google::protobuf {
class Message;
}

namespace ctl {

// As Go escapes, but for a person also the control characters that Go keeps.
base::JsonEscaping json_escaping();
// {"header":{...},"count":1}
std::string json_object(const google::protobuf::Message& message);
// The same without the braces, so that the caller can add fields. `json` must use json_escaping().
void write_json_fields(const google::protobuf::Message& message, base::JsonWriter& json);

}  // namespace ctl
