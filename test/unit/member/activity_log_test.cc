#include "member/activity/activity_log.h"

#include <doctest/doctest.h>

namespace member {
namespace {

base::Instant history_second(int64_t second) { return base::Instant(std::chrono::seconds(second)); }

// Ten seconds with 5 reads.
ActivityLog::Sample history_sample(int64_t begin_s) {
  ActivityLog::Sample sample;
  sample.begin = history_second(begin_s);
  sample.end = history_second(begin_s + 10);
  sample.reads = 5;
  return sample;
}

TEST_CASE("history: a short range reports each sample with its age, and the unfinished one last") {
  ActivityLog activity;
  for (int64_t second = 0; second < 1000; second += 10) activity.add(history_sample(second));
  ActivityLog::Sample unfinished = history_sample(1000);
  unfinished.end = history_second(1003);
  const historypb::MemberHistory report = activity.report(history_second(1003), std::chrono::seconds(30), &unfinished);
  REQUIRE(report.samples_size() == 4);
  CHECK(report.samples(0).age_ms() == 23'000);
  CHECK(report.samples(0).span_ms() == 10'000);
  CHECK(report.samples(3).age_ms() == 0);
  CHECK(report.samples(3).span_ms() == 3000);
}

TEST_CASE("history: it keeps one day, and merging preserves totals and peaks") {
  constexpr int64_t kDay = 86'400;
  ActivityLog activity;
  for (int64_t second = 0; second < 2 * kDay; second += 10) {
    ActivityLog::Sample sample = history_sample(second);
    sample.write_p99_us = second == kDay + 5000 ? 900 : second < kDay ? 7777 : 100;
    activity.add(sample);
  }
  const historypb::MemberHistory report = activity.report(history_second(2 * kDay), std::chrono::hours(100));
  CHECK(report.samples_size() == ActivityLog::kPointsPerReport);
  uint64_t reads = 0, peaks = 0;
  for (const historypb::Sample& point : report.samples()) {
    reads += point.reads();
    if (point.write_p99_us() == 900) ++peaks;
    CHECK(point.write_p99_us() <= 900);
  }
  CHECK(reads == 5 * ActivityLog::kSamplesMax);
  CHECK(peaks == 1);
}

TEST_CASE("history: the number of samples is bounded, however short they are") {
  ActivityLog activity;
  for (size_t i = 0; i < 2 * ActivityLog::kSamplesMax; ++i) {
    ActivityLog::Sample sample = history_sample(static_cast<int64_t>(i));
    sample.end = sample.begin + std::chrono::seconds(1);
    activity.add(sample);
  }
  const historypb::MemberHistory report =
      activity.report(history_second(2 * ActivityLog::kSamplesMax), ActivityLog::kRetention);
  uint64_t reads = 0;
  for (const historypb::Sample& point : report.samples()) reads += point.reads();
  CHECK(reads == 5 * ActivityLog::kSamplesMax);
}

TEST_CASE("history: samples are not merged across a gap") {
  ActivityLog activity;
  for (const int64_t second : {0, 10, 50, 60}) activity.add(history_sample(second));
  const historypb::MemberHistory report = activity.report(history_second(70), ActivityLog::kRetention);
  REQUIRE(report.samples_size() == 2);
  CHECK(report.samples(0).age_ms() == 50'000);
  CHECK(report.samples(0).span_ms() == 20'000);
  CHECK(report.samples(1).span_ms() == 20'000);
}

TEST_CASE("history: events are bounded by kind and in length, and one identity is recorded once") {
  ActivityLog activity;
  activity.add(history_second(1), {historypb::Event::REPAIR, std::string(5000, 'x'), "the repair"});
  activity.add(history_second(2), {historypb::Event::REPAIR, "again", "the repair"});
  for (int i = 0; i < 1000; ++i) activity.add(history_second(3), {historypb::Event::CONNECTION, std::to_string(i), ""});
  const historypb::MemberHistory report = activity.report(history_second(10), ActivityLog::kRetention);
  REQUIRE(report.events_size() == 1 + ActivityLog::kEventsPerKindMax);
  CHECK(report.events(0).age_ms() == 9000);
  CHECK(report.events(0).text().size() == ActivityLog::kEventTextBytesMax);
  CHECK(report.events().rbegin()->text() == "999");
}

}  // namespace
}  // namespace member
