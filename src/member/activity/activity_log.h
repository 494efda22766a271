// A day of one member's samples and its recent events, in bounded memory. It belongs to the process and not to the node, so it
// outlasts a repair. Pure: the caller supplies all times. Owner: core loop.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <string>

#include "base/clock.h"
#include "history.pb.h"

namespace member {

class ActivityLog {
 public:
  static constexpr base::Duration kSampleInterval = std::chrono::seconds(10);
  static constexpr base::Duration kRetention = std::chrono::hours(24);
  static constexpr size_t kSamplesMax = kRetention / kSampleInterval;
  static constexpr size_t kPointsPerReport = 180;
  static constexpr size_t kEventsPerKindMax = 100;  // per kind, so that a flapping link cannot push out a repair
  static constexpr size_t kEventTextBytesMax = 300;

  // The fields are those of historypb.Sample.
  struct Sample {
    base::Instant begin{}, end{};
    uint32_t reads = 0, writes = 0, failures = 0;
    uint32_t read_p99_us = 0, write_p99_us = 0, sync_p99_us = 0;
    uint32_t store_kib = 0, memory_kib = 0, cpu_permille = 0, backup_lag_ms = 0;
  };
  struct Event {
    historypb::Event::Kind kind = historypb::Event::UNKNOWN;
    std::string text;
    std::string identity;  // see historypb.Event
  };

  // REQUIRES: it begins no earlier than the previous one ends.
  void add(const Sample& sample);
  // An event whose identity is already known is ignored.
  void add(base::Instant when, Event event);

  // The samples of the last `range`, merged into about kPointsPerReport but never across a gap, and all events.
  // `unfinished` is reported as the last sample, unless it is null.
  historypb::MemberHistory report(base::Instant now, base::Duration range, const Sample* unfinished = nullptr) const;

 private:
  struct TimedEvent {
    base::Instant when;
    Event event;
  };

  std::deque<Sample> samples_;  // oldest first
  std::map<historypb::Event::Kind, std::deque<TimedEvent>> events_;
};

}  // namespace member
