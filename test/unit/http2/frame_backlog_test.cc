#include "http2/frame_backlog.h"

#include <doctest/doctest.h>

namespace {

enum BacklogFrameType : char { kData = 0, kHeaders = 1, kSettings = 4, kPing = 6, kWindowUpdate = 8, kContinuation = 9 };
constexpr char kAckFlag = 1, kEndHeadersFlag = 4;

std::string raw_frame(BacklogFrameType type, char stream, const std::string& payload, char flags = 0) {
  return std::string{0, 0, static_cast<char>(payload.size()), type, flags, 0, 0, 0, stream} + payload;
}

}  // namespace

TEST_CASE("frame backlog: urgent frames overtake the others, however the input is cut") {
  const std::string begun = raw_frame(kHeaders, 3, "a") + raw_frame(kContinuation, 3, "b", kEndHeadersFlag);
  const std::string request = raw_frame(kHeaders, 5, "c", kEndHeadersFlag) + raw_frame(kData, 5, "put");
  const std::string ack = raw_frame(kSettings, 0, "", kAckFlag), late_credit = raw_frame(kWindowUpdate, 5, "1234");
  const std::string renewal = raw_frame(kData, 1, "renew"), ping = raw_frame(kPing, 0, "12345678");
  const std::string credit = raw_frame(kWindowUpdate, 0, "1234") + raw_frame(kWindowUpdate, 3, "1234");
  const std::string input = begun + request + renewal + ack + ping + late_credit + credit + renewal;
  for (size_t passed = 1; passed <= begun.size(); ++passed) {
    for (size_t step = 1; step <= input.size(); ++step) {
      http2::FrameBacklog backlog;
      backlog.add_urgent_stream(1);
      backlog.pass(http2::kClientPreface);
      std::string fed = input.substr(0, passed);
      backlog.pass(fed);
      for (size_t at = passed; at < input.size(); at += step) {
        backlog.add(input.substr(at, step));
        fed += backlog.take_urgent();
      }
      REQUIRE(fed == begun + renewal + ping + credit + renewal);
      REQUIRE(backlog.take(SIZE_MAX) == request + ack + late_credit);
      REQUIRE(backlog.empty());
    }
  }
}

TEST_CASE("frame backlog: header blocks are taken whole, and a stream that becomes urgent keeps its order") {
  const std::string headers = raw_frame(kHeaders, 1, "a") + raw_frame(kContinuation, 1, "b", kEndHeadersFlag);
  const std::string other = raw_frame(kHeaders, 3, std::string(100, 'c'), kEndHeadersFlag);
  const std::string first = raw_frame(kData, 1, "first"), second = raw_frame(kData, 1, "second");
  http2::FrameBacklog backlog;
  backlog.pass(http2::kClientPreface);
  backlog.add(headers + other + first);
  CHECK(backlog.take_urgent().empty());
  CHECK(backlog.take(1) == headers);
  backlog.add_urgent_stream(1);
  backlog.add(second);
  CHECK(backlog.take_urgent() == first + second);
  backlog.remove_urgent_stream(1);
  backlog.add(first);
  CHECK(backlog.take_urgent().empty());
  CHECK(backlog.take(SIZE_MAX) == other + first);
}
