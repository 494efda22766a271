// The tokens of one JSON document that JsonScanner has accepted. Its syntax is right, so commas and colons are skipped like
// white space. What can still be wrong is the text of a string: invalid UTF-8, or half of a surrogate pair. The error texts are
// those of etcd's gateway. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "base/status.h"

namespace wire {

struct JsonToken {
  enum class Kind : uint8_t { kNull, kBool, kNumber, kString, kObject, kObjectEnd, kArray, kArrayEnd };
  Kind kind = Kind::kNull;
  size_t at = 0;
  std::string_view raw;
  std::string_view text;  // of a string, unescaped; valid until the next token
};

// A call that returns false has set error().
class JsonTokens {
 public:
  explicit JsonTokens(std::string_view document) : document_(document) {}

  // The first byte of the next token, or 0 at the end.
  char peek();
  // REQUIRES: a token is left.
  bool read(JsonToken* token);
  // Reads a whole value. If it is an object or an array, `first` is only its opening bracket.
  bool read_value(JsonToken* first);

  // These set the error, with the line and column of the offset `at`, and return false.
  bool error_at(size_t at, const std::string& text);
  bool syntax_error(size_t at, const std::string& text);
  const base::Status& error() const { return error_; }

 private:
  bool read_string(JsonToken* token);
  bool unescape_one(size_t* i);
  bool hex_code(size_t i, uint32_t* code) const;
  bool fail(const std::string& text);
  std::string position(size_t at) const;

  const std::string_view document_;
  size_t at_ = 0;
  std::string unescaped_;
  base::Status error_;
};

}  // namespace wire
