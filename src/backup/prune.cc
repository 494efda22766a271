#include "backup/prune.h"

#include <map>

#include "backup/lineage.h"

namespace backup {
namespace {

using base::Index;
using base::Result;
using base::Status;

// The index of the newest sound copy from before `unix_ms`. Sets `read_error` if a copy could not be read.
std::optional<Index> copy_to_keep(Archive& archive, const Timeline& timeline, int64_t unix_ms, Status* read_error) {
  for (size_t i = timeline.copies.size(); i-- > 0;) {
    const ArchiveFile& copy = timeline.copies[i];
    Result<Header> header = archive.header(copy.name);
    if (header.ok() && header->unix_ms > unix_ms) continue;
    if (header.ok()) header = archive.verify(copy.name);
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
  if (timeline.is_unrelated) names->push_back(file_name(timeline.cluster_id, timeline.id, kUnrelatedMarker));
  if (timeline.is_dismissed) names->push_back(file_name(timeline.cluster_id, timeline.id, kDismissedMarker));
}

}  // namespace

Result<uint64_t> prune(Archive& archive, const Cluster& cluster, int64_t unix_ms) {
  const Result<std::optional<Rewind>> rewind = find_rewind(archive, cluster.id);
  if (!rewind.ok()) return rewind.status();
  if (const std::optional<Rewind>& found = *rewind) {
    return Status(base::Code::kFailedPrecondition, "nothing is pruned while " + rewind_text(*found));
  }
  std::map<TimelineId, Index> keep;
  Status read_error;
  for (const Timeline& timeline : cluster.timelines) {
    if (const std::optional<Index> copy = copy_to_keep(archive, timeline, unix_ms, &read_error)) keep[timeline.id] = *copy;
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
