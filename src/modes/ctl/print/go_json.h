// JSON as Go's encoding/json makes it of the API's structures: names of the .proto files in their order, fields with zero
// values left out, bytes in base64, 64-bit numbers as numbers. Pure; any thread.
#pragma once

#include <string>

#include "base/json/writer.h"

namespace google::protobuf {
class Message;
}

namespace ctl {

// {"header":{...},"count":1}
std::string json_object(const google::protobuf::Message& message);
// The same without the braces, so that the caller can add fields. `json` must escape as base::kGoJson.
void write_json_fields(const google::protobuf::Message& message, base::JsonWriter& json);

}  // namespace ctl
