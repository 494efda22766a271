#include "backup/restore/moment.h"

#include <algorithm>
#include <asio.hpp>

#include "backup/coverage.h"
#include "backup/time_text.h"

namespace backup {
namespace {

using base::Code;
using base::Result;
using base::Status;

constexpr auto kCoveragePoll = std::chrono::milliseconds(500);
constexpr int64_t kClockSkewMs = 2000;  // a time that is further in the future is not waited for

bool starts_by(const Span& span, const Moment& moment) {
  if (moment.revision) return span.has_copy && span.first_revision <= *moment.revision;
  return !moment.unix_ms || (span.has_copy && span.start_ms <= *moment.unix_ms);
}

bool may_hold(const Span& span, const Moment& moment) {
  return starts_by(span, moment) && (!moment.revision || *moment.revision <= span.last_revision);
}

// The newest timeline that may hold the moment. Failing that, the one that best explains why there is none.
size_t best_span(const std::vector<Span>& spans, const Moment& moment) {
  for (const auto fits : {may_hold, starts_by}) {
    for (size_t i = spans.size(); i-- > 0;) {
      if (fits(spans[i], moment)) return i;
    }
  }
  const auto oldest = std::ranges::find_if(spans, &Span::has_copy);
  return oldest == spans.end() ? 0 : static_cast<size_t>(oldest - spans.begin());
}

}  // namespace

Result<Moment> Moment::parse(const MomentFlags& flags, int64_t now_ms) {
  const auto invalid = [](std::string text) { return Status(Code::kInvalidArgument, std::move(text)); };
  if (flags.revision != 0 && !flags.at.empty()) return invalid("--revision and --at exclude each other");
  if (flags.revision < 0) return invalid("--revision must be positive");
  if (flags.index != 0 && flags.revision == 0) return invalid("--index needs --revision");
  Moment moment;
  if (flags.revision != 0) moment.revision = flags.revision;
  if (flags.index != 0) moment.index = base::Index(flags.index);
  if (!flags.timeline.empty()) {
    moment.timeline = parse_timeline(flags.timeline);
    if (!moment.timeline) return invalid("--timeline is the name of a timeline's folder, not \"" + flags.timeline + "\"");
  }
  if (flags.at.empty()) return moment;
  moment.unix_ms = parse_time(flags.at);
  if (!moment.unix_ms) moment.unix_ms = parse_relative_time(flags.at, now_ms);
  if (moment.unix_ms) return moment;
  return invalid("--at is a time like 2026-12-18T03:00:00Z, 2026-12-18T08:30:00+0530 or -10m, not \"" + flags.at + "\"");
}

Result<const Timeline*> choose_timeline(Archive& archive, const Cluster& cluster, const Moment& moment) {
  if (moment.timeline) {
    if (const Timeline* named = cluster.find(*moment.timeline)) return named;
    return Status(Code::kNotFound, "the backup has no timeline " + timeline_text(*moment.timeline));
  }
  if (Status complete = moment.is_newest() ? check_not_emptied(archive, cluster) : Status(); !complete.ok()) return complete;
  if (cluster.timelines.size() == 1) return &cluster.timelines.front();
  std::vector<Span> spans;
  for (const Timeline& timeline : cluster.timelines) {
    const Result<Span> span = read_span(archive, timeline);
    if (!span.ok()) return span.status();
    spans.push_back(*span);
  }
  const size_t best = best_span(spans, moment);
  for (size_t i = best; i-- > 0;) {
    if (may_hold(spans[i], moment) && were_concurrent(spans[i], spans[best])) return two_writers_error(spans[i], spans[best]);
  }
  return &cluster.timelines[best];
}

Status await_coverage(Archive& archive, const Moment& moment, const base::Clock& clock, Cluster* cluster) {
  if (!moment.unix_ms || *moment.unix_ms > unix_ms(clock) + kClockSkewMs) return {};
  asio::io_context loop;
  for (const base::Instant deadline = clock.now() + kAbandonedAfter; clock.now() < deadline;) {
    const Timeline* timeline = moment.timeline ? cluster->find(*moment.timeline) : &cluster->timelines.back();
    if (timeline == nullptr) return {};
    const Result<Span> span = read_span(archive, *timeline);
    if (!span.ok()) return span.status();
    const bool is_growing = !span->stopped && unix_ms(clock) < span->end_ms + to_ms(kAbandonedAfter);
    if (span->end_ms >= *moment.unix_ms || !is_growing) return {};
    asio::steady_timer(loop, kCoveragePoll).wait();
    Result<Cluster> listed = archive.list_cluster(cluster->id);
    if (!listed.ok()) return listed.status();
    if (!listed->timelines.empty()) *cluster = std::move(*listed);
  }
  return {};
}

}  // namespace backup
