// Watches a timeline of another history with this cluster's id. While it grows, another cluster is writing to the same URL.
// Once it is abandoned (for example the timeline from before a restore), this cluster may start a newer one. Owner: core loop.
#pragma once

#include <optional>

#include "backup/coverage.h"
#include "backup/time_text.h"

namespace backup {

// A timeline is watched for at least this long, whatever the time in its files says.
inline constexpr auto kForeignWatchMin = std::chrono::seconds(5);

inline base::Status second_writer_error() {
  return base::Status(base::Code::kFailedPrecondition,
                      "another cluster of the same id writes its backup there: each needs its own URL");
}

class ForeignTimeline {
 public:
  // Records the timeline's current extent. Returns true if it is abandoned.
  bool observe(const Span& span, const base::Clock& clock) {
    const bool is_same = span_ && span_->id == span.id;
    if (!is_same || span_->end_ms != span.end_ms || span_->last_revision != span.last_revision) {
      has_grown_ = is_same;
      unchanged_since_ = clock.now();
    }
    span_ = span;
    const base::Duration unchanged = clock.now() - unchanged_since_;
    const bool looks_ended = has_ended(span, unix_ms(clock));
    return unchanged >= kAbandonedAfter || (looks_ended && !has_grown_ && unchanged >= kForeignWatchMin);
  }
  // True if it has changed while it was watched.
  bool has_grown() const { return has_grown_; }
  bool is_watching(const TimelineId& id) const { return span_ && span_->id == id; }

 private:
  std::optional<Span> span_;
  base::Instant unchanged_since_{};
  bool has_grown_ = false;
};

}  // namespace backup
