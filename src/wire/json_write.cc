// Messages as JSON.
#include <algorithm>
#include <array>
#include <charconv>

#include "base/bytes.h"
#include "base/json/writer.h"
#include "base/text/utf8.h"
#include "wire/json.h"
#include "wire/reader.h"

namespace wire {

using base::Code;
using base::Status;

namespace {

Status not_a_message() { return Status(Code::kInternal, "proto: cannot parse invalid wire-format data"); }

template <class Integer>
void append_number(Integer value, bool quoted, std::string* json) {
  std::array<char, 24> text;
  char* to = text.data();
  if (quoted) *to++ = '"';
  to = std::to_chars(to, text.data() + text.size() - 1, value).ptr;
  if (quoted) *to++ = '"';
  json->append(text.data(), static_cast<size_t>(to - text.data()));
}

bool is_varint(JsonKind kind) { return kind != JsonKind::kString && kind != JsonKind::kBytes && kind != JsonKind::kMessage; }

// Prints the fields of one message; what stands around them is the caller's.
class FieldPrinter {
 public:
  FieldPrinter(const JsonType& type, JsonStyle style, int depth_left, std::string* json)
      : type_(type), style_(style), depth_left_(depth_left), json_(json) {}

  // Goes on after fields printed before: the list under way and whether there were any.
  const JsonField* open = nullptr;
  bool any = false;

  bool print(std::string_view message) {
    Reader reader(message, 1);
    uint32_t tag = 0;
    while (reader.next(&tag)) {
      const JsonField* field = type_.find(tag >> 3);
      const auto wire_type = static_cast<WireType>(tag & 7);
      if (field == nullptr) {
        reader.skip(tag);
      } else if (wire_type == WireType::kBytes && is_varint(field->kind) && field->repeated) {
        Reader packed(reader.take_bytes(), 0);
        while (reader.ok() && packed.more()) {
          const uint64_t value = packed.take_varint();
          if (!packed.ok()) return false;
          print_varint(*field, value);
        }
      } else if (wire_type == WireType::kVarint && is_varint(field->kind)) {
        const uint64_t value = reader.take_varint();
        if (reader.ok()) print_varint(*field, value);
      } else if (wire_type == WireType::kBytes && !is_varint(field->kind)) {
        const std::string_view bytes = reader.take_bytes();
        if (reader.ok() && !print_bytes(*field, bytes)) return false;
      } else {
        reader.skip(tag);
      }
    }
    return reader.ok();
  }

  void close_list() {
    if (open != nullptr) json_->push_back(']');
    open = nullptr;
  }

  void begin(const JsonField& field) {
    if (open == &field) {
      json_->push_back(',');
      return;
    }
    close_list();
    if (any) json_->push_back(',');
    any = true;
    json_->append(field.out_name);
    if (!field.repeated) return;
    json_->push_back('[');
    open = &field;
  }

 private:
  void print_varint(const JsonField& field, uint64_t value) {
    if (value == 0 && !field.repeated && !field.presence) return;
    begin(field);
    switch (field.kind) {
      case JsonKind::kBool:
        json_->append(value != 0 ? "true" : "false");
        break;
      case JsonKind::kInt32:
        append_number(static_cast<int32_t>(value), false, json_);
        break;
      case JsonKind::kInt64:
        append_number(static_cast<int64_t>(value), true, json_);
        break;
      case JsonKind::kUint32:
        append_number(static_cast<uint32_t>(value), false, json_);
        break;
      case JsonKind::kEnum: {
        const auto number = static_cast<int32_t>(value);
        const auto name = field.enumeration->names.find(number);
        if (name == field.enumeration->names.end()) {
          append_number(number, false, json_);
        } else {
          json_->append("\"").append(name->second).append("\"");
        }
        break;
      }
      default:
        append_number(value, true, json_);
    }
  }

  bool print_bytes(const JsonField& field, std::string_view bytes) {
    if (bytes.empty() && !field.repeated && !field.presence) return true;
    begin(field);
    if (field.kind == JsonKind::kBytes) {
      json_->push_back('"');
      base::append_base64(*json_, bytes);
      json_->push_back('"');
      return true;
    }
    if (field.kind == JsonKind::kString) return append_json_string(bytes, style_, json_);
    if (depth_left_ == 0) return false;
    return print_message(bytes, *field.message, style_, depth_left_ - 1, json_);
  }

  static bool in_order(std::string_view message, const JsonType& type) {
    Reader reader(message, 1);
    const JsonField* last = nullptr;
    uint32_t tag = 0;
    while (reader.next(&tag)) {
      const JsonField* field = type.find(tag >> 3);
      reader.skip(tag);
      if (field == nullptr) continue;
      if (last != nullptr && field < last) return false;
      if (last == field && !field->repeated) return false;
      last = field;
    }
    return true;
  }

  // The fields in the order of their declaration; of one that is there twice but is no list the last.
  static std::string sorted(std::string_view message, const JsonType& type) {
    struct Part {
      const JsonField* field;
      std::string_view bytes;  // with the tag
    };
    std::vector<Part> parts;
    Reader reader(message, 1);
    uint32_t tag = 0;
    for (size_t from = 0; reader.next(&tag);) {
      reader.skip(tag);
      if (!reader.ok()) return std::string(message);  // print() will find it.
      const size_t to = message.size() - reader.left();
      if (const JsonField* field = type.find(tag >> 3)) parts.push_back({field, message.substr(from, to - from)});
      from = to;
    }
    std::sort(parts.begin(), parts.end(), [](const Part& a, const Part& b) {
      return a.field != b.field ? a.field < b.field : a.bytes.data() < b.bytes.data();
    });
    std::string out;
    out.reserve(message.size());
    for (size_t i = 0; i < parts.size(); ++i) {
      const bool again = i + 1 < parts.size() && parts[i + 1].field == parts[i].field && !parts[i].field->repeated;
      if (!again) out += parts[i].bytes;
    }
    return out;
  }

 public:
  static bool print_message(std::string_view message, const JsonType& type, JsonStyle style, int depth_left,
                            std::string* json) {
    std::string ordered;
    if (!in_order(message, type)) {
      ordered = sorted(message, type);
      message = ordered;
    }
    json->push_back('{');
    FieldPrinter printer(type, style, depth_left, json);
    if (!printer.print(message)) return false;
    printer.close_list();
    json->push_back('}');
    return true;
  }

 private:
  const JsonType& type_;
  const JsonStyle style_;
  const int depth_left_;
  std::string* const json_;
};

}  // namespace

bool append_json_string(std::string_view text, JsonStyle style, std::string* json) {
  if (!base::valid_utf8(text)) return false;
  base::append_json_string(*json, text, style.escape_html ? base::kGoJson : base::JsonEscaping());
  return true;
}

Status message_to_json(std::string_view message, const JsonType& type, JsonStyle style, std::string* json) {
  json->reserve(json->size() + message.size() + message.size() / 2 + 64);
  return FieldPrinter::print_message(message, type, style, kJsonOutDepthMax, json) ? Status() : not_a_message();
}

size_t whole_fields(std::string_view begin) {
  Reader reader(begin, 1);
  size_t whole = 0;
  uint32_t tag = 0;
  while (reader.next(&tag)) {
    reader.skip(tag);
    if (reader.ok()) whole = begin.size() - reader.left();
  }
  return whole;
}

bool JsonStreamer::print_long_bytes(std::string_view* input, std::string* json) {
  const size_t size = input->size() >= bytes_left_ ? bytes_left_ : input->size() / 3 * 3;
  base::append_base64(*json, input->substr(0, size));
  input->remove_prefix(size);
  bytes_left_ -= size;
  if (bytes_left_ == 0) json->push_back('"');
  return bytes_left_ == 0;
}

// Prints the whole fields of the innermost message, or begins its next field if that is long.
base::Result<bool> JsonStreamer::print_fields(std::string_view* input, std::string* json) {
  constexpr uint64_t kLongFieldBytes = 1024;
  Level& level = levels_.back();
  if (level.bytes_left == 0) {
    json->append(level.open != nullptr ? "]}" : "}");
    levels_.pop_back();
    return true;
  }
  const std::string_view known = input->substr(0, level.bytes_left);
  const int depth_left = kJsonOutDepthMax - static_cast<int>(levels_.size());
  FieldPrinter printer(*level.type, style_, depth_left, json);
  printer.open = level.open;
  printer.any = level.any;
  size_t taken = whole_fields(known);
  const JsonField* begun = nullptr;
  uint64_t size = 0;
  if (taken > 0) {
    if (!printer.print(known.substr(0, taken))) return not_a_message();
  } else {
    if (known.size() == level.bytes_left) return not_a_message();
    Reader reader(known, 1);
    uint32_t tag = 0;
    if (!reader.next(&tag) || tag != bytes_tag(tag >> 3)) return false;
    size = reader.take_varint();
    begun = level.type->find(tag >> 3);
    const bool is_divisible = begun != nullptr && (begun->kind == JsonKind::kBytes || begun->kind == JsonKind::kMessage);
    if (!reader.ok() || !is_divisible || size < kLongFieldBytes) return false;
    taken = known.size() - reader.left();
    if (size > level.bytes_left - taken || depth_left == 0) return not_a_message();
    printer.begin(*begun);
  }
  input->remove_prefix(taken);
  level = {level.type, level.bytes_left - taken - size, printer.open, printer.any};
  if (begun == nullptr) return true;
  json->push_back(begun->kind == JsonKind::kBytes ? '"' : '{');
  if (begun->kind == JsonKind::kBytes) bytes_left_ = size;
  if (begun->kind == JsonKind::kMessage) levels_.push_back({begun->message, size});
  return true;
}

Status JsonStreamer::write(std::string_view piece, std::string* json) {
  if (!std::exchange(begun_, true)) json->push_back('{');
  if (!rest_.empty()) piece = rest_.append(piece);
  for (bool goes_on = true; goes_on;) {
    const base::Result<bool> printed = bytes_left_ > 0 ? print_long_bytes(&piece, json) : print_fields(&piece, json);
    if (!printed.ok()) return printed.status();
    goes_on = *printed;
  }
  if (piece.size() != rest_.size() || piece.data() != rest_.data()) std::string(piece).swap(rest_);
  return Status();
}

Status JsonStreamer::finish(std::string* json) {
  if (!rest_.empty() || bytes_left_ > 0 || levels_.size() > 1) return not_a_message();
  if (!std::exchange(begun_, true)) json->push_back('{');
  json->append(levels_.back().open != nullptr ? "]}" : "}");
  return Status();
}

}  // namespace wire
