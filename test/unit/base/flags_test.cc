#include "base/flags.h"

#include <doctest/doctest.h>

TEST_CASE("flags: numbers as strconv reads them") {
  struct Row {
    const char* text;
    int64_t value;
    const char* error;
  };
  for (const Row& row : {Row{"0", 0, ""},
                         Row{"10", 10, ""},
                         Row{"-10", -10, ""},
                         Row{"+7", 7, ""},
                         Row{"0x1F", 31, ""},
                         Row{"0b101", 5, ""},
                         Row{"0o17", 15, ""},
                         Row{"017", 15, ""},
                         Row{"1_000", 1000, ""},
                         Row{"0x_1", 1, ""},
                         Row{"9223372036854775807", INT64_MAX, ""},
                         Row{"-9223372036854775808", INT64_MIN, ""},
                         Row{"9223372036854775808", 0, "value out of range"},
                         Row{"-9223372036854775809", 0, "value out of range"},
                         Row{"", 0, "parse error"},
                         Row{"0x", 0, "parse error"},
                         Row{"08", 0, "parse error"},
                         Row{"1_", 0, "parse error"},
                         Row{"_1", 0, "parse error"},
                         Row{"1__0", 0, "parse error"},
                         Row{"1.5", 0, "parse error"},
                         Row{" 1", 0, "parse error"},
                         Row{"1e3", 0, "parse error"}}) {
    CAPTURE(row.text);
    const base::Result<int64_t> parsed = base::flags::parse_int(row.text);
    CHECK(std::string(parsed.status().text()) == row.error);
    if (parsed.ok()) CHECK(*parsed == row.value);
  }
  CHECK(*base::flags::parse_uint("18446744073709551615") == UINT64_MAX);
  CHECK(base::flags::parse_uint("18446744073709551616").status().text() == "value out of range");
  CHECK(base::flags::parse_uint("-1").status().text() == "parse error");
  CHECK(*base::flags::parse_uint("4294967295", 32) == UINT32_MAX);
  CHECK(base::flags::parse_uint("4294967296", 32).status().text() == "value out of range");
}

TEST_CASE("flags: durations") {
  constexpr int64_t kSecond = 1'000'000'000;
  const std::string longest = std::to_string(INT64_MAX) + "ns", most_negative = std::to_string(INT64_MIN) + "ns";
  const std::pair<std::string, int64_t> rows[] = {
      {"-0", 0},
      {"83ns", 83},
      {"2us4\u00b5s8\u03bcs", 14'000},
      {"+0250ms", kSecond / 4},
      {"7s2h6m7s", 7574 * kSecond},
      {"-2m.25s", -120 * kSecond - kSecond / 4},
      {"8.h", 8 * 3600 * kSecond},
      {"0.9ns0.9ns", 0},
      {"2.75" + std::string(40, '0') + "9m", 165 * kSecond},
      {"." + std::string(400, '0') + "7h", 0},
      {longest, INT64_MAX},
      {most_negative, INT64_MIN},
  };
  for (const auto& row : rows) {
    CAPTURE(row.first);
    const base::Result<int64_t> parsed = base::flags::parse_duration(row.first);
    REQUIRE(parsed.ok());
    CHECK(*parsed == row.second);
  }
  const std::pair<std::string, std::vector<std::string>> errors[] = {
      {"invalid", {"", "+", "inf", "--4s", " 4s", "4s.m", "2562048h", "9" + longest, longest + "1ns", most_negative + ".5us"}},
      {"invalid", {most_negative + most_negative.substr(1)}},
      {"missing unit in", {"45", "00", "2m3", "2.4.6s"}},
      {"unknown unit \"w\" in", {"2w"}},
      {"unknown unit \"m-\" in", {"2m-4s"}},
  };
  for (const auto& row : errors) {
    for (const std::string& text : row.second) {
      CHECK(base::flags::parse_duration(text).status().text() == "time: " + row.first + " duration \"" + text + "\"");
    }
  }
}

TEST_CASE("flags: environment names") {
  CHECK(base::flags::environment_name("ETCD", "initial-cluster-state") == "ETCD_INITIAL_CLUSTER_STATE");
  CHECK(base::flags::environment_name("ETCD", "test.outputdir") == "ETCD_TEST.OUTPUTDIR");
}
