#include "backup/time_text.h"

#include <doctest/doctest.h>

namespace backup {

TEST_CASE("backup times are parsed in their usual forms, and must exist") {
  CHECK(time_text(1'766'026'800'250) == "2025-12-18T03:00:00.250Z");
  for (const char* same : {"2025-12-18T03:00:00.250Z", "2025-12-18T04:00:00.25+01:00", "2025-12-17T23:30:00.2509-03:30",
                           "2025-12-18T08:30:00.250+0530", "2025-12-18 03:00:00.25Z", " 2025-12-18 08:30:00.25 +0530\n"}) {
    CHECK(parse_time(same) == 1'766'026'800'250);
  }
  for (const char* wrong : {"", "yesterday", "2025-12-18", "2025-12-18T03:00:00", "2025-13-18T03:00:00Z",
                            "2025-12-18T03:00:00.Z", "2025-12-18T03:00:00Zx", "2025-12-18T03:00:00+1", "2026-02-31T03:00:00Z",
                            "2025-02-29T03:00:00Z", "2025-12-18T03:00:00+25:00", "infinite-future"}) {
    CHECK_FALSE(parse_time(wrong).has_value());
  }
  constexpr int64_t kNow = 1'000'000'000;
  CHECK(parse_relative_time("now", kNow) == kNow);
  CHECK(parse_relative_time("-10m", kNow) == kNow - 600'000);
  CHECK(parse_relative_time("-1h30m", kNow) == kNow - 5'400'000);
  CHECK(parse_relative_time("-2d", kNow) == kNow - 172'800'000);
  CHECK(parse_relative_time("10m", kNow) == kNow - 600'000);
  for (const char* wrong : {"+10m", "10", "0", "", "-", "-10", "-d", "-1h2d"})
    CHECK_FALSE(parse_relative_time(wrong, kNow).has_value());
}

}  // namespace backup
