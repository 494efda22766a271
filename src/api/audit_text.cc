#include "api/audit_text.h"

#include <google/protobuf/descriptor.h>
#include <google/protobuf/message.h>

#include <algorithm>
#include <array>

#include "base/bytes.h"
#include "base/text/quote.h"
#include "rpc.pb.h"
#include "wire/reader.h"

namespace api::audit {
namespace {

using base::log::Field;
using google::protobuf::FieldDescriptor;
using google::protobuf::Message;

// String fields that name something. All others may hold secrets.
constexpr auto kNameFields =
    std::to_array<std::string_view>({"key", "range_end", "name", "role", "user", "roles", "peerURLs", "version"});
// Lease IDs are int64, and member IDs are uint64.
constexpr auto kIdFields = std::to_array<std::string_view>({"ID", "lease", "memberID", "targetID"});

bool is_printed(const FieldDescriptor& field) {
  if (field.name() == "header" || field.name() == "members") return false;  // not specific to the request
  return field.cpp_type() != FieldDescriptor::CPPTYPE_STRING || std::ranges::count(kNameFields, field.name()) > 0;
}

bool is_id(const FieldDescriptor& field) { return std::ranges::count(kIdFields, field.name()) > 0; }

class MessagePrinter {
 public:
  void append(const Message& message) {
    json_.begin_object();
    std::vector<const FieldDescriptor*> fields;
    message.GetReflection()->ListFields(message, &fields);
    for (const FieldDescriptor* field : fields) {
      if (!is_printed(*field)) continue;
      if (is_full()) break;
      json_.key(field->name());
      if (field->is_repeated()) {
        append_all(message, field);
      } else {
        append(message, field, kNotRepeated);
      }
    }
    json_.end_object();
  }
  std::string take() { return json_.take(); }
  bool truncated() const { return truncated_; }

 private:
  static constexpr int kNotRepeated = -1;

  bool is_full() {
    truncated_ = truncated_ || json_.size() > kMessageBytesMax;
    return truncated_;
  }

  void append_all(const Message& message, const FieldDescriptor* field) {
    json_.begin_array();
    const int size = message.GetReflection()->FieldSize(message, field);
    for (int i = 0; i < size && !is_full(); ++i) append(message, field, i);
    json_.end_array();
  }

  void append(const Message& message, const FieldDescriptor* field, int at) {
    using google::protobuf::Reflection;
    const Reflection& reflection = *message.GetReflection();
    const auto get = [&](auto one, auto repeated) {
      return at == kNotRepeated ? (reflection.*one)(message, field) : (reflection.*repeated)(message, field, at);
    };
    switch (field->cpp_type()) {
      case FieldDescriptor::CPPTYPE_MESSAGE:
        return append(at == kNotRepeated ? reflection.GetMessage(message, field)
                                         : reflection.GetRepeatedMessage(message, field, at));
      case FieldDescriptor::CPPTYPE_STRING:
        return value(printable(get(&Reflection::GetString, &Reflection::GetRepeatedString)));
      case FieldDescriptor::CPPTYPE_ENUM: {
        const int number = get(&Reflection::GetEnumValue, &Reflection::GetRepeatedEnumValue);
        const auto* enum_value = field->enum_type()->FindValueByNumber(number);
        return enum_value == nullptr ? value(number) : value(enum_value->name());
      }
      case FieldDescriptor::CPPTYPE_BOOL:
        return value(get(&Reflection::GetBool, &Reflection::GetRepeatedBool));
      case FieldDescriptor::CPPTYPE_INT32:
        return value(get(&Reflection::GetInt32, &Reflection::GetRepeatedInt32));
      case FieldDescriptor::CPPTYPE_INT64: {
        const int64_t number = get(&Reflection::GetInt64, &Reflection::GetRepeatedInt64);
        return is_id(*field) ? value(lease_id_text(number)) : value(number);
      }
      case FieldDescriptor::CPPTYPE_UINT32:
        return value(get(&Reflection::GetUInt32, &Reflection::GetRepeatedUInt32));
      case FieldDescriptor::CPPTYPE_UINT64: {
        const uint64_t number = get(&Reflection::GetUInt64, &Reflection::GetRepeatedUInt64);
        return is_id(*field) ? value(base::hex(number)) : value(number);
      }
      default:
        json_.null();  // etcd's messages have no other types
    }
  }
  template <class Value>
  void value(const Value& scalar) {
    json_.raw(Field("", scalar).value_json());
  }

  base::JsonWriter json_;
  bool truncated_ = false;
};

// Responses are read in place, because they can hold many values that the log does not need.
uint64_t number_field(std::string_view message, uint32_t number) {
  wire::Reader reader(message, 0);
  for (uint32_t tag = 0; reader.next(&tag); reader.skip(tag)) {
    if (tag == wire::varint_tag(number)) return reader.take_varint();
  }
  return 0;
}

std::vector<std::string_view> message_fields(std::string_view message, uint32_t number) {
  std::vector<std::string_view> found;
  wire::Reader reader(message, 0);
  for (uint32_t tag = 0; reader.next(&tag);) {
    tag == wire::bytes_tag(number) ? found.push_back(reader.take_bytes()) : reader.skip(tag);
  }
  return found;
}

std::string_view message_field(std::string_view message, uint32_t number) {
  const std::vector<std::string_view> found = message_fields(message, number);
  return found.empty() ? std::string_view() : found.front();
}

void add_writes(const etcdserverpb::PutRequest& put, std::vector<std::string>& written) {
  Object write = write_of("put", put.key());
  if (put.lease() != 0) write.add({"lease", lease_id_text(put.lease())});
  written.push_back(write.text());
}

void add_writes(const etcdserverpb::DeleteRangeRequest& range, std::string_view response, std::vector<std::string>& written) {
  const uint64_t deleted = number_field(response, etcdserverpb::DeleteRangeResponse::kDeletedFieldNumber);
  if (deleted == 0) return;
  Object write = write_of("delete", range.key());
  if (!range.range_end().empty()) write.add({"range_end", printable(range.range_end())}).add({"deleted", deleted});
  written.push_back(write.text());
}

// Returns whether the comparison succeeded. The response has one element for each operation of the branch that was taken.
bool add_writes(const etcdserverpb::TxnRequest& txn, std::string_view response, std::vector<std::string>& written) {
  using etcdserverpb::ResponseOp;
  const bool succeeded = number_field(response, etcdserverpb::TxnResponse::kSucceededFieldNumber) != 0;
  const std::vector<std::string_view> op_responses = message_fields(response, etcdserverpb::TxnResponse::kResponsesFieldNumber);
  size_t next = 0;
  for (const etcdserverpb::RequestOp& op : succeeded ? txn.success() : txn.failure()) {
    if (next == op_responses.size()) break;
    const std::string_view op_response = op_responses[next++];
    if (op.has_request_put()) {
      add_writes(op.request_put(), written);
    } else if (op.has_request_delete_range()) {
      add_writes(op.request_delete_range(), message_field(op_response, ResponseOp::kResponseDeleteRangeFieldNumber), written);
    } else if (op.has_request_txn()) {
      add_writes(op.request_txn(), message_field(op_response, ResponseOp::kResponseTxnFieldNumber), written);
    }
  }
  return succeeded;
}

}  // namespace

std::string printable(std::string_view bytes) {
  const std::string quoted = base::flags::quote(bytes.substr(0, kTextBytesMax));
  std::string out;
  for (size_t i = 1; i + 1 < quoted.size(); ++i) {
    if (quoted[i] == '\\' && quoted[i + 1] == '"') continue;  // JSON escapes quotes itself
    out += quoted[i];
    if (quoted[i] == '\\') out += quoted[++i];
  }
  if (bytes.size() > kTextBytesMax) out += "... (" + std::to_string(bytes.size()) + " bytes)";
  return out;
}

std::string lease_id_text(int64_t id) { return base::signed_hex(id, 16); }

Object& Object::add(const Field& field) {
  json_.key(field.key()).raw(field.value_json());
  return *this;
}

Description describe(const Message& message) {
  MessagePrinter text;
  text.append(message);
  return {text.take(), text.truncated()};
}

Object write_of(std::string_view op, std::string_view key) { return Object().add({"op", op}).add({"key", printable(key)}); }

Effect effect_of(const Message& request, std::string_view response) {
  Effect effect;
  if (const auto* put = dynamic_cast<const etcdserverpb::PutRequest*>(&request)) {
    add_writes(*put, effect.written);
  } else if (const auto* range = dynamic_cast<const etcdserverpb::DeleteRangeRequest*>(&request)) {
    add_writes(*range, response, effect.written);
  } else if (const auto* txn = dynamic_cast<const etcdserverpb::TxnRequest*>(&request)) {
    effect.succeeded = add_writes(*txn, response, effect.written);
  }
  return effect;
}

int64_t revision_of(std::string_view response) {
  constexpr uint32_t kHeaderField = 1;  // in every response
  return static_cast<int64_t>(
      number_field(message_field(response, kHeaderField), etcdserverpb::ResponseHeader::kRevisionFieldNumber));
}

}  // namespace api::audit
