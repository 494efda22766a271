// JSON as messages. A document is parsed once more after the scanner let it through: syntax is right here, and what can still
// be wrong is text, types and repetition. Nothing recurses.
#include <absl/strings/ascii.h>

#include <bitset>
#include <charconv>
#include <optional>

#include "base/bytes.h"
#include "base/text/take.h"
#include "base/text/unicode_space.h"
#include "base/text/utf8.h"
#include "base/varint.h"
#include "base/verify.h"
#include "wire/json.h"
#include "wire/json_tokens.h"
#include "wire/reader.h"

namespace wire {

using base::append_varint;
using base::Code;
using base::Status;
using base::varint_size;

namespace {

constexpr size_t kFieldsMax = 64;  // of a message; more are refused when the tables are used first

template <class Integer>
bool read_decimal(std::string_view text, Integer* value) {
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), *value);
  return error == std::errc() && end == text.data() + text.size();
}

// etcd ignores what follows a number in a string ("8 kg"), unless it is attached to the number or ends in white space.
bool is_ignored_tail(std::string_view tail) {
  if (absl::ascii_isalnum(static_cast<unsigned char>(tail.front())) || tail.find_first_of("_+-.") == 0) return false;
  base::Rune last{};
  for (; !tail.empty(); tail.remove_prefix(last.bytes)) last = base::decode_rune(tail);
  return !base::is_unicode_space(last.value);
}

// Rewrites a JSON number without point and exponent: "-2.50e1" becomes "-25". Empty unless it is an integer. This works on the
// text, because a double would lose digits.
std::string as_plain_integer(std::string_view text) {
  constexpr int kExponentMax = 20;  // as in etcd, even if the value would fit
  const bool is_negative = base::take_prefix(text, "-");
  std::string digits(base::take_while(text, base::kDecimalDigits));
  const int64_t point = std::ssize(digits);
  if (point == 0 || (point > 1 && digits.front() == '0')) return {};
  if (base::take_prefix(text, ".")) {
    digits += base::take_while(text, base::kDecimalDigits);
    if (std::ssize(digits) == point) return {};
  }
  std::string exponent;
  if (base::take_prefix(text, "e") || base::take_prefix(text, "E")) {
    if (!base::take_prefix(text, "+") && base::take_prefix(text, "-")) exponent = "-";
    if (text.empty()) return {};
    exponent += base::take_while(text, base::kDecimalDigits);
  }
  if (!text.empty() && !is_ignored_tail(text)) return {};

  const size_t last_significant = digits.find_last_not_of('0');
  if (last_significant == digits.npos) return "0";
  int shift = 0;
  if (!exponent.empty() && !read_decimal(exponent, &shift)) return {};
  if (shift > kExponentMax || point + shift <= static_cast<int64_t>(last_significant)) return {};
  digits.resize(static_cast<size_t>(point + shift), '0');
  return is_negative ? "-" + digits : digits;
}

template <class Integer>
bool read_json_integer(std::string_view text, Integer* value) {
  const bool has_leading_zero = text.starts_with('0') || text.starts_with("-0");
  return (!has_leading_zero && read_decimal(text, value)) || read_decimal(as_plain_integer(text), value);
}

// Accepts what protojson does: either alphabet but no mixture, line ends anywhere, and padding if and only if the length,
// line ends included, is a multiple of 4.
std::optional<std::string> decode_bytes(std::string_view text) {
  const auto has = [&text](char c) { return text.find(c) != std::string_view::npos; };
  if ((has('-') || has('_')) && (has('+') || has('/'))) return std::nullopt;
  const bool is_padded = text.size() % 4 == 0;
  std::string one_line;
  if (has('\n') || has('\r')) {
    one_line = text;
    std::erase_if(one_line, [](char c) { return c == '\n' || c == '\r'; });
    text = one_line;
  }
  if (is_padded ? text.size() % 4 != 0 : text.ends_with('=')) return std::nullopt;
  return base::base64_decode(text);
}

using Token = JsonToken;

class JsonParser : JsonTokens {
 public:
  using JsonTokens::JsonTokens;

  Status parse(const JsonType& type, std::string* message) {
    Token token;
    if (!read(&token)) return error();
    if (token.kind != Token::Kind::kObject) return unexpected(token), error();
    frames_.push_back({&type});
    while (!frames_.empty()) {
      const bool ok = frames_.back().list != nullptr ? list_element() : field();
      if (!ok) return error();
    }
    assemble(message);
    return Status();
  }

 private:
  struct Frame {
    const JsonType* type;
    std::bitset<kFieldsMax> seen;
    uint32_t seen_oneofs = 0;
    const JsonField* list = nullptr;  // of messages, being read
    size_t slot = 0;                  // 0: the outermost message, which has no length
  };
  // A message inside: its length is known when it ends, and goes in front of it when all is put together.
  struct Slot {
    size_t from, size, lengths;  // in flat_; `lengths`: bytes of the lengths inside it
  };

  bool unexpected(const Token& token) { return syntax_error(token.at, "unexpected token " + std::string(token.raw)); }

  // --- messages

  void open_message(const JsonField& field) {
    append_varint(flat_, bytes_tag(field.number));
    slots_.push_back({flat_.size(), 0, 0});
    frames_.push_back({field.message});
    frames_.back().slot = slots_.size();
  }

  void close_message() {
    const size_t slot = frames_.back().slot;
    frames_.pop_back();
    if (slot == 0) return;
    Slot& closed = slots_[slot - 1];
    closed.size = flat_.size() - closed.from + closed.lengths;
    if (frames_.back().slot == 0) return;
    slots_[frames_.back().slot - 1].lengths += closed.lengths + varint_size(closed.size);
  }

  void assemble(std::string* message) {
    if (slots_.empty() && message->empty()) {
      message->swap(flat_);
      return;
    }
    size_t from = 0;
    for (const Slot& slot : slots_) {
      message->append(flat_, from, slot.from - from);
      append_varint(*message, slot.size);
      from = slot.from;
    }
    message->append(flat_, from);
  }

  bool list_element() {
    Token token;
    if (!read(&token)) return false;
    const JsonField& list = *frames_.back().list;
    if (token.kind == Token::Kind::kArrayEnd) {
      frames_.back().list = nullptr;
    } else if (token.kind == Token::Kind::kObject) {
      open_message(list);
    } else {
      return unexpected(token);
    }
    return true;
  }

  // The next field of the innermost message, or its end.
  bool field() {
    Token name;
    if (!read(&name)) return false;
    if (name.kind == Token::Kind::kObjectEnd) {
      close_message();
      return true;
    }
    Frame& frame = frames_.back();
    const JsonField* const field = frame.type->find(name.text);
    Token skipped;
    if (field == nullptr) return read_value(&skipped);
    const auto index = static_cast<size_t>(field - frame.type->fields.data());
    VERIFY(index < kFieldsMax);
    if (frame.seen[index]) return error_at(name.at, "duplicate field " + std::string(name.raw));
    frame.seen[index] = true;
    if (peek() == 'n') return read(&skipped);
    if (field->repeated) return list(*field);
    if (field->oneof >= 0) {
      const uint32_t bit = uint32_t{1} << field->oneof;
      if (frame.seen_oneofs & bit) {
        return error_at(name.at, "error parsing " + std::string(name.raw) + ", oneof " + field->oneof_name + " is already set");
      }
      frame.seen_oneofs |= bit;
    }
    if (field->kind != JsonKind::kMessage) return scalar(*field);
    Token token;
    if (!read(&token)) return false;
    if (token.kind != Token::Kind::kObject) return unexpected(token);
    open_message(*field);
    return true;
  }

  bool list(const JsonField& field) {
    Token token;
    if (!read(&token)) return false;
    if (token.kind != Token::Kind::kArray) return unexpected(token);
    if (field.kind == JsonKind::kMessage) {
      frames_.back().list = &field;
      return true;
    }
    while (peek() != ']') {
      if (!scalar(field)) return false;
    }
    return read(&token);
  }

  // --- values

  bool scalar(const JsonField& field) {
    Token token;
    if (!read(&token)) return false;
    if (put_scalar(field, token)) return true;
    constexpr std::string_view kNames[] = {"bool", "int32", "int64", "uint32", "uint64", "string", "bytes", "enum", "message"};
    return error_at(token.at, "invalid value for " + std::string(kNames[static_cast<size_t>(field.kind)]) + " field " +
                                  field.json_name + ": " + std::string(token.raw));
  }

  bool put_scalar(const JsonField& field, const Token& token) {
    switch (field.kind) {
      case JsonKind::kBool:
        if (token.kind != Token::Kind::kBool) return false;
        put_varint(field, token.raw == "true");
        return true;
      case JsonKind::kInt32:
        return put_integer<int32_t>(field, token);
      case JsonKind::kInt64:
        return put_integer<int64_t>(field, token);
      case JsonKind::kUint32:
        return put_integer<uint32_t>(field, token);
      case JsonKind::kUint64:
        return put_integer<uint64_t>(field, token);
      case JsonKind::kString:
        if (token.kind != Token::Kind::kString) return false;
        put_bytes(field, token.text);
        return true;
      case JsonKind::kBytes: {
        const std::optional<std::string> bytes = token.kind == Token::Kind::kString ? decode_bytes(token.text) : std::nullopt;
        if (bytes) put_bytes(field, *bytes);
        return bytes.has_value();
      }
      case JsonKind::kEnum:
        return put_enum(field, token);
      case JsonKind::kMessage:
        break;
    }
    return false;
  }

  template <class Integer>
  bool put_integer(const JsonField& field, const Token& token) {
    Integer value = 0;
    if (!read_json_integer(token.kind == Token::Kind::kString ? token.text : token.raw, &value)) return false;
    using Wide = std::conditional_t<std::is_signed_v<Integer>, int64_t, uint64_t>;
    put_varint(field, static_cast<uint64_t>(static_cast<Wide>(value)));
    return true;
  }

  bool put_enum(const JsonField& field, const Token& token) {
    int32_t value = 0;
    if (token.kind == Token::Kind::kString) {
      const auto named = field.enumeration->numbers.find(token.text);
      if (named == field.enumeration->numbers.end()) return true;  // Ignored, like an unknown field.
      value = named->second;
    } else if (!read_json_integer(token.raw, &value)) {
      return false;
    }
    put_varint(field, static_cast<uint64_t>(int64_t{value}));
    return true;
  }

  void put_varint(const JsonField& field, uint64_t value) {
    if (value == 0 && !field.repeated && !field.presence) return;
    append_varint(flat_, varint_tag(field.number));
    append_varint(flat_, value);
  }

  void put_bytes(const JsonField& field, std::string_view bytes) {
    if (bytes.empty() && !field.repeated && !field.presence) return;
    append_varint(flat_, bytes_tag(field.number));
    append_varint(flat_, bytes.size());
    flat_.append(bytes);
  }

  std::vector<Frame> frames_;
  std::vector<Slot> slots_;  // in order of `from`
  std::string flat_;         // the message without the lengths of those inside
};

}  // namespace

Status json_to_message(std::string_view document, const JsonType& type, std::string* message) {
  return JsonParser(document).parse(type, message);
}

// --- JsonDocuments ---

void JsonDocuments::release_consumed() {
  if (begin_ == 0) return;
  buffer_.substr(begin_).swap(buffer_);
  scanned_ -= std::exchange(begin_, 0);
}

void JsonDocuments::append(std::string_view bytes) {
  release_consumed();
  buffer_ += bytes;
}

JsonDocuments::Got JsonDocuments::next(std::string_view* document) {
  if (!error_.empty()) return Got::kError;
  std::string_view input = std::string_view(buffer_).substr(scanned_);
  JsonScanner::Got got = scanner_.scan(&input);
  scanned_ = buffer_.size() - input.size();
  if (got == JsonScanner::Got::kMore && ended_) got = scanner_.finish();
  switch (got) {
    case JsonScanner::Got::kDocument: {
      std::string_view whole = std::string_view(buffer_).substr(begin_, scanned_ - begin_);
      whole.remove_prefix(whole.find_first_not_of(" \t\r\n"));
      begin_ = scanned_;
      *document = whole;
      return Got::kDocument;
    }
    case JsonScanner::Got::kError:
      return Got::kError;
    default:
      if (!scanner_.inside()) begin_ = scanned_;
      release_consumed();
      if (scanned_ - begin_ <= bytes_max_) return ended_ ? Got::kEnd : Got::kMore;
      error_ = "the JSON document is larger than " + std::to_string(bytes_max_) + " bytes";
      return Got::kError;
  }
}

}  // namespace wire
