// Which moments a timeline covers, and whether two clusters wrote timelines at the same time. Blocking.
//
// Chunks alone cannot distinguish an idle cluster from a stalled backup. So the writer of an idle cluster periodically replaces
// one small file, the heartbeat, which states: at this time, the cluster had committed nothing after this entry.
#pragma once

#include <optional>

#include "backup/archive.h"

namespace backup {

inline constexpr auto kHeartbeatInterval = std::chrono::seconds(20);
// A timeline that has not grown for this long has no writer.
inline constexpr auto kAbandonedAfter = kHeartbeatInterval + std::chrono::seconds(5);

struct Heartbeat {
  uint64_t cluster_id = 0;
  TimelineId timeline;
  base::Index index;  // the timeline's chunks reach this entry
  int64_t revision = 0;
  int64_t unix_ms = 0;          // 0: the heartbeat only shows that the timeline exists
  bool stopped = false;         // the writer shut down cleanly
  int64_t previous_end_ms = 0;  // where the older timelines ended when this one started, by their own clocks
};

base::Status write_heartbeat(Archive& archive, const Heartbeat& heartbeat);
// Verified. Errors: the archive's.
base::Result<Heartbeat> read_heartbeat(Archive& archive, uint64_t cluster_id, const TimelineId& timeline);

// The extent of a timeline according to the headers at its two ends. Says nothing about the files in between.
struct Span {
  uint64_t cluster_id = 0;
  TimelineId id;
  bool has_copy = false;  // otherwise the start is that of the first chunk
  int64_t start_ms = 0, end_ms = 0;
  int64_t first_revision = 0, last_revision = 0;
  base::Index first_index, last_index;
  base::Term first_term, last_term;
  bool stopped = false;
  bool encrypted = false;  // any of the files that were read
  // The file at its start is not encrypted. No such file is written after an encrypted one.
  bool has_plain_files = false;
  bool is_unrelated = false, is_dismissed = false;
  int64_t previous_end_ms = 0;
  std::optional<Provenance> provenance;
};
// Each is a Span, a Timeline or a TimelineEnd.
bool is_same_timeline(const auto& a, const auto& b) { return a.cluster_id == b.cluster_id && a.id == b.id; }
// "TIMELINE from revision 1 (TIME) to revision 7 (TIME)".
std::string span_text(const Span& span);
// True if it has no writer at `now_ms`.
bool has_ended(const Span& span, int64_t now_ms);

// Needs no key, and skips damaged files. About four requests. Errors: the store's.
base::Result<Span> read_span(Archive& archive, const Timeline& timeline);
// True if `older` grew after `newer` had started: two clusters used this URL at the same time.
bool were_concurrent(const Span& older, const Span& newer);
// Describes both timelines and asks for --timeline.
base::Status two_writers_error(const Span& older, const Span& newer);

// kDataLoss if the cluster went on in a timeline of which only the heartbeat is left, so that the end of the newest remaining
// timeline is not its newest state. Other errors: the store's.
base::Status check_not_emptied(Archive& archive, const Cluster& cluster);

// The timeline with the highest revision at this URL; an empty span if there is none. Other clusters count, because a restore
// may have changed the cluster id.
base::Result<Span> highest_span(Archive& archive);

}  // namespace backup
