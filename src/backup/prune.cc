#include "backup/prune.h"

#include <algorithm>
#include <map>

#include "backup/ancestry.h"
#include "backup/time_text.h"

namespace backup {
namespace {

using base::Index;
using base::Result;
using base::Status;

// The times of the full copies, by name, without those that are in the future or before an earlier copy's. So they ascend with
// the order of the copies. Sets `read_error` if a copy could not be read.
std::map<std::string, int64_t> credible_times(Archive& archive, const Cluster& cluster, int64_t now_ms, Status* read_error) {
  std::map<std::string, int64_t> times;
  int64_t latest = INT64_MIN;
  for (const Timeline& timeline : cluster.timelines) {
    for (const ArchiveFile& copy : timeline.copies) {
      const Result<Header> header = archive.header(copy.name);
      if (!header.ok() && read_error->ok()) *read_error = header.status();
      if (header.ok() && header->unix_ms >= latest && header->unix_ms <= now_ms) times[copy.name] = latest = header->unix_ms;
    }
  }
  return times;
}

// The index of the newest sound copy from before `unix_ms`. Sets `read_error` if a copy could not be read.
std::optional<Index> copy_to_keep(Archive& archive, const Timeline& timeline, const std::map<std::string, int64_t>& times,
                                  int64_t unix_ms, Status* read_error) {
  for (size_t i = timeline.copies.size(); i-- > 0;) {
    const ArchiveFile& copy = timeline.copies[i];
    const auto time = times.find(copy.name);
    if (time == times.end() || time->second > unix_ms) continue;
    const Result<Header> header = archive.verify(copy.name);
    if (header.ok()) return copy.first;
    if (read_error->ok()) *read_error = header.status();
  }
  return std::nullopt;
}

// Copies come first, so that an interrupted run leaves no copy without its chunks.
void add_files_before(const Timeline& timeline, Index oldest_copy, std::vector<std::string>* names) {
  for (const ArchiveFile& copy : timeline.copies) {
    if (copy.first < oldest_copy) names->push_back(copy.name);
  }
  for (size_t i = 0; i < timeline.chunk_after(oldest_copy); ++i) names->push_back(timeline.chunks[i].name);
}

void add_all_files(const Timeline& timeline, std::vector<std::string>* names) {
  if (timeline.heartbeat) names->push_back(timeline.heartbeat->name);
  for (const ArchiveFile& copy : timeline.copies) names->push_back(copy.name);
  for (const ArchiveFile& file : timeline.superseded) names->push_back(file.name);
  for (const ArchiveFile& chunk : timeline.chunks) names->push_back(chunk.name);
  if (timeline.provenance) names->push_back(timeline.provenance->name);
  if (timeline.is_unrelated) names->push_back(file_name(timeline.cluster_id, timeline.id, kUnrelatedMarker));
  if (timeline.is_dismissed) names->push_back(file_name(timeline.cluster_id, timeline.id, kDismissedMarker));
}

}  // namespace

int64_t retention_start(Archive& archive, const Cluster& cluster, const Retention& retention) {
  Status ignored;  // A missing time only lengthens an interval.
  std::vector<int64_t> times;
  for (const auto& [name, time] : credible_times(archive, cluster, retention.now_ms, &ignored)) times.push_back(time);
  std::ranges::sort(times, std::greater());
  int64_t start = retention.now_ms - retention.keep_ms, later = retention.now_ms;
  for (const int64_t time : times) {
    if (later <= start) break;
    const int64_t unobserved_until = std::min(later, retention.now_ms - retention.observed_ms);
    if (unobserved_until - time > to_ms(kCopyGapMax) && unobserved_until > start) start -= unobserved_until - time;
    later = time;
  }
  return start;
}

Result<uint64_t> prune(Archive& archive, const Cluster& cluster, int64_t unix_ms, int64_t now_ms) {
  const Result<std::optional<Rewind>> rewind = find_rewind(archive, cluster.id);
  if (!rewind.ok()) return rewind.status();
  if (const std::optional<Rewind>& found = *rewind) {
    return Status(base::Code::kFailedPrecondition, "nothing is pruned while " + rewind_text(*found));
  }
  std::map<TimelineId, Index> keep;
  Status read_error;
  const std::map<std::string, int64_t> times = credible_times(archive, cluster, now_ms, &read_error);
  for (const Timeline& timeline : cluster.timelines) {
    if (const std::optional<Index> copy = copy_to_keep(archive, timeline, times, unix_ms, &read_error))
      keep[timeline.id] = *copy;
  }
  if (keep.empty() && !read_error.ok()) return read_error;
  std::vector<std::string> names;
  for (const Timeline& timeline : cluster.timelines) {
    if (!keep.empty() && timeline.id < keep.rbegin()->first) {
      const Result<Span> span = read_span(archive, timeline);
      if (!span.ok()) return span.status();
      if (span->end_ms <= unix_ms) {
        add_all_files(timeline, &names);
        continue;
      }
    }
    if (const auto oldest_copy = keep.find(timeline.id); oldest_copy != keep.end())
      add_files_before(timeline, oldest_copy->second, &names);
  }
  for (const std::string& name : names) {
    Status removed = archive.store().remove(name);
    if (!removed.ok() && removed.code() != base::Code::kNotFound) return removed;
  }
  return uint64_t{names.size()};
}

}  // namespace backup
