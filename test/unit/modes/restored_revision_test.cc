#include "modes/utl/restored_revision.h"

#include <doctest/doctest.h>

namespace cli::utl {

TEST_CASE("restored revision: it is above all known ones, and above earlier restores that left no trace") {
  constexpr int64_t kNowMs = 1'800'000'000'000;
  const int64_t first = restored_revision(7, {}, kNowMs);
  CHECK(first < 100'000'000'000'000);
  // A minute later, the cluster has taken 90,000 writes each second, and only an older file is left.
  CHECK(restored_revision(3, {}, kNowMs + 60'000) > first + 5'400'000);
  // What the store or the backup lacks of the last writes is covered too.
  CHECK(restored_revision(first, {}, kNowMs) >= first + 1'000'000'000);
  CHECK(restored_revision(first + 5, {}, kNowMs - 3'600'000) >= first + 1'000'000'000);
  CHECK(restored_revision(7, {}, 0) == 1'000'000'007);
  CHECK(restored_revision(INT64_MAX, {}, kNowMs) == INT64_MAX);
}

TEST_CASE("restored revision: with a backup it stays small, whatever the clock says") {
  for (const int64_t now_ms : {int64_t{0}, int64_t{1'800'000'000'000}}) {
    CHECK(restored_revision(7, {0, 90, true}, now_ms) == 90 + kMarginAfterStop);
    CHECK(restored_revision(7, {0, 90, false}, now_ms) == 90 + kMarginAfterLoss);
    // The store shows that the cluster went on after the writer had stopped.
    CHECK(restored_revision(7, {95, 90, true}, now_ms) == 95 + kMarginAfterLoss);
    // A backup that lacks the restored state says nothing about the last revision.
    CHECK(restored_revision(100, {0, 90, true}, now_ms) == restored_revision(100, {}, now_ms));
  }
}

}  // namespace cli::utl
