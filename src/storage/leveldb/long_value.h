// The row of a long value holds a reference: the location of the long part, and the rest of the value. For a wire::KeyValue the
// long part is the field `value`, so the rest is a KeyValue without it. For any other value it is the whole value. Pure.
//
//   "\xffval" | u32 file | u32 offset | u32 bytes | u32 crc32c | u32 part offset | the rest     numbers little-endian
//
// A value that begins with the same four bytes is escaped as a reference with an empty part.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace storage {

// The location of a part (value_files.h).
struct ValueLocation {
  uint32_t file = 0;
  uint32_t offset = 0;
  uint32_t bytes = 0;  // 0: no part
  uint32_t crc = 0;    // crc32c of the part
};

// A parsed reference. `rest` points into the row.
struct Reference {
  ValueLocation location;
  size_t part_offset = 0;  // where in the rest the part belongs
  std::string_view rest;

  size_t value_bytes() const { return rest.size() + location.bytes; }
  // Extends the checksum `crc` by the whole value, without reading it.
  uint32_t extend_crc(uint32_t crc) const;
  // Writes the value except for its long part, and returns where that part belongs.
  char* copy_inline_bytes(char* value) const;
};

// Whether a value must be escaped.
bool looks_like_reference(std::string_view value);
// nullopt: the row is the value itself.
std::optional<Reference> parse_reference(std::string_view row);
std::string encode_reference(const Reference& reference);

// The part of a value that may go to a value file.
struct LongPart {
  size_t begin = 0;
  size_t bytes = 0;
};
LongPart find_long_part(std::string_view value);

}  // namespace storage
