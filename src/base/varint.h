// Protobuf varints: seven bits per byte, least significant first; the high bit means that more bytes follow.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace base {

inline constexpr size_t kVarintBytesMax = 10;

inline size_t varint_size(uint64_t value) { return static_cast<size_t>((63 - __builtin_clzll(value | 1)) / 7) + 1; }

// Returns the position after the varint. REQUIRES: room for varint_size(value) bytes.
inline char* put_varint(char* at, uint64_t value) {
  for (; value >= 0x80; value >>= 7) *at++ = static_cast<char>(value | 0x80);
  *at++ = static_cast<char>(value);
  return at;
}

inline void append_varint(std::string& out, uint64_t value) {
  char bytes[kVarintBytesMax];
  out.append(bytes, static_cast<size_t>(put_varint(bytes, value) - bytes));
}

// The slow path of take_varint, for more than one byte.
[[gnu::noinline]] inline bool take_long_varint(const char** at, const char* end, uint64_t* value, size_t bytes_max) {
  uint64_t sum = 0;
  const char* from = *at;
  for (size_t i = 0; i < bytes_max && from != end; ++i) {
    const auto byte = static_cast<unsigned char>(*from++);
    sum |= static_cast<uint64_t>(byte & 0x7f) << (7 * i);
    if (byte < 0x80) {
      *value = sum;
      *at = from;
      return true;
    }
  }
  return false;
}

// Reads the varint at `*at` and advances. Returns false, changing nothing, if it is truncated or longer than `bytes_max`.
// Non-minimal encodings are accepted, and bits beyond the 64th are dropped.
inline bool take_varint(const char** at, const char* end, uint64_t* value, size_t bytes_max = kVarintBytesMax) {
  if (*at == end || static_cast<unsigned char>(**at) >= 0x80) return take_long_varint(at, end, value, bytes_max);
  *value = static_cast<unsigned char>(*(*at)++);
  return true;
}

// The same as Go reads it: bits beyond the 64th are an error.
inline bool take_strict_varint(std::string_view* in, uint64_t* value) {
  const char* at = in->data();
  if (!take_varint(&at, at + in->size(), value)) return false;
  const auto bytes = static_cast<size_t>(at - in->data());
  if (bytes == kVarintBytesMax && at[-1] > 1) return false;
  in->remove_prefix(bytes);
  return true;
}

}  // namespace base
