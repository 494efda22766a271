#include "base/varint.h"

#include <doctest/doctest.h>

#include <optional>
#include <string>

#include "base/spare_buffer.h"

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

TEST_CASE("spare buffer: the larger one is kept, cleared, and handed out once") {
  (void)base::SpareBuffer::take();
  base::SpareBuffer::keep(std::string(5000, 'a'));
  base::SpareBuffer::keep(std::string(100, 'b'));
  base::SpareBuffer::keep(std::string(base::SpareBuffer::kBytesMax + 1, 'c'));
  const std::string kept = base::SpareBuffer::take();
  CHECK(kept.empty());
  CHECK(kept.capacity() >= 5000);
  CHECK(kept.capacity() < base::SpareBuffer::kBytesMax);
  CHECK(base::SpareBuffer::take().capacity() < 100);
}

TEST_CASE("spare buffer: a lent one is reclaimed when its last reader releases it") {
  (void)base::SpareBuffer::take();
  std::shared_ptr<const std::string> shared = base::SpareBuffer::share(std::string(5000, 'a')), other = shared;
  shared.reset();
  CHECK(*other == std::string(5000, 'a'));
  CHECK(base::SpareBuffer::take().capacity() < 100);
  other.reset();
  CHECK(base::SpareBuffer::take().capacity() >= 5000);
}
