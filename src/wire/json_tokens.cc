#include "wire/json_tokens.h"

#include <algorithm>
#include <charconv>

#include "base/text/quote.h"
#include "base/text/utf8.h"

namespace wire {

using base::Code;
using base::Status;

char JsonTokens::peek() {
  const auto is_separator = [](char c) { return c <= ' ' || c == ',' || c == ':'; };
  while (at_ < document_.size() && is_separator(document_[at_])) ++at_;
  return at_ < document_.size() ? document_[at_] : '\0';
}

bool JsonTokens::read(JsonToken* token) {
  const char c = peek();
  token->at = at_;
  size_t size = 1;
  switch (c) {
    case '{':
      token->kind = JsonToken::Kind::kObject;
      break;
    case '}':
      token->kind = JsonToken::Kind::kObjectEnd;
      break;
    case '[':
      token->kind = JsonToken::Kind::kArray;
      break;
    case ']':
      token->kind = JsonToken::Kind::kArrayEnd;
      break;
    case '"':
      return read_string(token);
    case 'n':
      token->kind = JsonToken::Kind::kNull;
      size = 4;
      break;
    case 't':
    case 'f':
      token->kind = JsonToken::Kind::kBool;
      size = c == 't' ? 4 : 5;
      break;
    default:
      token->kind = JsonToken::Kind::kNumber;
      size = std::min(document_.find_first_not_of("0123456789+-.eE", at_), document_.size()) - at_;
  }
  token->raw = document_.substr(at_, size);
  at_ += size;
  return true;
}

bool JsonTokens::read_value(JsonToken* first) {
  using enum JsonToken::Kind;
  if (!read(first)) return false;
  for (size_t open = first->kind == kObject || first->kind == kArray ? 1 : 0; open > 0;) {
    JsonToken token;
    if (!read(&token)) return false;
    if (token.kind == kObject || token.kind == kArray) ++open;
    if (token.kind == kObjectEnd || token.kind == kArrayEnd) --open;
  }
  return true;
}

// A string without escapes is not copied.
bool JsonTokens::read_string(JsonToken* token) {
  token->kind = JsonToken::Kind::kString;
  unescaped_.clear();
  size_t copied = at_ + 1, end = copied;  // The text before `copied` is in unescaped_.
  const auto is_special = [](char c) { return c == '"' || c == '\\' || static_cast<uint8_t>(c) >= 0x80; };
  for (;;) {
    while (!is_special(document_[end])) ++end;
    if (document_[end] == '"') break;
    if (document_[end] == '\\') {
      unescaped_ += document_.substr(copied, end - copied);
      if (!unescape_one(&end)) return false;
      copied = end;
    } else {
      const base::Rune rune = base::decode_rune(document_.substr(end));
      if (!rune.valid) return syntax_error(at_, "invalid UTF-8 in string");
      end += rune.bytes;
    }
  }
  token->text = document_.substr(copied, end - copied);
  if (!unescaped_.empty()) token->text = unescaped_.append(token->text);
  token->raw = document_.substr(at_, end + 1 - at_);
  at_ = end + 1;
  return true;
}

bool JsonTokens::unescape_one(size_t* i) {
  constexpr std::string_view kNames = "bfnrt\"\\/";
  constexpr std::string_view kNamed = "\b\f\n\r\t\"\\/";
  const size_t named = kNames.find(document_[*i + 1]);
  if (named != std::string_view::npos) {
    unescaped_.push_back(kNamed[named]);
    *i += 2;
    return true;
  }
  uint32_t code = 0;
  (void)hex_code(*i, &code);  // The scanner has seen its digits.
  *i += 6;
  if (code >= 0xd800 && code <= 0xdfff) {
    if (document_.size() - *i < 6) return fail("unexpected EOF");
    uint32_t low = 0;
    const bool pair = document_[*i] == '\\' && document_[*i + 1] == 'u' && hex_code(*i, &low) && code < 0xdc00 &&
                      low >= 0xdc00 && low <= 0xdfff;
    if (!pair) {
      return syntax_error(at_, "invalid escape code " + base::flags::quote(document_.substr(*i, 6)) + " in string");
    }
    code = 0x10000 + ((code - 0xd800) << 10) + (low - 0xdc00);
    *i += 6;
  }
  base::append_utf8(unescaped_, code);
  return true;
}

bool JsonTokens::hex_code(size_t i, uint32_t* code) const {
  const char* const from = document_.data() + i + 2;
  const auto read = std::from_chars(from, from + 4, *code, 16);
  return read.ec == std::errc() && read.ptr == from + 4;
}

// --- errors ---

bool JsonTokens::fail(const std::string& text) {
  error_ = Status(Code::kInvalidArgument, "proto: " + text);
  return false;
}

std::string JsonTokens::position(size_t at) const {
  const std::string_view before = document_.substr(0, at);
  size_t line = 1, column = 1;
  for (size_t i = 0; i < before.size();) {
    if (before[i] == '\n') {
      ++line;
      column = 1;
      ++i;
    } else {
      i += base::decode_rune(before.substr(i)).bytes;
      ++column;
    }
  }
  return "(line " + std::to_string(line) + ":" + std::to_string(column) + "): ";
}

bool JsonTokens::error_at(size_t at, const std::string& text) { return fail(position(at) + text); }

bool JsonTokens::syntax_error(size_t at, const std::string& text) { return fail("syntax error " + position(at) + text); }

}  // namespace wire
