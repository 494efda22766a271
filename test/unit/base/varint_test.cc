#include "base/varint.h"

#include <doctest/doctest.h>

#include <optional>
#include <string>

TEST_CASE("varint: decoding returns the encoded value and consumes nothing after it") {
  for (int bits = 0; bits <= 64; ++bits) {
    const uint64_t value = bits == 64 ? UINT64_MAX : (uint64_t{1} << bits) - 1;
    CAPTURE(value);
    std::string bytes;
    base::append_varint(bytes, value);
    const size_t size = bytes.size();
    bytes += "\x81\x01";
    const char* at = bytes.data();
    uint64_t taken = 0;
    REQUIRE(base::take_varint(&at, at + bytes.size(), &taken));
    CHECK(taken == value);
    CHECK(at == bytes.data() + size);
  }
}

TEST_CASE("varint: truncated or overlong numbers are rejected, padded ones are accepted") {
  struct Row {
    const char* rule;
    std::string bytes;
    size_t bytes_max;
    std::optional<uint64_t> value;
  };
  const std::string nine(9, '\xff');
  for (const Row& row :
       {Row{"nothing", "", 10, {}}, Row{"cut off", "\xff\xff", 10, {}}, Row{"a needless byte", std::string("\x81\0", 2), 10, 1},
        Row{"ten bytes", nine + "\x01", 10, UINT64_MAX}, Row{"bits beyond the 64th", nine + "\x7f", 10, UINT64_MAX},
        Row{"eleven bytes", nine + "\xff\x01", 10, {}}, Row{"five bytes of five", "\xff\xff\xff\xff\x0f", 5, UINT32_MAX},
        Row{"six bytes of five", "\xff\xff\xff\xff\xff\x01", 5, {}}}) {
    CAPTURE(row.rule);
    const char* at = row.bytes.data();
    uint64_t value = 7;
    CHECK(base::take_varint(&at, at + row.bytes.size(), &value, row.bytes_max) == row.value.has_value());
    CHECK(value == row.value.value_or(7));
    CHECK(at == row.bytes.data() + (row.value ? row.bytes.size() : 0));
  }
}
