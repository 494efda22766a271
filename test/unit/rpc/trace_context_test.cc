#include "rpc/trace/trace_context.h"

#include <doctest/doctest.h>

namespace rpc {
namespace {

const std::string kTrace = "4bf92f3577b34da6a3ce929d0e0e4736", kSpan = "00f067aa0ba902b7";

TEST_CASE("trace context: which traceparent values are accepted") {
  struct Row {
    const char* rule;
    std::string parent;
    int flags;  // -1: none is read
  };
  for (const Row& row : {
           Row{"sampled", "00-" + kTrace + "-" + kSpan + "-01", 1},
           Row{"not sampled", "00-" + kTrace + "-" + kSpan + "-00", 0},
           Row{"random and sampled", "00-" + kTrace + "-" + kSpan + "-03", 3},
           Row{"flags that version 0 does not have", "00-" + kTrace + "-" + kSpan + "-05", -1},
           Row{"a later version may have them", "01-" + kTrace + "-" + kSpan + "-05", 1},
           Row{"and further fields", "cc-" + kTrace + "-" + kSpan + "-01-what", 1},
           Row{"not in version 0", "00-" + kTrace + "-" + kSpan + "-01-what", -1},
           Row{"no version", "ff-" + kTrace + "-" + kSpan + "-01", -1},
           Row{"upper case", "00-4BF92F3577B34DA6A3CE929D0E0E4736-" + kSpan + "-01", -1},
           Row{"short trace", "00-" + kTrace.substr(2) + "-" + kSpan + "-01", -1},
           Row{"long span", "00-" + kTrace + "-" + kSpan + "00-01", -1},
           Row{"no digits", "00-" + kTrace + "-00f067aa0ba902xy-01", -1},
           Row{"trace 0", "00-" + std::string(32, '0') + "-" + kSpan + "-01", -1},
           Row{"span 0", "00-" + kTrace + "-" + std::string(16, '0') + "-01", -1},
           Row{"cut", "00-" + kTrace + "-" + kSpan, -1},
           Row{"empty", "", -1},
           Row{"dashes", "---", -1},
       }) {
    CAPTURE(row.rule);
    const std::optional<TraceContext> read = parse_trace_context(row.parent, "");
    REQUIRE(read.has_value() == (row.flags >= 0));
    if (!read) continue;
    CHECK(read->flags == row.flags);
    CHECK(read->trace_id == "\x4b\xf9\x2f\x35\x77\xb3\x4d\xa6\xa3\xce\x92\x9d\x0e\x0e\x47\x36");
    CHECK(read->span_id == std::string("\x00\xf0\x67\xaa\x0b\xa9\x02\xb7", 8));
  }
}

TEST_CASE("trace context: an invalid state is dropped and the trace continues") {
  struct Row {
    const char* rule;
    std::string in, out;
  };
  std::string many;
  for (int i = 0; i < 33; ++i) many += "k" + std::to_string(i) + "=1,";
  std::string longest = "k=1";
  for (int i = 1; i < 32; ++i) longest += ",k" + std::to_string(i) + "=" + std::string(256, 'x');
  for (const Row& row : {
           Row{"as many and as long as allowed", longest, longest},
           Row{"spaces go", " a=1 ,\tb@c=2 x,,", "a=1,b@c=2 x"},
           Row{"a key twice", "a=1,a=2", ""},
           Row{"no value", "a=1,b", ""},
           Row{"an upper key", "A=1", ""},
           Row{"bytes that are no text", "a=\xff", ""},
           Row{"too many", many, ""},
           Row{"too long", "a=" + std::string(300, 'x'), ""},
       }) {
    CAPTURE(row.rule);
    const auto read = parse_trace_context("00-" + kTrace + "-" + kSpan + "-01", row.in);
    REQUIRE(read.has_value());
    CHECK(read->state == row.out);
  }
}

TEST_CASE("trace sampler: samples a fraction of the ids, deterministically") {
  const auto id = [](uint8_t first, uint8_t last) {
    std::string out(16, '\0');
    out[8] = static_cast<char>(first);
    out[15] = static_cast<char>(last);
    return out;
  };
  CHECK_FALSE(TraceSampler(0).samples(id(0, 0)));
  CHECK(TraceSampler(1).samples(id(0, 0xff)));
  CHECK_FALSE(TraceSampler(1).samples(id(1, 0)));
  CHECK(TraceSampler(500'000).samples(id(0x7f, 0)));
  CHECK_FALSE(TraceSampler(500'000).samples(id(0x80, 0)));
  CHECK(TraceSampler(1'000'000).samples(std::string(16, '\xff')));
}

}  // namespace
}  // namespace rpc
