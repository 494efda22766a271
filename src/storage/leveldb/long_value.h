// A row whose value is long keeps most of it elsewhere: the row itself has a reference, which says where the long part is, and
// the rest around it. Of a wire::KeyValue the long part is its field `value`, so that the rest is a KeyValue without it; of any
// other value it is everything. Pure.
//
//   "\xffval" | u32 file | u32 offset | u32 bytes | u32 crc32c | u32 cut at | the rest          numbers little-endian
//
// A value that begins with the same four bytes is put behind a reference to nothing: so references are never mistaken.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace storage {

// Where a part is (value_files.h).
struct ValuePlace {
  uint32_t file = 0;
  uint32_t offset = 0;
  uint32_t bytes = 0;  // 0: there is none
  uint32_t crc = 0;    // crc32c of them
};

// What a row has in place of its value. Views into the row.
struct Reference {
  ValuePlace place;
  size_t cut_at = 0;  // where in the rest the part belongs
  std::string_view rest;

  size_t value_bytes() const { return rest.size() + place.bytes; }
  // Extends the checksum `crc` by the whole value, without reading it.
  uint32_t extend_crc(uint32_t crc) const;
  // Writes value_bytes() bytes but for `place.bytes` of them, and returns where those belong.
  char* lay_out(char* value) const;
};

// Whether a value must not be stored as it is.
bool looks_like_reference(std::string_view value);
// nullopt: the row is the value itself.
std::optional<Reference> parse_reference(std::string_view row);
std::string encode_reference(const Reference& reference);

// The part of a value that may be kept elsewhere.
struct LongPart {
  size_t begin = 0;
  size_t bytes = 0;
};
LongPart find_long_part(std::string_view value);

}  // namespace storage
