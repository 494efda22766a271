#include "base/json/writer.h"

#include <algorithm>
#include <array>

#include "base/bytes.h"
#include "base/text/utf8.h"

namespace base {
namespace {

// The bytes that no JsonEscaping changes.
constexpr std::array<bool, 256> kIsAlwaysPlain = [] {
  std::array<bool, 256> table{};
  for (size_t c = 0x20; c < 0x7f; ++c) table[c] = c != '"' && c != '\\' && c != '<' && c != '>' && c != '&';
  return table;
}();

bool needs_escape(uint32_t rune, JsonEscaping::Extra extra) {
  if (rune < 0x20 || rune == '"' || rune == '\\') return true;
  if (extra == JsonEscaping::Extra::kHtml) return rune == '<' || rune == '>' || rune == '&' || rune == 0x2028 || rune == 0x2029;
  return extra == JsonEscaping::Extra::kControls && is_control(rune);
}

// REQUIRES: `rune` is below U+10000.
void append_json_escape(std::string& out, uint32_t rune, std::string_view by_letter) {
  constexpr std::string_view kCodes = "\b\f\n\r\t", kLetters = "bfnrt";
  const auto c = static_cast<char>(rune);
  out += '\\';
  if (rune == '"' || rune == '\\') {
    out += c;
  } else if (rune < 0x20 && by_letter.find(c) != std::string_view::npos) {
    out += kLetters[kCodes.find(c)];
  } else {
    out += 'u';
    for (int shift = 12; shift >= 0; shift -= 4) out += "0123456789abcdef"[rune >> shift & 15];
  }
}

// The length of the invalid sequence at the start of `text`: all bytes that could still begin a character, or else one.
size_t invalid_sequence_bytes(std::string_view text) {
  for (size_t size = std::min<size_t>(text.size(), 3); size > 1; --size) {
    if (decode_rune(std::string(text.substr(0, size)) + "\x80\x80").bytes > size) return size;
  }
  return 1;
}

}  // namespace

void append_json_string(std::string& out, std::string_view text, const JsonEscaping& escaping) {
  using InvalidUtf8 = JsonEscaping::InvalidUtf8;
  out += '"';
  size_t copied = 0;  // text before this offset is in `out`
  for (size_t at = 0; at < text.size();) {
    if (kIsAlwaysPlain[static_cast<uint8_t>(text[at])]) {
      ++at;
      continue;
    }
    const Rune rune = decode_rune(text.substr(at));
    if (rune.valid && !needs_escape(rune.value, escaping.extra)) {
      at += rune.bytes;
      continue;
    }
    out += text.substr(copied, at - copied);
    if (rune.valid || escaping.invalid == InvalidUtf8::kEscapeBytes) {
      append_json_escape(out, rune.value, escaping.by_letter);
      at += rune.bytes;
    } else {
      append_utf8(out, kRuneError);
      at += escaping.invalid == InvalidUtf8::kReplaceSequences ? invalid_sequence_bytes(text.substr(at)) : 1;
    }
    copied = at;
  }
  out += text.substr(copied);
  out += '"';
}

JsonWriter& JsonWriter::indent(size_t spaces) {
  indent_ = spaces;
  return *this;
}

JsonWriter& JsonWriter::begin_object() { return open('{'); }
JsonWriter& JsonWriter::end_object() { return close('}'); }
JsonWriter& JsonWriter::begin_array() { return open('['); }
JsonWriter& JsonWriter::end_array() { return close(']'); }

JsonWriter& JsonWriter::key(std::string_view name) {
  value(name);
  out_ += ':';
  if (indent_) out_ += ' ';
  follows_key_ = true;
  needs_comma_ = false;
  return *this;
}

JsonWriter& JsonWriter::value(std::string_view text) {
  begin_value();
  append_json_string(out_, text, escaping_);
  return *this;
}

JsonWriter& JsonWriter::base64(std::string_view bytes) {
  raw("\"");
  append_base64(out_, bytes);
  out_ += '"';
  return *this;
}

JsonWriter& JsonWriter::raw(std::string_view json) {
  begin_value();
  out_ += json;
  return *this;
}

JsonWriter& JsonWriter::bytes_field(std::string_view name, std::string_view bytes) {
  return valid_utf8(bytes) ? field(name, bytes) : key(std::string(name) + "_base64").base64(bytes);
}

JsonWriter& JsonWriter::new_line() {
  needs_new_line_ = true;
  return *this;
}

void JsonWriter::begin_value() {
  if (std::exchange(needs_comma_, true)) out_ += ',';
  const bool is_item = !std::exchange(follows_key_, false) && depth_ > 0;
  if (needs_new_line_ || (indent_ && is_item)) break_line();
}

void JsonWriter::break_line() {
  needs_new_line_ = false;
  out_ += '\n';
  out_.append(depth_ * indent_.value_or(0), ' ');
}

JsonWriter& JsonWriter::open(char bracket) {
  begin_value();
  out_ += bracket;
  ++depth_;
  needs_comma_ = false;
  return *this;
}

JsonWriter& JsonWriter::close(char bracket) {
  --depth_;
  if (needs_new_line_ || (indent_ && needs_comma_)) break_line();
  out_ += bracket;
  needs_comma_ = true;
  return *this;
}

std::string flat_json(std::initializer_list<JsonMember> members) {
  JsonWriter json;
  json.begin_object();
  for (const JsonMember& member : members) json.raw(member.json());
  return json.end_object().take();
}

}  // namespace base
