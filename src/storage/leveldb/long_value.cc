#include "storage/leveldb/long_value.h"

#include "base/bytes.h"
#include "base/crc32c.h"
#include "base/varint.h"
#include "wire/codec.h"
#include "wire/reader.h"

namespace storage {
namespace {

constexpr std::string_view kMark = "\xffval";  // etcd's rows (messages, JSON, numbers, names) never begin with this
constexpr size_t kReferenceBytes = kMark.size() + 5 * sizeof(uint32_t);
constexpr uint32_t kValueField = 5;  // of mvccpb.KeyValue

}  // namespace

uint32_t Reference::extend_crc(uint32_t crc) const {
  crc = base::crc32c_extend(crc, rest.substr(0, part_offset));
  if (location.bytes > 0) crc = base::crc32c_join(crc, location.crc, location.bytes);
  return base::crc32c_extend(crc, rest.substr(part_offset));
}

char* Reference::copy_inline_bytes(char* value) const {
  rest.copy(value, part_offset);
  rest.copy(value + part_offset + location.bytes, std::string_view::npos, part_offset);
  return value + part_offset;
}

bool looks_like_reference(std::string_view value) { return value.starts_with(kMark); }

std::optional<Reference> parse_reference(std::string_view row) {
  if (!looks_like_reference(row) || row.size() < kReferenceBytes) return std::nullopt;
  const auto number = [&row](size_t i) { return base::load_le32(row.data() + kMark.size() + i * sizeof(uint32_t)); };
  Reference reference{{number(0), number(1), number(2), number(3)}, number(4), row.substr(kReferenceBytes)};
  if (reference.part_offset > reference.rest.size()) return std::nullopt;
  return reference;
}

std::string encode_reference(const Reference& reference) {
  std::string row;
  row.reserve(kReferenceBytes + reference.rest.size());
  row = kMark;
  const ValueLocation& location = reference.location;
  for (const uint32_t number :
       {location.file, location.offset, location.bytes, location.crc, static_cast<uint32_t>(reference.part_offset)}) {
    char bytes[sizeof number];
    base::store_le32(bytes, number);
    row.append(bytes, sizeof bytes);
  }
  return row.append(reference.rest);
}

LongPart find_long_part(std::string_view value) {
  wire::KeyValue pair;
  if (!wire::parse(value, pair) || pair.value.empty()) return {0, value.size()};
  const size_t begin = static_cast<size_t>(pair.value.data() - value.data()), head = 1 + base::varint_size(pair.value.size());
  // Accept only the canonical encoding that we write.
  if (begin < head || value[begin - head] != static_cast<char>(wire::bytes_tag(kValueField))) return {0, value.size()};
  return {begin - head, head + pair.value.size()};
}

}  // namespace storage
