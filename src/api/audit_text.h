// The parts of an audit log line, as JSON text. Pure.
//
// Only numbers and the strings that name something (keys, users, roles, URLs) are printed, never values, passwords or tokens.
// Bytes that are not text are escaped as `\x00` and `\\`. Lease and member IDs are hexadecimal, as etcdctl prints them.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/json/writer.h"
#include "base/log.h"

namespace google::protobuf {
class Message;
}

namespace api::audit {

inline constexpr size_t kTextBytesMax = 4096;         // of one key or name; a longer one is truncated and its length added
inline constexpr size_t kMessageBytesMax = 64 << 10;  // of a request's description

// Escapes and truncates a key or name.
std::string printable(std::string_view bytes);
std::string lease_id_text(int64_t id);

class Object {
 public:
  Object() { json_.begin_object(); }
  Object& add(const base::log::Field& field);
  std::string text() const { return base::JsonWriter(json_).end_object().take(); }

 private:
  base::JsonWriter json_;
};

struct Description {
  std::string json;
  bool truncated = false;  // fields beyond kMessageBytesMax are missing
};
Description describe(const google::protobuf::Message& message);

// One element of "written": {"op":"put","key":"a"}.
Object write_of(std::string_view op, std::string_view key);

// What a request did to the keys.
struct Effect {
  std::optional<bool> succeeded;     // a transaction's comparison
  std::vector<std::string> written;  // in execution order, through nested transactions; without deletes that found nothing
};
// `response` is the encoded answer to `request`. Empty for requests other than Put, DeleteRange and Txn.
Effect effect_of(const google::protobuf::Message& request, std::string_view response);

// The revision in a response's header; 0: none.
int64_t revision_of(std::string_view response);

}  // namespace api::audit
