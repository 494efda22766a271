#include "wire/lease_row.h"

#include <doctest/doctest.h>

#include <limits>

namespace wire {
namespace {

TEST_CASE("lease row: the bytes are those of leasepb.Lease (wire-and-disk 6.4)") {
  struct Row {
    const char* rule;
    LeaseRow lease;
    std::string_view bytes;
  };
  for (const Row& row :
       {Row{"zeros are left out", {}, ""}, Row{"without a checkpoint", {1, 60, 0}, "\x08\x01\x10\x3c"},
        Row{"with a checkpoint", {128, 300, 127}, "\x08\x80\x01\x10\xac\x02\x18\x7f"},
        Row{"the highest id", {std::numeric_limits<int64_t>::max(), 0, 0}, "\x08\xff\xff\xff\xff\xff\xff\xff\xff\x7f"},
        Row{"a negative id", {-2, 5, 0}, "\x08\xfe\xff\xff\xff\xff\xff\xff\xff\xff\x01\x10\x05"}}) {
    CAPTURE(row.rule);
    CHECK(encode(row.lease) == row.bytes);
    LeaseRow read{9, 9, 9};
    REQUIRE(parse(row.bytes, read));
    CHECK(read.id == row.lease.id);
    CHECK(read.ttl_s == row.lease.ttl_s);
    CHECK(read.remaining_ttl_s == row.lease.remaining_ttl_s);
  }
}

TEST_CASE("lease row: unknown fields are skipped, and a malformed row is refused") {
  LeaseRow read;
  REQUIRE(parse("\x10\x3c\x22\x02xy\x28\x07\x08\x01", read));
  CHECK(read.id == 1);
  CHECK(read.ttl_s == 60);
  CHECK(read.remaining_ttl_s == 0);
  for (const std::string_view truncated : {"\x08", "\x08\x80", "\x08\x01\x10", "\x08\x01\x22\x05xy"}) {
    CAPTURE(truncated.size());
    CHECK_FALSE(parse(truncated, read));
  }
}

}  // namespace
}  // namespace wire
