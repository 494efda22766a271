#include "rpc/message_reader.h"

#include <doctest/doctest.h>

namespace message_reader_test {
namespace {

using Got = rpc::MessageReader::Got;

// A reader that has got the prefix of a message of about 1 MB.
struct LongMessage {
  LongMessage() {
    for (int i = 0; text.size() < 1'000'000; ++i) text += std::to_string(i);
    std::string prefix(rpc::kMessagePrefixBytes, '\0');
    rpc::store_message_prefix(prefix.data(), /*compressed=*/false, static_cast<uint32_t>(text.size()));
    reader.reset(text.size());
    std::string_view input = prefix;
    REQUIRE(reader.next(&input) == Got::kPrefix);
  }
  Got feed(size_t bytes) {
    std::string_view input = std::string_view(text).substr(fed, bytes);
    fed += input.size();
    return reader.next(&input);
  }

  std::string text;
  size_t fed = 0;
  rpc::MessageReader reader;
};

TEST_CASE("message reader: the last bytes of a long message do not copy it, and its first ones reserve nothing") {
  constexpr size_t kStepBytes = 10'000;
  LongMessage message;
  while (message.fed + kStepBytes < message.text.size()) {
    REQUIRE(message.feed(kStepBytes) == Got::kMore);
    REQUIRE(message.reader.buffered_bytes() == message.fed);
    REQUIRE(message.reader.message().capacity() <= message.fed + message.fed / 6);
  }
  const void* const buffer = message.reader.message().data();
  REQUIRE(message.feed(kStepBytes) == Got::kMessage);
  CHECK(static_cast<const void*>(message.reader.message().data()) == buffer);
  CHECK(message.reader.message() == message.text);
}

TEST_CASE("message reader: what has arrived can be taken before and after it is joined") {
  for (const size_t arrived : {size_t{100'000}, size_t{990'000}}) {
    LongMessage message;
    REQUIRE(message.feed(arrived) == Got::kMore);
    const std::string first = message.reader.take_arrived();
    CHECK(first.size() == arrived);
    REQUIRE(message.feed(1) == Got::kMore);
    REQUIRE(message.feed(message.text.size()) == Got::kMessage);
    CHECK(first + message.reader.message() == message.text);
  }
}

}  // namespace
}  // namespace message_reader_test
