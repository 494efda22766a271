#include "wire/canonical.h"

#include <doctest/doctest.h>

#include <set>

#include "base/bytes.h"
#include "base/rng.h"
#include "base/varint.h"
#include "raft_internal.pb.h"
#include "wire/reader.h"

namespace wire {
namespace {

using google::protobuf::Descriptor;
using google::protobuf::FieldDescriptor;

std::string from_hex(std::string_view text) {
  std::string bytes;
  for (size_t at = 0; at < text.size(); at += 2) bytes += static_cast<char>(base::parse_hex(text.substr(at, 2)).value());
  return bytes;
}

std::string canonical_hex(Op op, std::string_view hex, UnknownFields unknown = UnknownFields::kKeep) {
  const std::optional<std::string> canonical = canonical_request(op, from_hex(hex), unknown);
  return canonical ? base::hex_bytes(*canonical) : "refused";
}

// The fields of InternalRaftRequest that hold a v3 request.
std::vector<const FieldDescriptor*> request_fields() {
  std::vector<const FieldDescriptor*> fields;
  const Descriptor& entry = *etcdserverpb::InternalRaftRequest::descriptor();
  for (int i = 0; i < entry.field_count(); ++i) {
    const FieldDescriptor* field = entry.field(i);
    if (field->message_type() != nullptr && field->name() != "header" && field->name() != "v2") fields.push_back(field);
  }
  return fields;
}

// Generates a random message in two encodings at once: the one that Go writes, and an arbitrary legal one.
class RandomEncoder {
 public:
  struct Encodings {
    std::string canonical, arbitrary;
  };

  explicit RandomEncoder(uint64_t seed) : rng_(seed) {}

  Encodings message(const Descriptor& type, int depth_left) {
    std::map<int, Encodings> fields;  // in canonical order
    for (int i = 0; i < type.field_count(); ++i) {
      const FieldDescriptor& field = *type.field(i);
      if (field.containing_oneof() == nullptr && !rng_.one_in(4)) fields[field.number()] = occurrences(field, depth_left);
    }
    if (type.oneof_decl_count() > 0) {
      const auto& oneof = *type.oneof_decl(0);
      const FieldDescriptor& replaced = *oneof.field(static_cast<int>(rng_.below(static_cast<uint64_t>(oneof.field_count()))));
      const FieldDescriptor& chosen = *oneof.field(static_cast<int>(rng_.below(static_cast<uint64_t>(oneof.field_count()))));
      Encodings& last = fields[kOneofPosition] = occurrences(chosen, depth_left);
      if (&replaced != &chosen) last.arbitrary = occurrences(replaced, 0).arbitrary + last.arbitrary;
    }
    if (rng_.one_in(3)) {
      const std::string value = padded(rng_.below(1000));
      fields[kOneofPosition + 1] = {shortest(varint_tag(kUnknownNumber)) + value, padded(varint_tag(kUnknownNumber)) + value};
    }
    Encodings out;
    for (const auto& [place, field] : fields) {
      out.canonical += field.canonical;
      out.arbitrary = rng_.one_in(2) ? out.arbitrary + field.arbitrary : field.arbitrary + out.arbitrary;
    }
    return out;
  }

 private:
  static constexpr int kOneofPosition = 100'000;
  static constexpr uint32_t kUnknownNumber = 777;

  static std::string shortest(uint64_t value) {
    std::string bytes;
    base::append_varint(bytes, value);
    return bytes;
  }

  std::string padded(uint64_t value) {
    std::string bytes = shortest(value);
    while (bytes.size() < base::kVarintBytesMax && !rng_.one_in(3)) {
      bytes.back() = static_cast<char>(bytes.back() | 0x80);
      bytes += '\0';
    }
    return bytes;
  }

  Encodings delimited(uint32_t number, const Encodings& payload) {
    return {shortest(bytes_tag(number)) + shortest(payload.canonical.size()) + payload.canonical,
            padded(bytes_tag(number)) + padded(payload.arbitrary.size()) + payload.arbitrary};
  }

  Encodings occurrence(const FieldDescriptor& field, int depth_left) {
    const auto number = static_cast<uint32_t>(field.number());
    if (field.message_type() != nullptr) {
      return delimited(number, depth_left > 0 ? message(*field.message_type(), depth_left - 1) : Encodings());
    }
    const bool is_zero = rng_.one_in(3);
    Encodings out;
    if (field.cpp_type() == FieldDescriptor::CPPTYPE_STRING) {
      const std::string text(is_zero ? 0 : 1 + rng_.below(130), 't');
      out = delimited(number, {text, text});
    } else {
      uint64_t value = is_zero ? 0 : rng_.next() | 1, sent = value;
      if (field.cpp_type() == FieldDescriptor::CPPTYPE_BOOL) value = is_zero ? 0 : 1;
      if (field.cpp_type() == FieldDescriptor::CPPTYPE_ENUM) {
        value = static_cast<uint64_t>(int64_t{static_cast<int32_t>(value)});
        sent ^= rng_.next() << 32;  // Only the low half counts.
      }
      out = {shortest(varint_tag(number)) + shortest(value), padded(varint_tag(number)) + padded(sent)};
    }
    if (is_zero && !field.is_repeated() && field.containing_oneof() == nullptr) out.canonical.clear();
    return out;
  }

  Encodings occurrences(const FieldDescriptor& field, int depth_left) {
    Encodings out = occurrence(field, depth_left);
    if (rng_.one_in(2)) return out;
    if (field.is_repeated()) {
      const Encodings next = occurrence(field, depth_left);
      return {out.canonical + next.canonical, out.arbitrary + next.arbitrary};
    }
    // An earlier scalar is overwritten, and merging an empty message changes nothing.
    const std::string earlier = occurrence(field, 0).arbitrary;
    out.arbitrary = field.message_type() != nullptr ? out.arbitrary + earlier : earlier + out.arbitrary;
    return out;
  }

  base::Rng rng_;
};

TEST_CASE("canonical: every legal encoding of every request type becomes the one that Go writes") {
  for (const FieldDescriptor* field : request_fields()) {
    const auto op = static_cast<Op>(field->number());
    for (uint64_t seed = 1; seed <= (op == Op::kTxn ? 300 : 40); ++seed) {
      CAPTURE(field->name());
      CAPTURE(seed);
      const RandomEncoder::Encodings request = RandomEncoder(seed).message(*field->message_type(), 8);
      REQUIRE(base::hex_bytes(canonical_request(op, request.arbitrary, UnknownFields::kKeep).value_or("?")) ==
              base::hex_bytes(request.canonical));
      REQUIRE((canonical_request(op, request.canonical, UnknownFields::kKeep) == request.canonical));
    }
  }
}

TEST_CASE("canonical: a request passes unchanged only if decoding and encoding it would change nothing") {
  const std::string unknown_field = from_hex("c03e01");  // forces the request through the encoder
  base::Rng rng(1);
  int unchanged = 0, changed = 0;
  for (const FieldDescriptor* field : request_fields()) {
    const auto op = static_cast<Op>(field->number());
    for (uint64_t seed = 1; seed <= (op == Op::kTxn ? 100 : 10); ++seed) {
      const std::string canonical = RandomEncoder(seed).message(*field->message_type(), 3).canonical;
      for (int round = 0; round < 30 && !canonical.empty(); ++round) {
        std::string request = canonical;
        char& byte = request[rng.below(request.size())];
        byte = rng.one_in(4) ? '\0' : static_cast<char>(byte ^ (1 << rng.below(8)));
        const bool passes = canonical_request(op, request, UnknownFields::kDrop) == request;
        ++(passes ? unchanged : changed);
        if (!passes) continue;
        REQUIRE(canonical_hex(op, base::hex_bytes(request + unknown_field), UnknownFields::kDrop) == base::hex_bytes(request));
      }
    }
  }
  CHECK(unchanged > 100);
  CHECK(changed > 100);
}

TEST_CASE("canonical: single rules") {
  struct Row {
    const char* rule;
    Op op;
    const char *input, *output;
  };
  const Row rows[] = {
      {"an empty range_end is omitted", Op::kDeleteRange, "0a01611200", "0a0161"},
      {"and overrides an earlier one", Op::kDeleteRange, "0a016112017a1200", "0a0161"},
      {"also in a transaction", Op::kTxn, "12071a050a01611200", "12051a030a0161"},
      {"a oneof comes last, even if it is zero", Op::kTxn, "0a0920001a01618204017a", "0a091a01618204017a2000"},
      {"two parts of a message are merged", Op::kTxn,
       "120a1203120176"
       "12030a0161",
       "120812060a0161120176"},
      {"an unknown group is kept", Op::kPut, "7b08017c0a0161", "0a01617b08017c"},
      {"an unknown field that C++ cannot skip is dropped", Op::kPut, "7a8080808080000a0161", "0a0161"},
      {"a varint overflows", Op::kPut, "78ffffffffffffffffff02", "refused"},
      {"a field number overflows", Op::kPut,
       "8a80808010"
       "0161",
       "refused"},
      {"field number 0", Op::kPut, "0200", "refused"},
      {"a group ends with another number", Op::kPut, "7b74", "refused"},
      {"truncated", Op::kPut, "0a0261", "refused"},
      {"a string is not UTF-8", Op::kAuthRoleAdd, "0a01ff", "refused"},
  };
  for (const Row& row : rows) {
    CAPTURE(std::string(row.rule));
    CHECK(canonical_hex(row.op, row.input) == row.output);
  }
}

TEST_CASE("canonical: which unknown fields are kept") {
  const char* const put = "080178010a0161";  // the key as a varint, field 15, the key
  CHECK(canonical_hex(Op::kPut, put, UnknownFields::kKeep) == "0a016108017801");
  CHECK(canonical_hex(Op::kPut, put, UnknownFields::kKeepUnlessMistyped) == "0a01617801");
  CHECK(canonical_hex(Op::kPut, put, UnknownFields::kDrop) == "0a0161");
}

TEST_CASE("canonical: the innermost request is rewritten at every depth that the codec reads") {
  const auto nested = [](std::string bytes, int levels) {
    for (int i = 0; i < 2 * levels; ++i) {
      std::string outer(1, i % 2 == 0 ? '\x22' : '\x12');
      base::append_varint(outer, bytes.size());
      bytes.insert(0, outer);
    }
    return bytes;
  };
  const std::string arbitrary = from_hex("12071a050a01611200"), canonical = from_hex("12051a030a0161");
  for (int levels = 0; levels < kDepthMax / 2; ++levels) {
    REQUIRE((canonical_request(Op::kTxn, nested(arbitrary, levels), UnknownFields::kKeep) == nested(canonical, levels)));
  }
  CHECK_FALSE(canonical_request(Op::kTxn, nested(arbitrary, kDepthMax / 2), UnknownFields::kKeep).has_value());
}

TEST_CASE("canonical: requests use only the kinds of fields that the encoder knows") {
  std::set<const Descriptor*> seen;
  std::vector<const FieldDescriptor*> open = request_fields();
  while (!open.empty()) {
    const FieldDescriptor& field = *open.back();
    open.pop_back();
    CAPTURE(field.full_name());
    const std::string type(field.type_name());
    CHECK(std::set<std::string>{"message", "string", "bytes", "bool", "enum", "int32", "int64", "uint32", "uint64"}.contains(
        type));
    CHECK_FALSE(field.is_packable());
    const Descriptor* message = field.message_type();
    if (message == nullptr || !seen.insert(message).second) continue;
    CHECK(message->oneof_decl_count() <= 1);
    for (int i = 0; i < message->field_count(); ++i) open.push_back(message->field(i));
  }
}

}  // namespace
}  // namespace wire
