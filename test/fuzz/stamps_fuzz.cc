// Any bytes as a row of stamps and as their tail, which a foreign snapshot may hold: what is read encodes to the same again.
#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string_view>

#include "base/verify.h"
#include "mvcc/stamps/stamp_rows.h"

// NOLINTNEXTLINE(readability-identifier-naming): libFuzzer requires this name.
extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string_view bytes(reinterpret_cast<const char*>(data), size);
  const mvcc::StampRowBuilder rebuilt(bytes, UINT64_MAX);
  const auto is_same = [](const mvcc::PlacedStamp& a, const mvcc::PlacedStamp& b) {
    return a.offset == b.offset && a.stamp == b.stamp;
  };
  VERIFY(std::ranges::equal(mvcc::parse_stamp_row(bytes), mvcc::parse_stamp_row(rebuilt.bytes()), is_same));
  const std::string tail = mvcc::StampTail::parse(bytes).encode();
  VERIFY(mvcc::StampTail::parse(tail).encode() == tail);
  return 0;
}
