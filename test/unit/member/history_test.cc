#include "member/history/history.h"

#include <doctest/doctest.h>

namespace member {
namespace {

base::Instant history_second(int64_t second) { return base::Instant(std::chrono::seconds(second)); }

// Ten seconds with 5 reads.
History::Sample history_sample(int64_t begin_s) {
  History::Sample sample;
  sample.begin = history_second(begin_s);
  sample.end = history_second(begin_s + 10);
  sample.reads = 5;
  return sample;
}

TEST_CASE("history: a short range reports each sample with its age, and the unfinished one last") {
  History history;
  for (int64_t second = 0; second < 1000; second += 10) history.add(history_sample(second));
  History::Sample unfinished = history_sample(1000);
  unfinished.end = history_second(1003);
  const historypb::MemberHistory report = history.report(history_second(1003), std::chrono::seconds(30), &unfinished);
  REQUIRE(report.samples_size() == 4);
  CHECK(report.samples(0).age_ms() == 23'000);
  CHECK(report.samples(0).span_ms() == 10'000);
  CHECK(report.samples(3).age_ms() == 0);
  CHECK(report.samples(3).span_ms() == 3000);
}

TEST_CASE("history: it keeps one day, and merging preserves totals and peaks") {
  constexpr int64_t kDay = 86'400;
  History history;
  for (int64_t second = 0; second < 2 * kDay; second += 10) {
    History::Sample sample = history_sample(second);
    sample.write_p99_us = second == kDay + 5000 ? 900 : second < kDay ? 7777 : 100;
    history.add(sample);
  }
  const historypb::MemberHistory report = history.report(history_second(2 * kDay), std::chrono::hours(100));
  CHECK(report.samples_size() == History::kPointsPerReport);
  uint64_t reads = 0, peaks = 0;
  for (const historypb::Sample& point : report.samples()) {
    reads += point.reads();
    if (point.write_p99_us() == 900) ++peaks;
    CHECK(point.write_p99_us() <= 900);
  }
  CHECK(reads == 5 * History::kSamplesMax);
  CHECK(peaks == 1);
}

TEST_CASE("history: the number of samples is bounded, however short they are") {
  History history;
  for (size_t i = 0; i < 2 * History::kSamplesMax; ++i) {
    History::Sample sample = history_sample(static_cast<int64_t>(i));
    sample.end = sample.begin + std::chrono::seconds(1);
    history.add(sample);
  }
  const historypb::MemberHistory report = history.report(history_second(2 * History::kSamplesMax), History::kRetention);
  uint64_t reads = 0;
  for (const historypb::Sample& point : report.samples()) reads += point.reads();
  CHECK(reads == 5 * History::kSamplesMax);
}

TEST_CASE("history: samples are not merged across a gap") {
  History history;
  for (const int64_t second : {0, 10, 50, 60}) history.add(history_sample(second));
  const historypb::MemberHistory report = history.report(history_second(70), History::kRetention);
  REQUIRE(report.samples_size() == 2);
  CHECK(report.samples(0).age_ms() == 50'000);
  CHECK(report.samples(0).span_ms() == 20'000);
  CHECK(report.samples(1).span_ms() == 20'000);
}

TEST_CASE("history: events are bounded by kind and in length, and one identity is recorded once") {
  History history;
  history.add(history_second(1), {historypb::Event::REPAIR, std::string(5000, 'x'), "the repair"});
  history.add(history_second(2), {historypb::Event::REPAIR, "again", "the repair"});
  for (int i = 0; i < 1000; ++i) history.add(history_second(3), {historypb::Event::CONNECTION, std::to_string(i), ""});
  const historypb::MemberHistory report = history.report(history_second(10), History::kRetention);
  REQUIRE(report.events_size() == 1 + History::kEventsPerKindMax);
  CHECK(report.events(0).age_ms() == 9000);
  CHECK(report.events(0).text().size() == History::kEventTextBytesMax);
  CHECK(report.events().rbegin()->text() == "999");
}

}  // namespace
}  // namespace member
