// Splits a stream into JSON documents (RFC 8259) and checks their syntax, with the error texts of etcd's gateway. The input may
// arrive in any pieces, and an error is reported at the first wrong byte. UTF-8 and surrogate pairs are not checked. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace wire {

inline constexpr size_t kJsonDepthMax = 10000;  // as in etcd

class JsonScanner {
 public:
  enum class Got { kMore, kDocument, kError };

  // Takes bytes off the front of `input` until a document is complete (white space after it is left) or all are taken.
  // After kDocument the next call begins a new one; after kError always kError.
  Got scan(std::string_view* input);
  // The input has ended. kMore: between documents; kDocument: only the end could complete it (a number).
  Got finish();
  // The document has begun: something but white space came.
  bool inside() const;
  // At kError: `invalid character 'x' looking for beginning of value`, `unexpected EOF`.
  const std::string& error() const;

 private:
  Got refuse(std::string_view rest);

  uint8_t state_ = 0;       // of the automaton in json_scanner.cc
  bool in_key_ = false;     // the current string is an object's key
  std::string containers_;  // the brackets that are open
  std::string escape_;      // the last one in a string, as far as it was read
  std::string error_;
};

}  // namespace wire
