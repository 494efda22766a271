#include "backup/restore/moment.h"

#include <algorithm>
#include <asio.hpp>

#include "backup/ancestry.h"
#include "backup/restore/time_bounds.h"
#include "backup/time_text.h"
#include "base/bytes.h"
#include "wire/stamp.h"

namespace backup {
namespace {

using base::Code;
using base::Result;
using base::Status;

constexpr auto kCoveragePoll = std::chrono::milliseconds(500);

bool starts_by(const Span& span, const Moment& moment) {
  if (moment.revision) return span.has_copy && span.first_revision <= *moment.revision;
  return !moment.unix_ms || (span.has_copy && span.start_ms <= *moment.unix_ms);
}

bool may_hold(const Span& span, const Moment& moment) {
  return starts_by(span, moment) && (!moment.revision || *moment.revision <= span.last_revision);
}

bool covers(const Span& span, const Moment& moment) {
  if (!moment.unix_ms) return span.last_revision >= moment.revision;
  // A write has the time of its arrival. It is applied later, so it may be in a chunk after the one that passes that time.
  const bool may_lack_writes = span.last_revision < moment.stamps_up_to.value_or(0);
  return span.end_ms >= *moment.unix_ms + (may_lack_writes ? wire::kClockToleranceMs : 0);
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

Status ambiguity_error(const std::string& reason, std::span<const Span> choices) {
  const bool has_several_clusters =
      std::ranges::any_of(choices, [&choices](const Span& span) { return span.cluster_id != choices.front().cluster_id; });
  std::string text = reason + "; choose one with " + (has_several_clusters ? "--cluster-id and " : "") + "--timeline:";
  for (const Span& span : choices) {
    text += "\n  " + (has_several_clusters ? base::hex(span.cluster_id) + " " : "") + span_text(span);
  }
  return Status(Code::kInvalidArgument, std::move(text));
}

// The position of best_span(), unless the user may have meant another timeline.
Result<size_t> choose_span(const std::vector<Span>& spans, const Moment& moment) {
  const size_t best = best_span(spans, moment);
  const Span& chosen = spans[best];
  const std::optional<Rewind> rewind = find_rewind(std::span(spans).first(best + 1));
  std::vector<Span> holders;
  for (size_t i = 0; i < best; ++i) {
    if (!may_hold(spans[i], moment)) continue;
    if (spans[i].cluster_id == chosen.cluster_id && were_concurrent(spans[i], chosen))
      return two_writers_error(spans[i], chosen);
    holders.push_back(spans[i]);
  }
  if (rewind && !moment.revision) {
    return ambiguity_error(
        "the cluster started over without the data of timeline " + timeline_text(rewind->lost.id) + ", and was not restored",
        spans);
  }
  // A timeline that continues another, or was restored from it, shares its first revision with it.
  if (!moment.revision || holders.empty() || (!rewind && *moment.revision == chosen.first_revision)) return best;
  holders.push_back(chosen);
  return ambiguity_error("several timelines have revision " + std::to_string(*moment.revision), holders);
}

// Whether the last timeline is of a cluster that ran again after a restored one had taken its place.
bool ends_on_old_volumes(std::span<const Span> spans) {
  const std::optional<Rewind> rewind = find_rewind(spans);
  if (!rewind) return false;
  return StartOrder(spans).is_before(*std::ranges::find(spans, spans.back().cluster_id, &Span::cluster_id), rewind->lost);
}

// The id of the cluster that has the moment, if the timelines at the URL decide that.
Result<std::optional<uint64_t>> cluster_by_lineage(Archive& archive, std::span<const Cluster> clusters, const Moment& moment,
                                                   uint64_t running_id) {
  const std::optional<uint64_t> undecided;
  if (clusters.size() < 2) return undecided;
  const Result<std::vector<Span>> spans = read_spans(archive, clusters);
  if (!spans.ok()) return spans.status();
  const bool is_last = spans->back().cluster_id == running_id;
  const bool has_successor = has_one_successor(*spans);
  if (running_id != 0 && (!has_successor || !is_last)) return undecided;
  if (moment.timeline) {
    const bool is_unique = std::ranges::count(*spans, *moment.timeline, &Span::id) == 1;
    return is_unique ? std::optional(std::ranges::find(*spans, *moment.timeline, &Span::id)->cluster_id) : undecided;
  }
  const Result<size_t> chosen = choose_span(*spans, moment);
  // For old volumes too, this error says more than a list of cluster ids.
  if (!chosen.ok() && (has_successor || ends_on_old_volumes(*spans))) return chosen.status();
  if (!has_successor) return undecided;
  const uint64_t id = (*spans)[*chosen].cluster_id;
  if (Status certain = id == running_id ? Status() : check_not_drill(*spans, id); !certain.ok()) return certain;
  return std::optional(id);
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
    if (!moment.timeline)
      return invalid("--timeline is a name that `etcdutl backup list` prints, not \"" + flags.timeline + "\"");
  }
  if (flags.at.empty()) return moment;
  const Result<int64_t> time = parse_time_flag("at", flags.at, now_ms);
  if (!time.ok()) return time.status();
  moment.unix_ms = *time;
  return moment;
}

Result<Cluster> choose_cluster(Archive& archive, const std::string& id, const Moment& moment, uint64_t running_id) {
  if (!id.empty()) return archive.cluster(id);
  const Result<std::vector<Cluster>> clusters = archive.clusters();
  if (!clusters.ok()) return clusters.status();
  const Result<std::optional<uint64_t>> found = cluster_by_lineage(archive, *clusters, moment, running_id);
  if (!found.ok()) return found.status();
  if (found->has_value()) return archive.cluster(base::hex(**found));
  if (running_id != 0) return archive.cluster(base::hex(running_id));
  return moment.timeline ? archive.cluster("") : current_cluster(archive, "");  // Its error describes the clusters.
}

Result<const Timeline*> choose_timeline(Archive& archive, const Cluster& cluster, const Moment& moment) {
  if (const Timeline* named = moment.timeline ? cluster.find(*moment.timeline) : nullptr) return named;
  if (!moment.timeline) {
    if (Status complete = moment.is_newest() ? check_not_emptied(archive, cluster) : Status(); !complete.ok()) return complete;
    if (cluster.timelines.size() == 1) return &cluster.timelines.front();
  }
  const Result<std::vector<Span>> spans = read_spans(archive, std::span(&cluster, 1));
  if (!spans.ok()) return spans.status();
  if (moment.timeline) {
    return Status(Code::kNotFound,
                  std::string(ambiguity_error("the backup has no timeline " + timeline_text(*moment.timeline), *spans).text()));
  }
  const Result<size_t> chosen = choose_span(*spans, moment);
  if (!chosen.ok()) return chosen.status();
  return &cluster.timelines[*chosen];
}

Status await_coverage(Archive& archive, const Moment& moment, const base::Clock& clock, Cluster* cluster) {
  if (!moment.history_from && (!moment.unix_ms || *moment.unix_ms > unix_ms(clock) + kClockSkewMs)) return {};
  asio::io_context loop;
  for (const base::Instant deadline = clock.now() + kAbandonedAfter; clock.now() < deadline;) {
    const Timeline* timeline = moment.timeline ? cluster->find(*moment.timeline) : &cluster->timelines.back();
    if (timeline == nullptr) return {};
    const Result<Span> span = read_span(archive, *timeline);
    if (!span.ok()) return span.status();
    if (covers(*span, moment) || has_ended(*span, unix_ms(clock))) return {};
    asio::steady_timer(loop, kCoveragePoll).wait();
    Result<Cluster> listed = archive.list_cluster(cluster->id);
    if (!listed.ok()) return listed.status();
    if (!listed->timelines.empty()) *cluster = std::move(*listed);
  }
  return {};
}

}  // namespace backup
