#include "member/activity/activity_log.h"

#include <algorithm>
#include <utility>

#include "base/verify.h"

namespace member {
namespace {

int64_t whole_ms(base::Duration duration) { return std::chrono::duration_cast<std::chrono::milliseconds>(duration).count(); }

// Extends `point` by a sample that begins where it ends.
void merge_sample(const ActivityLog::Sample& sample, base::Instant now, historypb::Sample& point) {
  point.set_age_ms(static_cast<uint32_t>(whole_ms(now - sample.end)));
  point.set_span_ms(point.span_ms() + static_cast<uint32_t>(whole_ms(sample.end - sample.begin)));
  point.set_reads(point.reads() + sample.reads);
  point.set_writes(point.writes() + sample.writes);
  point.set_failures(point.failures() + sample.failures);
  point.set_read_p99_us(std::max(point.read_p99_us(), sample.read_p99_us));
  point.set_write_p99_us(std::max(point.write_p99_us(), sample.write_p99_us));
  point.set_sync_p99_us(std::max(point.sync_p99_us(), sample.sync_p99_us));
  point.set_store_kib(std::max(point.store_kib(), sample.store_kib));
  point.set_memory_kib(std::max(point.memory_kib(), sample.memory_kib));
  point.set_cpu_permille(std::max(point.cpu_permille(), sample.cpu_permille));
  point.set_backup_lag_ms(std::max(point.backup_lag_ms(), sample.backup_lag_ms));
}

}  // namespace

void ActivityLog::add(const Sample& sample) {
  VERIFY(samples_.empty() || samples_.back().end <= sample.begin);
  if (samples_.size() == kSamplesMax) samples_.pop_front();
  samples_.push_back(sample);
}

void ActivityLog::add(base::Instant when, Event event) {
  std::deque<TimedEvent>& events = events_[event.kind];
  const auto is_same = [&event](const TimedEvent& known) { return known.event.identity == event.identity; };
  if (!event.identity.empty() && std::ranges::any_of(events, is_same)) return;
  if (event.text.size() > kEventTextBytesMax) event.text = event.text.substr(0, kEventTextBytesMax - 3) + "...";
  if (events.size() == kEventsPerKindMax) events.pop_front();
  events.push_back({when, std::move(event)});
}

historypb::MemberHistory ActivityLog::report(base::Instant now, base::Duration range, const Sample* unfinished) const {
  range = std::clamp(range, kSampleInterval, kRetention);
  const base::Duration step = range / static_cast<int64_t>(kPointsPerReport);
  // Steps are counted from the clock's start, so that a point keeps its value from one report to the next.
  const auto step_of = [step](const Sample& sample) { return sample.begin.time_since_epoch() / step; };
  historypb::MemberHistory out;
  const Sample* previous = nullptr;
  historypb::Sample* point = nullptr;
  const auto include = [&](const Sample& sample) {
    if (previous == nullptr || previous->end != sample.begin || step_of(*previous) != step_of(sample))
      point = out.add_samples();
    merge_sample(sample, now, *point);
    previous = &sample;
  };
  std::for_each(std::ranges::upper_bound(samples_, now - range, {}, &Sample::end), samples_.end(), include);
  if (unfinished != nullptr) include(*unfinished);

  for (const auto& [kind, events] : events_) {
    for (const auto& [when, event] : events) {
      historypb::Event& reported = *out.add_events();
      reported.set_age_ms(whole_ms(now - when));
      reported.set_kind(kind);
      reported.set_text(event.text);
      reported.set_identity(event.identity);
    }
  }
  return out;
}

}  // namespace member
