#include "backup/ancestry.h"

#include <algorithm>

#include "backup/time_text.h"
#include "base/bytes.h"

namespace backup {
namespace {

using base::Result;
using base::Status;

// Without the marker, only the times tell a rewind from a former writer that finished a chunk late. Another history starts
// at least kForeignWatchMin after the end of the previous one.
constexpr int64_t kPauseBeforeRewindMs = 2000;
constexpr int64_t kEmptyRevision = 1;

// An entry raises the revision by at most one, so a higher revision came from a snapshot.
bool has_imported_data(int64_t revision, base::Index index) {
  return revision > kEmptyRevision && static_cast<uint64_t>(revision - kEmptyRevision) > index.value();
}

bool has_lineage(const Span& span) { return span.provenance && span.provenance->writer.incarnation != 0; }

uint64_t sequence_of(const Span& span) { return span.provenance ? span.provenance->sequence : 0; }

bool shares_id_or_address(const Span& a, const Span& b) {
  if (a.cluster_id == b.cluster_id) return true;
  return a.provenance && b.provenance && a.provenance->writer.has_any_url(b.provenance->writer.member_urls);
}

// The first timeline whose data counts and whose addresses are known, if the cluster that starts with `first` is another one,
// and had no member at any address of that timeline's cluster.
const Span* find_original_elsewhere(std::span<const Span> spans, const Span& first) {
  const auto original = std::ranges::find_if(spans, [](const Span& span) { return span.provenance && !span.is_dismissed; });
  if (original == spans.end() || original->cluster_id == first.cluster_id || !first.provenance) return nullptr;
  const auto shares_address = [&](const Span& span) {
    return span.cluster_id == original->cluster_id && shares_id_or_address(span, first);
  };
  return &first < &*original || std::ranges::any_of(spans, shares_address) ? nullptr : &*original;
}

// True if `span`, which is one of `spans`, is the first of its cluster there, but was not when it started.
bool follows_pruned_timeline(const Span& span, std::span<const Span> spans) {
  return span.provenance && std::ranges::count(span.provenance->ends, span.cluster_id, &TimelineEnd::cluster_id) > 0 &&
         &span == &*std::ranges::find(spans, span.cluster_id, &Span::cluster_id);
}

bool is_restored(const Span& older, const Span& newer) {
  if (has_lineage(older) && has_lineage(newer)) {
    const ClusterIdentity& writer = newer.provenance->writer;
    return writer.is_restored && std::ranges::count(older.provenance->incarnations, writer.incarnation) == 0;
  }
  const bool has_other_log = newer.is_unrelated || older.cluster_id != newer.cluster_id;
  if (has_lineage(newer) && newer.provenance->writer.is_restored && has_other_log) return true;
  // Without a lineage, only the term or the imported data shows a restore.
  if (newer.first_term >= kRestoredTermMin) {
    return newer.first_term > older.last_term && newer.first_term.value() >= static_cast<uint64_t>(older.start_ms / 1000);
  }
  return has_imported_data(newer.first_revision, newer.first_index) &&
         !has_imported_data(older.last_revision, older.last_index);
}

bool starts_over(const Span& older, const Span& newer) {
  const bool is_behind = newer.first_revision < older.last_revision;
  const bool has_other_log = newer.is_unrelated || older.cluster_id != newer.cluster_id;
  if (has_other_log) return is_behind || !has_imported_data(newer.first_revision, newer.first_index);
  return is_behind && newer.start_ms > older.end_ms + kPauseBeforeRewindMs;
}

// The position of the timeline that the last one follows. A second writer's timeline may lie between the two.
std::optional<size_t> predecessor_of_last(std::span<const Span> spans, const Neighbours& neighbours) {
  const Span& newer = spans.back();
  const Span* previous = nullptr;  // of the same cluster
  for (size_t i = spans.size() - 1; i-- > 0;) {
    if (spans[i].cluster_id != newer.cluster_id) continue;
    if (previous != nullptr && !were_concurrent(spans[i], *previous)) break;
    if (previous == nullptr) previous = &spans[i];
    if (is_restored(spans[i], newer) || starts_over(spans[i], newer)) continue;
    const Span* replacement = find_replacement(spans[i], spans.first(spans.size() - 1));
    return replacement != nullptr ? static_cast<size_t>(replacement - spans.data()) : i;
  }
  for (size_t i = spans.size() - 1; i-- > 0;) {
    if (!were_concurrent(spans[i], newer) && !neighbours.have_written(spans[i])) return i;
  }
  return std::nullopt;
}

// A line for each cluster, by which an operator can tell a drill from the cluster that it was taken from.
std::string describe_clusters(std::span<const Span> spans) {
  std::string text;
  for (const Span& first : spans) {
    if (&first != &*std::ranges::find(spans, first.cluster_id, &Span::cluster_id)) continue;
    const Span* last = &first;
    const Span* beside = nullptr;
    for (const Span& span : spans) {
      if (span.cluster_id == first.cluster_id) last = &span;
      if (&span < &first && were_concurrent(span, first)) beside = &span;
    }
    text += "\n  " + base::hex(first.cluster_id) + ": from " + revision_text(first.first_revision, first.start_ms);
    text += " to " + revision_text(last->last_revision, last->end_ms);
    if (beside != nullptr) {
      text += "; it began while " + base::hex(beside->cluster_id) + " was running, as a drill does";
    } else if (const Span* original = find_original_elsewhere(spans, first)) {
      text += "; it ran at other addresses than " + base::hex(original->cluster_id) + ", as a drill does";
    }
  }
  return text;
}

// All timelines up to the cluster's newest one. Empty if there is nothing to compare.
Result<std::vector<Span>> read_ancestry(Archive& archive, std::span<const Cluster> clusters, uint64_t cluster_id) {
  if (clusters.size() == 1 && clusters.front().timelines.size() == 1) return std::vector<Span>();
  Result<std::vector<Span>> spans = read_spans(archive, clusters);
  while (spans.ok() && !spans->empty() && spans->back().cluster_id != cluster_id) spans->pop_back();
  return spans;
}

}  // namespace

StartOrder::StartOrder(std::span<const Span> spans) {
  for (const Span& span : spans) {
    if (span.provenance && span.provenance->ends.size() < kProvenanceItemsMax) complete_.push_back(&*span.provenance);
  }
  std::ranges::sort(complete_, std::greater<>(), &Provenance::sequence);
}

// A provenance lists a bounded number of timelines, so the searches for all timelines together are linear.
StartOrder::Start StartOrder::start_of(const Span& span) const {
  if (span.provenance) return {span.provenance->sequence, span.start_ms};
  const auto is_span = [&span](const TimelineEnd& end) { return is_same_timeline(end, span); };
  const auto had_not_seen = [&is_span](const Provenance* other) { return std::ranges::none_of(other->ends, is_span); };
  const auto last = std::ranges::find_if(complete_, had_not_seen);
  return {last == complete_.end() ? 0 : (*last)->sequence, span.start_ms};
}

bool StartOrder::is_before(const Span& a, const Span& b) const {
  const bool began_together = a.provenance && b.provenance && sequence_of(a) == sequence_of(b);
  return !began_together && start_of(a) < start_of(b);
}

Neighbours::Neighbours(Span own, std::span<const Span> spans, const std::function<bool(const Span&)>& is_running)
    : own_(std::move(own)) {
  for (const Span& span : spans) {
    if (span.cluster_id != own_.cluster_id && is_running(span)) running_.push_back(span);
  }
}

// A timeline that overlaps any of the own ones also overlaps the own one that started right before or after it.
Neighbours::Neighbours(std::span<const Span> spans) : own_(spans.back()) {
  size_t after_own = 0;
  for (size_t next_own = 0; next_own < spans.size(); ++next_own) {
    if (!shares_id_or_address(spans[next_own], own_)) continue;
    // Pruning removes the overlaps, but it happens only while the cluster misses nobody's data.
    const bool is_pruned = after_own < next_own && follows_pruned_timeline(spans[next_own], spans);
    for (const Span& other : spans.subspan(after_own, next_own - after_own)) {
      const bool began_beside = after_own > 0 && were_concurrent(spans[after_own - 1], other);
      if (is_pruned || began_beside || were_concurrent(other, spans[next_own])) running_.push_back(other);
    }
    after_own = next_own + 1;
  }
}

bool Neighbours::have_written(const Span& span) const {
  const auto is_writer = [&span](const Span& other) { return shares_id_or_address(span, other); };
  return !is_writer(own_) && std::ranges::any_of(running_, is_writer);
}

Result<std::vector<Span>> read_spans(std::span<const Cluster> clusters, const SpanReader& span_of) {
  std::vector<Span> spans;
  for (const Cluster& cluster : clusters) {
    for (const Timeline& timeline : cluster.timelines) {
      Result<Span> span = span_of(timeline);
      if (!span.ok()) return span.status();
      spans.push_back(std::move(*span));
    }
  }
  // Within a cluster the ids give the order, whatever the clocks said.
  using Start = StartOrder::Start;
  const StartOrder order(spans);
  std::vector<std::pair<Start, Span>> by_start;
  Start latest;
  for (const Span& span : spans) {
    if (!by_start.empty() && by_start.back().second.cluster_id != span.cluster_id) latest = {};
    latest = std::max(latest, order.start_of(span));
    by_start.emplace_back(latest, span);
  }
  std::ranges::stable_sort(by_start, {}, &std::pair<Start, Span>::first);
  spans.clear();
  for (const auto& [start, span] : by_start) spans.push_back(span);
  return spans;
}

Result<std::vector<Span>> read_spans(Archive& archive, std::span<const Cluster> clusters) {
  return read_spans(clusters, [&archive](const Timeline& timeline) { return read_span(archive, timeline); });
}

Provenance next_provenance(const ClusterIdentity& writer, std::span<const Span> spans) {
  Provenance out{writer, 1};
  const auto add = [&out](uint64_t incarnation) {
    if (std::ranges::count(out.incarnations, incarnation) == 0) out.incarnations.push_back(incarnation);
  };
  for (const Span& span : spans) {
    out.sequence = std::max(out.sequence, sequence_of(span) + 1);
    out.ends.push_back({span.cluster_id, span.id, span.last_index, span.end_ms});
    if (span.provenance) std::ranges::for_each(span.provenance->incarnations, add);
  }
  add(writer.incarnation);
  return out;
}

bool loses_data(const Span& older, const Span& newer) {
  return older.last_revision > kEmptyRevision && !older.is_dismissed && !is_restored(older, newer) && starts_over(older, newer);
}

const Span* find_replacement(const Span& older, std::span<const Span> spans) {
  const StartOrder order(spans);
  const Span* found = nullptr;
  for (const Span& span : spans) {
    if (span.is_dismissed || !is_restored(older, span)) continue;
    const bool has_same_id = span.cluster_id == older.cluster_id;
    const Span& first = has_same_id ? span : *std::ranges::find(spans, span.cluster_id, &Span::cluster_id);
    if (order.is_before(older, first) && !were_concurrent(older, first)) found = &span;
  }
  return found;
}

Result<std::optional<Span>> find_replacement(Archive& archive, const Span& older) {
  const Result<std::vector<Cluster>> clusters = archive.clusters();
  if (!clusters.ok()) return clusters.status();
  const auto is_later = [&older](const Timeline& timeline) { return timeline.id > older.id; };
  if (clusters->size() == 1 && std::ranges::none_of(clusters->front().timelines, is_later)) return std::optional<Span>();
  const Result<std::vector<Span>> spans = read_spans(archive, *clusters);
  if (!spans.ok()) return spans.status();
  const Span* found = find_replacement(older, *spans);
  return found != nullptr ? std::optional(*found) : std::nullopt;
}

std::optional<Rewind> find_rewind(std::span<const Span> spans) {
  if (spans.empty()) return std::nullopt;
  Neighbours neighbours(spans);
  std::optional<Rewind> found;
  while (spans.size() > 1) {
    const std::optional<size_t> before = predecessor_of_last(spans, neighbours);
    if (!before) break;
    const Span &older = spans[*before], &newer = spans.back();
    if (older.is_dismissed || is_restored(older, newer)) break;
    if (loses_data(older, newer) && (!found || older.last_revision > found->lost.last_revision)) found = Rewind{older, newer};
    spans = spans.first(*before + 1);
    if (!shares_id_or_address(older, newer)) neighbours = Neighbours(spans);
  }
  return found;
}

Result<std::optional<Rewind>> find_rewind(Archive& archive, uint64_t cluster_id) {
  const Result<std::vector<Cluster>> clusters = archive.clusters();
  if (!clusters.ok()) return clusters.status();
  const Result<std::vector<Span>> spans = read_ancestry(archive, *clusters, cluster_id);
  if (!spans.ok()) return spans.status();
  std::optional<Rewind> found = find_rewind(*spans);
  if (found) found->is_url_shared = clusters->size() > 1;
  return found;
}

std::string rewind_text(const Rewind& rewind) {
  const Span& lost = rewind.lost;
  const bool is_only_cluster = !rewind.is_url_shared && lost.cluster_id == rewind.start_over.cluster_id;
  const std::string cluster = is_only_cluster ? "" : " --cluster-id " + base::hex(lost.cluster_id);
  const std::string successor = is_only_cluster ? "" : " --cluster-id " + base::hex(rewind.start_over.cluster_id);
  return "the cluster is behind its backup: it started empty or on old volumes, without the backup's data up to " +
         revision_text(lost.last_revision, lost.end_ms) + "; restore that with" + cluster + " --timeline " +
         timeline_text(lost.id) + ", or give it up with `etcdutl backup dismiss URL" + successor + "`";
}

Result<std::vector<Span>> dismiss_lost_timelines(Archive& archive, uint64_t cluster_id) {
  const Result<std::vector<Cluster>> clusters = archive.clusters();
  if (!clusters.ok()) return clusters.status();
  Result<std::vector<Span>> spans = read_ancestry(archive, *clusters, cluster_id);
  if (!spans.ok()) return spans;
  std::vector<Span> dismissed;
  while (const std::optional<Rewind> rewind = find_rewind(*spans)) {
    const Neighbours neighbours(*spans);
    // The earlier ones too, or they would count as lost once this one is pruned.
    for (Span& span : *spans) {
      const bool is_lost = is_same_timeline(span, rewind->lost);
      const bool is_foreign = were_concurrent(span, rewind->start_over) || neighbours.have_written(span);
      if (!span.is_dismissed && (is_lost || !is_foreign)) {
        const std::string name = file_name(span.cluster_id, span.id, kDismissedMarker);
        if (Status written = archive.store().replace(name, "\n"); !written.ok()) return written;
        span.is_dismissed = true;
        dismissed.push_back(span);
      }
      if (is_lost) break;
    }
  }
  return dismissed;
}

bool has_one_successor(std::span<const Span> spans) {
  size_t first = spans.size();  // of the last cluster's timelines at the end
  while (first > 0 && spans[first - 1].cluster_id == spans.back().cluster_id) --first;
  if (first == 0) return true;
  const Span &older = spans[first - 1], &newer = spans[first];
  const auto is_rival = [&newer](const Span& span) {
    return span.cluster_id != newer.cluster_id && were_concurrent(span, newer);
  };
  const StartOrder order(spans);
  // Where only the clocks order two restored clusters, their revisions must agree: a restore raises it above all in the backup.
  const auto may_be_later = [&](const Span& span) {
    if (span.provenance && newer.provenance) return span.cluster_id != newer.cluster_id && !order.is_before(span, newer);
    return span.cluster_id != newer.cluster_id && !span.is_dismissed && span.first_term >= kRestoredTermMin &&
           span.first_revision > newer.first_revision;
  };
  return (older.is_dismissed || is_restored(older, newer)) && std::ranges::none_of(spans, is_rival) &&
         std::ranges::none_of(spans, may_be_later);
}

Status check_not_drill(std::span<const Span> spans, uint64_t cluster_id) {
  if (find_original_elsewhere(spans, *std::ranges::find(spans, cluster_id, &Span::cluster_id)) == nullptr) return {};
  return Status(base::Code::kInvalidArgument, "nothing shows whether cluster " + base::hex(cluster_id) +
                                                  " was a drill; choose one with --cluster-id:" + describe_clusters(spans));
}

Result<Cluster> current_cluster(Archive& archive, const std::string& id) {
  Result<Cluster> named = archive.cluster(id);
  if (!id.empty() || named.status().code() != base::Code::kInvalidArgument) return named;
  const Result<std::vector<Cluster>> clusters = archive.clusters();
  if (!clusters.ok()) return clusters.status();
  const Result<std::vector<Span>> spans = read_spans(archive, *clusters);
  if (!spans.ok()) return spans.status();
  if (!spans->empty() && has_one_successor(*spans)) return archive.cluster(base::hex(spans->back().cluster_id));
  return Status(base::Code::kInvalidArgument, std::string(named.status().text()) + describe_clusters(*spans));
}

}  // namespace backup
