#include "storage/leveldb/long_value.h"

#include <doctest/doctest.h>

#include "base/crc32c.h"

namespace storage {

TEST_CASE("long value: a reference has the documented layout") {
  const std::string row(
      "\xffval"
      "\1\0\0\0"
      "\0\2\0\0"
      "\3\0\0\0"
      "\4\3\2\1"
      "\2\0\0\0"
      "abc",
      27);
  const Reference reference = parse_reference(row).value();
  CHECK(reference.location.file == 1);
  CHECK(reference.location.offset == 512);
  CHECK(reference.location.crc == 0x01020304);
  CHECK(reference.part_offset == 2);
  CHECK(reference.value_bytes() == 6);
  CHECK(encode_reference(reference) == row);
  for (const std::string& other : {row.substr(0, 23), row.substr(0, 25), row.substr(1)})
    CHECK_FALSE(parse_reference(other).has_value());
}

TEST_CASE("long value: the checksum and the value are put together around the part") {
  const Reference reference{{1, 0, 4, base::crc32c("3456")}, 2, "12789"};
  CHECK(reference.extend_crc(0) == 0xe3069283);  // the check value of CRC-32C, for "123456789"
  std::string value(9, '.');
  CHECK(reference.copy_inline_bytes(value.data()) == value.data() + 2);
  CHECK(value == "12....789");
}

TEST_CASE("long value: the long part is the value field of a pair, and all of anything else") {
  const auto part = [](const std::string& value) {
    return value.substr(find_long_part(value).begin, find_long_part(value).bytes);
  };
  const std::string key = "\x0a\x01k", field = "\x2a\x80\x01" + std::string(128, 'v'), lease = "\x30\x07";
  CHECK(part(key + field + lease) == field);
  const std::string padded_length = key + std::string("\x2a\x81\x00v", 4);
  for (const std::string& whole : {key + lease, padded_length, std::string("{\"json\":1}")}) CHECK(part(whole) == whole);
}

}  // namespace storage
