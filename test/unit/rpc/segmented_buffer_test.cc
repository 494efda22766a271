#include "rpc/segmented_buffer.h"

#include <doctest/doctest.h>

#include <algorithm>

TEST_CASE("segmented buffer: keeps the bytes, and allocates little more than has arrived") {
  constexpr size_t kSegmentBytes = rpc::SegmentedBuffer::kSegmentBytes, kShortStringBytes = 32;
  std::string message;
  for (int i = 0; message.size() < 100'000; ++i) message += std::to_string(i);
  for (const size_t step : {size_t{1}, size_t{100}, kSegmentBytes, kSegmentBytes + 1, size_t{70'000}}) {
    CAPTURE(step);
    rpc::SegmentedBuffer buffer;
    for (size_t at = 0; at < message.size(); at += step) {
      buffer.append(std::string_view(message).substr(at, step));
      REQUIRE(buffer.size() == std::min(at + step, message.size()));
      REQUIRE(buffer.capacity() <= buffer.size() + std::min(buffer.size() + kShortStringBytes, kSegmentBytes));
    }
    std::string out = "before";
    buffer.move_to(out, "last");
    CHECK(out == "before" + message + "last");
    CHECK(buffer.size() == 0);
    CHECK(buffer.capacity() == 0);
  }
}
