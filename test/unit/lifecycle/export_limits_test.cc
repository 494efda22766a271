#include "lifecycle/export_limits.h"

#include <doctest/doctest.h>

#include "io/mem_disk.h"

namespace export_limits_test {
namespace {

using namespace std::chrono_literals;

TEST_CASE("export limits: the file is renewed in time, but not beyond its cost") {
  struct Row {
    const char* rule;
    uint64_t entries_behind, bytes;
    base::Duration age_min, age_max;
  };
  for (const Row& row : {Row{"under load", 100, 1'000'000, 3min, 5min}, Row{"nearly idle", 99, 1'000'000, 50min, 60min},
                         Row{"large, under load", 5000, 900'000'000, 30min, 31min},
                         Row{"large, nearly idle", 1, 7'200'000'000, 240min, 241min}}) {
    CAPTURE(row.rule);
    CHECK_FALSE(lifecycle::is_export_due(row.age_min - 1s, row.entries_behind, row.bytes));
    CHECK(lifecycle::is_export_due(row.age_max - lifecycle::kExportCheckInterval, row.entries_behind, row.bytes));
  }
  CHECK_FALSE(lifecycle::is_export_due(1000h, 0, 1));
}

class SteppedClock final : public base::Clock {
 public:
  base::Instant now() const override { return now_; }
  int64_t unix_ns() const override { return 0; }
  void advance(base::Duration time) { now_ += time; }

 private:
  base::Instant now_{};
};

TEST_CASE("export limits: a stop gives up early on an export that it cannot finish") {
  struct Row {
    base::Duration needed, spent_max;
    bool finishes;
  };
  constexpr uint64_t kSteps = 1000;
  for (const Row& row : {Row{3s, 3s, true}, Row{6s, 1s, false}, Row{100s, 1s, false}}) {
    io::MemDisk disk;
    SteppedClock clock;
    const base::Instant began = clock.now();
    const datadir::WriteCheck check = lifecycle::limit_export_at_stop(clock, datadir::MemberDatabase(disk, "/data/member"));
    uint64_t done = 0;
    for (; done < kSteps && check(done, kSteps).ok(); ++done) clock.advance(row.needed / kSteps);
    CHECK((done == kSteps) == row.finishes);
    CHECK(clock.now() - began <= row.spent_max);
  }
}

}  // namespace
}  // namespace export_limits_test
