#include "wire/canonical.h"

#include <google/protobuf/descriptor.h>

#include <algorithm>
#include <span>
#include <vector>

#include "base/text/utf8.h"
#include "base/varint.h"
#include "base/verify.h"
#include "raft_internal.pb.h"
#include "wire/canonical_check.h"
#include "wire/reader.h"

namespace wire {
namespace {

using google::protobuf::Descriptor;
using google::protobuf::FieldDescriptor;

constexpr size_t kGoGroupDepthMax = 10'000;

// One occurrence of a field in the input.
struct RawField {
  uint32_t number = 0;
  WireType type = WireType::kVarint;
  uint64_t varint = 0;       // of kVarint
  std::string_view payload;  // of kBytes
  std::string_view encoded;  // everything after the tag
};

// Splits a message into fields by Go's rules, which differ from Reader's: any varint may take ten bytes, and none may overflow.
class GoScanner {
 public:
  explicit GoScanner(std::string_view bytes) : rest_(bytes) {}

  bool at_end() const { return rest_.empty(); }
  size_t left() const { return rest_.size(); }

  // False: malformed.
  bool next(RawField& field) {
    if (!take_tag(field)) return false;
    const std::string_view value = rest_;
    if (!(field.type == WireType::kGroup ? skip_group(field.number) : take_value(field))) return false;
    field.encoded = value.substr(0, value.size() - rest_.size());
    return true;
  }

 private:
  bool take_varint(uint64_t& value) { return base::take_strict_varint(&rest_, &value); }

  bool skip(uint64_t size) {
    if (size > rest_.size()) return false;
    rest_.remove_prefix(size);
    return true;
  }

  bool take_tag(RawField& field) {
    uint64_t tag = 0;
    if (!take_varint(tag) || tag > UINT32_MAX) return false;
    field.number = static_cast<uint32_t>(tag >> 3);
    field.type = static_cast<WireType>(tag & 7);
    return field.number != 0;
  }

  bool take_value(RawField& field) {
    switch (field.type) {
      case WireType::kVarint:
        return take_varint(field.varint);
      case WireType::kFixed64:
        return skip(8);
      case WireType::kFixed32:
        return skip(4);
      case WireType::kBytes: {
        uint64_t size = 0;
        if (!take_varint(size)) return false;
        field.payload = rest_.substr(0, size);
        return skip(size);
      }
      default:
        return false;
    }
  }

  bool skip_group(uint32_t number) {
    std::vector<uint32_t> open{number};
    for (RawField inner; !open.empty();) {
      if (open.size() > kGoGroupDepthMax || !take_tag(inner)) return false;
      if (inner.type == WireType::kGroup) {
        open.push_back(inner.number);
      } else if (inner.type == WireType::kGroupEnd && inner.number == open.back()) {
        open.pop_back();
      } else if (!take_value(inner)) {
        return false;
      }
    }
    return true;
  }

  std::string_view rest_;
};

// The decoded value of a known field.
struct KnownField {
  const FieldDescriptor* descriptor = nullptr;
  uint64_t varint = 0;
  std::string_view bytes;
  std::vector<std::string_view> parts;  // the elements of a repeated field, or the occurrences of a message, which are merged
};

struct DecodedMessage {
  std::vector<KnownField> known;
  std::string unknown;  // encoded
};

// No request has a fixed-width or floating-point field, a repeated number or a second oneof; the unit test checks that.
WireType wire_type_of(const FieldDescriptor& field) {
  const bool delimited =
      field.cpp_type() == FieldDescriptor::CPPTYPE_STRING || field.cpp_type() == FieldDescriptor::CPPTYPE_MESSAGE;
  return delimited ? WireType::kBytes : WireType::kVarint;
}

uint64_t narrowed(const FieldDescriptor& field, uint64_t varint) {
  switch (field.cpp_type()) {
    case FieldDescriptor::CPPTYPE_BOOL:
      return varint != 0 ? 1 : 0;
    case FieldDescriptor::CPPTYPE_ENUM:
    case FieldDescriptor::CPPTYPE_INT32:
      return static_cast<uint64_t>(int64_t{static_cast<int32_t>(varint)});
    case FieldDescriptor::CPPTYPE_UINT32:
      return static_cast<uint32_t>(varint);
    default:
      return varint;
  }
}

bool is_in_oneof(const KnownField& field) { return field.descriptor->containing_oneof() != nullptr; }

void add_known(const FieldDescriptor& descriptor, const RawField& raw, std::vector<KnownField>& known) {
  auto field = std::ranges::find(known, &descriptor, &KnownField::descriptor);
  if (field == known.end()) {
    if (descriptor.containing_oneof() != nullptr) std::erase_if(known, is_in_oneof);  // It replaces the other member.
    field = known.emplace(known.end());
    field->descriptor = &descriptor;
  }
  if (raw.type == WireType::kVarint) {
    field->varint = narrowed(descriptor, raw.varint);
  } else if (descriptor.is_repeated() || descriptor.message_type() != nullptr) {
    field->parts.push_back(raw.payload);
  } else {
    field->bytes = raw.payload;
  }
}

void add_unknown(const RawField& raw, int depth_left, std::string& unknown) {
  const uint32_t tag = tag_of(raw.number, raw.type);
  Reader reader(raw.encoded, depth_left);
  reader.skip(tag);
  if (!reader.ok()) return;
  base::append_varint(unknown, tag);
  unknown += raw.encoded;
}

// Whether the tag and the varint or length of a kVarint or kBytes field, which took `size` bytes in all, are as short as
// possible.
bool is_shortest(const RawField& raw, size_t size) {
  const size_t value_size = raw.type == WireType::kVarint ? base::varint_size(raw.varint)
                                                          : base::varint_size(raw.payload.size()) + raw.payload.size();
  return size == base::varint_size(tag_of(raw.number, raw.type)) + value_size;
}

// True only if CanonicalEncoder would write `bytes` unchanged, whatever it does with unknown fields. Nearly every client sends
// this encoding, and recognizing it needs no allocation.
bool is_canonical(const Descriptor& type, std::string_view bytes, int depth_left) {
  uint32_t previous_number = 0;
  for (GoScanner scanner(bytes); !scanner.at_end();) {
    const size_t left_before = scanner.left();
    RawField raw;
    if (!scanner.next(raw)) return false;
    const FieldDescriptor* field = type.FindFieldByNumber(static_cast<int>(raw.number));
    if (field == nullptr || raw.type != wire_type_of(*field) || !is_shortest(raw, left_before - scanner.left())) return false;

    const bool in_oneof = field->containing_oneof() != nullptr;
    const bool in_order = raw.number > previous_number || (raw.number == previous_number && field->is_repeated());
    if (!(in_oneof ? scanner.at_end() : in_order)) return false;
    previous_number = raw.number;

    if (const Descriptor* nested = field->message_type(); nested != nullptr) {
      if (depth_left <= 0 || !is_canonical(*nested, raw.payload, depth_left - 1)) return false;
      continue;
    }
    if (raw.varint == 0 && raw.payload.empty() && !in_oneof && !field->is_repeated()) return false;
    if (raw.varint != narrowed(*field, raw.varint)) return false;
    if (field->type() == FieldDescriptor::TYPE_STRING && !base::valid_utf8(raw.payload)) return false;
  }
  return true;
}

class CanonicalEncoder {
 public:
  CanonicalEncoder(UnknownFields unknown, std::string& out) : unknown_(unknown), out_(out) {}

  // Appends the merge of `parts`. False: malformed.
  bool write_message(const Descriptor& type, std::span<const std::string_view> parts, int depth_left) {
    DecodedMessage message;
    message.known.reserve(static_cast<size_t>(type.field_count()));
    for (const std::string_view part : parts) {
      if (!decode(type, part, depth_left, message)) return false;
    }
    std::ranges::sort(message.known, {},
                      [](const KnownField& field) { return std::pair(is_in_oneof(field), field.descriptor->number()); });
    for (const KnownField& field : message.known) {
      if (!write_field(field, depth_left)) return false;
    }
    out_ += message.unknown;
    return true;
  }

 private:
  bool decode(const Descriptor& type, std::string_view bytes, int depth_left, DecodedMessage& message) const {
    for (GoScanner scanner(bytes); !scanner.at_end();) {
      RawField raw;
      if (!scanner.next(raw)) return false;
      const FieldDescriptor* field = type.FindFieldByNumber(static_cast<int>(raw.number));
      if (field != nullptr && raw.type == wire_type_of(*field)) {
        if (field->type() == FieldDescriptor::TYPE_STRING && !base::valid_utf8(raw.payload)) return false;
        add_known(*field, raw, message.known);
      } else if (unknown_ == UnknownFields::kKeep || (unknown_ == UnknownFields::kKeepUnlessMistyped && field == nullptr)) {
        add_unknown(raw, depth_left, message.unknown);
      }
    }
    return true;
  }

  bool write_field(const KnownField& field, int depth_left) {
    const FieldDescriptor& descriptor = *field.descriptor;
    const auto number = static_cast<uint32_t>(descriptor.number());
    const Descriptor* const type = descriptor.message_type();
    if (descriptor.is_repeated()) {
      for (const std::string_view& element : field.parts) {
        if (type == nullptr) {
          write_bytes(number, element);
        } else if (!write_nested(number, *type, std::span(&element, 1), depth_left)) {
          return false;
        }
      }
      return true;
    }
    if (type != nullptr) return write_nested(number, *type, field.parts, depth_left);
    if (field.varint == 0 && field.bytes.empty() && !is_in_oneof(field)) return true;
    if (wire_type_of(descriptor) == WireType::kBytes) {
      write_bytes(number, field.bytes);
    } else {
      base::append_varint(out_, varint_tag(number));
      base::append_varint(out_, field.varint);
    }
    return true;
  }

  void write_bytes(uint32_t number, std::string_view bytes) {
    base::append_varint(out_, bytes_tag(number));
    base::append_varint(out_, bytes.size());
    out_ += bytes;
  }

  // Reserves room for the length according to the size of the input, so that the contents rarely have to be moved.
  bool write_nested(uint32_t number, const Descriptor& type, std::span<const std::string_view> parts, int depth_left) {
    if (depth_left <= 0) return false;
    base::append_varint(out_, bytes_tag(number));
    const size_t at = out_.size(), reserved = base::varint_size(parts.front().size());
    out_.append(reserved, '\0');
    if (!write_message(type, parts, depth_left - 1)) return false;
    std::string length;
    base::append_varint(length, out_.size() - at - reserved);
    out_.replace(at, reserved, length);
    return true;
  }

  const UnknownFields unknown_;
  std::string& out_;
};

const Descriptor& request_type(Op op) {
  const FieldDescriptor* field = etcdserverpb::InternalRaftRequest::descriptor()->FindFieldByNumber(static_cast<int>(op));
  VERIFY(field != nullptr && op != Op::kV2);
  return *field->message_type();
}

}  // namespace

bool is_canonical_request(Op op, std::string_view body) { return is_canonical(request_type(op), body, kDepthMax); }

std::optional<std::string> canonical_request(Op op, std::string_view body, UnknownFields unknown) {
  if (is_canonical_request(op, body)) return std::string(body);
  std::string out;
  out.reserve(body.size());
  if (!CanonicalEncoder(unknown, out).write_message(request_type(op), std::span(&body, 1), kDepthMax)) return std::nullopt;
  return out;
}

}  // namespace wire
