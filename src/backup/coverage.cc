#include "backup/coverage.h"

#include <algorithm>
#include <utility>

#include "backup/time_text.h"

namespace backup {
namespace {

using base::Code;
using base::Result;
using base::Status;

// A former writer may finish a file just after the next timeline has started.
constexpr int64_t kHandOverMs = 2000;
constexpr size_t kDamagedHeadersMax = 16;  // skipped at each end of a timeline

// A heartbeat is all header, so that it can be read without a key. It reuses two fields that only chunks need.
Header heartbeat_header(const Heartbeat& heartbeat) {
  Header header;
  header.kind = Kind::kHeartbeat;
  header.cluster_id = heartbeat.cluster_id;
  header.timeline = heartbeat.timeline;
  header.first = header.last = heartbeat.index;
  header.revision = heartbeat.revision;
  header.unix_ms = heartbeat.unix_ms;
  header.level = heartbeat.stopped ? 1 : 0;
  header.clock_epoch = static_cast<uint64_t>(heartbeat.previous_end_ms);
  return header;
}

Heartbeat heartbeat_of(const Header& header) {
  return {header.cluster_id,
          header.timeline,
          header.last,
          header.revision,
          header.unix_ms,
          header.level != 0,
          static_cast<int64_t>(header.clock_epoch)};
}

class StringSink final : public Sink {
 public:
  explicit StringSink(std::string& bytes) : bytes_(bytes) {}
  Status append(std::string_view bytes) override {
    bytes_ += bytes;
    return {};
  }
  Status finish() override { return {}; }

 private:
  std::string& bytes_;
};

// The first (or last) header among `files` that can be read; nullopt if there is none.
Result<std::optional<Header>> end_header(Archive& archive, const std::vector<ArchiveFile>& files, bool last, bool* encrypted) {
  for (size_t i = 0; i < std::min(files.size(), kDamagedHeadersMax); ++i) {
    uint32_t key_id = 0;
    const Result<Header> header = archive.peek(files[last ? files.size() - 1 - i : i].name, &key_id);
    *encrypted = *encrypted || key_id != 0;
    if (header.ok()) return std::optional(*header);
    if (header.status().code() != Code::kDataLoss && header.status().code() != Code::kNotFound) return header.status();
  }
  return std::optional<Header>();
}

// Where `older` ended when `newer` started, if they have different writers. Null if that is unknown.
const TimelineEnd* recorded_end(const Span& older, const Span& newer) {
  if (!newer.provenance) return nullptr;
  const bool is_other_incarnation =
      older.provenance && older.provenance->writer.incarnation != newer.provenance->writer.incarnation;
  if (older.cluster_id == newer.cluster_id && !is_other_incarnation) return nullptr;
  for (const TimelineEnd& end : newer.provenance->ends) {
    if (is_same_timeline(end, older)) return &end;
  }
  return nullptr;
}

}  // namespace

std::string span_text(const Span& span) {
  return timeline_text(span.id) + " from " + revision_text(span.first_revision, span.start_ms) + " to " +
         revision_text(span.last_revision, span.end_ms);
}

bool has_ended(const Span& span, int64_t now_ms) { return span.stopped || now_ms - span.end_ms >= to_ms(kAbandonedAfter); }

Status write_heartbeat(Archive& archive, const Heartbeat& heartbeat) {
  const Header header = heartbeat_header(heartbeat);
  std::string bytes;
  VERIFY(Writer(std::make_unique<StringSink>(bytes), header, archive.keys().current()).finish().ok());
  return archive.store().replace(file_name(header), bytes);
}

Result<Heartbeat> read_heartbeat(Archive& archive, uint64_t cluster_id, const TimelineId& timeline) {
  Heartbeat identity;
  identity.cluster_id = cluster_id;
  identity.timeline = timeline;
  const Result<Header> header = archive.verify(file_name(heartbeat_header(identity)));
  if (!header.ok()) return header.status();
  return heartbeat_of(*header);
}

Result<Span> read_span(Archive& archive, const Timeline& timeline) {
  Span span;
  span.cluster_id = timeline.cluster_id;
  span.id = timeline.id;
  span.is_unrelated = timeline.is_unrelated;
  span.is_dismissed = timeline.is_dismissed;
  Result<std::optional<Provenance>> provenance = archive.provenance(timeline);
  if (!provenance.ok()) return provenance.status();
  span.provenance = std::move(*provenance);
  Result<std::optional<Header>> first = end_header(archive, timeline.copies, false, &span.encrypted);
  span.has_copy = first.ok() && first->has_value();
  if (first.ok() && !span.has_copy) first = end_header(archive, timeline.chunks, false, &span.encrypted);
  if (!first.ok()) return first.status();
  span.has_plain_files = first->has_value() && !span.encrypted;
  if (const std::optional<Header>& header = *first) {
    span.start_ms = header->unix_ms;
    span.first_revision = header->revision;
    span.first_index = header->last;
    span.first_term = std::max(header->writer_term, header->last_term);
  }
  std::vector<ArchiveFile> heartbeats;
  if (timeline.heartbeat) heartbeats.push_back(*timeline.heartbeat);
  for (const std::vector<ArchiveFile>* files : {&timeline.copies, &timeline.chunks, &std::as_const(heartbeats)}) {
    const Result<std::optional<Header>> read = end_header(archive, *files, true, &span.encrypted);
    if (!read.ok()) return read.status();
    const std::optional<Header>& header = *read;
    if (!header) continue;
    span.end_ms = std::max(span.end_ms, header->unix_ms);
    span.last_revision = std::max(span.last_revision, header->revision);
    if (header->kind == Kind::kHeartbeat) {
      const Heartbeat heartbeat = heartbeat_of(*header);
      span.stopped = heartbeat.stopped && heartbeat.index >= span.last_index;
      span.previous_end_ms = heartbeat.previous_end_ms;
    }
    span.last_index = std::max(span.last_index, header->last);
    span.last_term = std::max({span.last_term, header->writer_term, header->last_term});
  }
  return span;
}

bool were_concurrent(const Span& older, const Span& newer) {
  if (const TimelineEnd* end = recorded_end(older, newer)) return older.last_index > end->index || older.end_ms > end->unix_ms;
  // previous_end_ms keeps a restored cluster whose clock is behind from looking like a second writer.
  return newer.start_ms != 0 && older.end_ms > std::max(newer.start_ms, newer.previous_end_ms) + kHandOverMs;
}

Status two_writers_error(const Span& older, const Span& newer) {
  return Status(Code::kInvalidArgument,
                "two clusters with the same id wrote to this URL at the same time; choose one with --timeline: " +
                    span_text(older) + ", or " + span_text(newer));
}

Status check_not_emptied(Archive& archive, const Cluster& cluster) {
  if (!cluster.emptied) return {};
  const Result<Span> emptied = read_span(archive, *cluster.emptied);
  const Result<Span> newest = emptied.ok() ? read_span(archive, cluster.timelines.back()) : emptied;
  if (!newest.ok()) return newest.status();
  // A writer may have abandoned the new timeline and continued the old one.
  if (newest->end_ms > std::max(emptied->end_ms, emptied->previous_end_ms)) return {};
  return Status(Code::kDataLoss, "the newest timeline, " + timeline_text(emptied->id) +
                                     ", has no full copy and no log; for the end of the previous one, try --revision " +
                                     std::to_string(newest->last_revision));
}

Result<Span> highest_span(Archive& archive) {
  Result<std::vector<Cluster>> clusters = archive.clusters();
  if (!clusters.ok()) return clusters.status();
  Span highest;
  for (Cluster& cluster : *clusters) {
    if (cluster.emptied) cluster.timelines.push_back(*cluster.emptied);
    for (const Timeline& timeline : cluster.timelines) {
      const Result<Span> span = read_span(archive, timeline);
      if (!span.ok()) return span.status();
      if (span->last_revision >= highest.last_revision) highest = *span;
    }
  }
  return highest;
}

}  // namespace backup
