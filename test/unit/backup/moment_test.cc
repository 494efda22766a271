#include "backup/restore/moment.h"

#include <doctest/doctest.h>

namespace backup {

TEST_CASE("moment: the flags select the newest state, a revision or a time") {
  constexpr int64_t kNowMs = 1'000'000;
  CHECK(Moment::parse({}, kNowMs).value().is_newest());
  CHECK(Moment::parse({7, 0, "", ""}, kNowMs).value().revision == 7);
  CHECK(Moment::parse({7, 9, "", ""}, kNowMs).value().index == base::Index(9));
  CHECK(Moment::parse({0, 0, "1970-01-01T01:00:02+01:00", ""}, kNowMs).value().unix_ms == 2000);
  CHECK(Moment::parse({0, 0, "-10m", ""}, kNowMs).value().unix_ms == 400'000);
  const Moment within = Moment::parse({0, 0, "", "0000000000000002-000000000000001f"}, kNowMs).value();
  CHECK(within.is_newest());
  CHECK(within.timeline == TimelineId{base::Term(2), base::Index(31)});
}

TEST_CASE("moment: a refusal names the flag") {
  using Row = std::pair<MomentFlags, const char*>;
  for (const Row& row : {Row{{7, 0, "now", ""}, "--revision and --at"}, Row{{-1, 0, "", ""}, "--revision must"},
                         Row{{0, 9, "", ""}, "--index needs"}, Row{{0, 0, "yesterday", ""}, "--at is"},
                         Row{{0, 0, "", "2-1f"}, "--timeline is"}}) {
    CHECK_MESSAGE(Moment::parse(row.first, 0).status().text().starts_with(row.second), row.second);
  }
}

}  // namespace backup
