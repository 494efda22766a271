#include "backup/live/auditor.h"

#include <algorithm>
#include <set>

namespace backup {
namespace {

using base::Code;
using base::Result;
using base::Status;

constexpr size_t kConflictCandidatesMax = 4;  // only the newest timelines are looked at

// The newest full copy, if any, followed by the chunks that a restore from it reads. Without a copy, the last chunk.
std::vector<ArchiveFile> needed_files(const Timeline& timeline) {
  if (timeline.copies.empty()) return {timeline.chunks.back()};
  std::vector<ArchiveFile> files{timeline.copies.back()};
  const auto first = static_cast<ptrdiff_t>(timeline.chunk_after(files.front().first));
  files.insert(files.end(), timeline.chunks.begin() + first, timeline.chunks.end());
  return files;
}

// Changes whenever the timeline is pruned or gets its first full copy.
std::string start_of_listing(const Timeline& timeline) { return timeline.copies.empty() ? "" : timeline.copies.front().name; }

// Also changes whenever the timeline grows or is dismissed.
std::string ends_of_listing(const Timeline& timeline) {
  return start_of_listing(timeline) + (timeline.is_dismissed ? "dismissed" : "") +
         (timeline.copies.empty() ? "" : timeline.copies.back().name) +
         (timeline.chunks.empty() ? "" : timeline.chunks.back().name) + (timeline.heartbeat ? timeline.heartbeat->version : "");
}

Status replaced_error(const std::string& name) {
  return Status(Code::kDataLoss, "the backup file " + name + " was truncated or replaced after it was written");
}

}  // namespace

AuditResult Auditor::run(Archive& archive, const AuditRequest& request) {
  AuditResult result;
  result.failure = audit(archive, request, result);
  if (result.failure.code() == Code::kNotFound) {
    // A file was merged or removed after the listing. The next listing shows whether it is missing.
    result = AuditResult();
    result.failure = audit(archive, request, result);
  }
  if (result.failure.ok()) result.failure = archive.key_file_status();
  return result;
}

Status Auditor::audit(Archive& archive, const AuditRequest& request, AuditResult& result) {
  const Result<std::vector<Cluster>> clusters = archive.clusters();
  if (!clusters.ok()) return clusters.status();
  std::erase_if(spans_, [&clusters](const auto& cached) {
    const auto listed = std::ranges::find(*clusters, cached.first.first, &Cluster::id);
    return listed == clusters->end() || listed->find(cached.first.second) == nullptr;
  });
  const auto own = std::ranges::find(*clusters, request.cluster_id, &Cluster::id);
  const Cluster none{request.cluster_id, {}};
  const Cluster* cluster = own == clusters->end() ? &none : &*own;
  for (const Timeline& each : cluster->timelines) result.listed_files += each.chunks.size() + each.superseded.size();
  const Timeline* timeline = cluster->timelines.empty() ? nullptr : &cluster->timelines.back();
  if (request.timeline) timeline = cluster->find(*request.timeline);
  const std::vector<ArchiveFile> needed = timeline == nullptr ? std::vector<ArchiveFile>() : needed_files(*timeline);
  Archive::Names names;
  for (const ArchiveFile& file : needed) names.insert(file.name);
  std::erase_if(files_, [&names](const auto& file) { return !names.contains(file.first); });
  if (scrub_reader_ != nullptr && (!request.reads_contents || !names.contains(scrub_reader_->name()))) scrub_reader_.reset();
  if (timeline == nullptr) {
    result.damage = Status(Code::kDataLoss, "the cluster's current backup is not at this member's --backup-url");
    return {};
  }
  for (const ArchiveFile& file : needed) {
    if (Status inspected = inspect(archive, file, request); !inspected.ok()) return inspected;
  }
  if (Status read = request.reads_contents ? scrub(archive, needed, request) : Status(); !read.ok()) return read;
  check_restorable(*timeline, needed, request, result);
  if (Status complete = result.damage.ok() ? check_not_emptied(archive, *cluster) : Status(); !complete.ok()) {
    if (complete.code() != Code::kDataLoss) return complete;
    result.damage = std::move(complete);
  }
  // Only the start of our own timeline matters, so its span is not read again as it grows.
  const Result<Span> span = span_of(archive, *timeline, start_of_listing(*timeline));
  if (!span.ok()) return span.status();
  result.span = *span;
  if (Status checked = check_ancestry(archive, *clusters, request.unix_ms, result); !checked.ok()) return checked;
  return find_conflicting_timeline(archive, *cluster, *timeline, result);
}

// --- reading files ---

// Opens a file unless it is known and unchanged. Damage is recorded in files_; errors are the store's.
Status Auditor::inspect(Archive& archive, const ArchiveFile& listed, const AuditRequest& request) {
  const auto cached = files_.find(listed.name);
  const bool is_new = cached == files_.end();
  File file = is_new ? File() : cached->second;
  const bool is_small = listed.size_bytes <= kSmallFileBytes;
  if (!is_new && file.size_bytes == listed.size_bytes && file.version == listed.version) {
    const bool has_key = file.key_id == 0 || archive.keys().find(file.key_id) != nullptr;
    // Damage deep inside a large file would not be found again by opening it.
    if (file.damage.ok() ? has_key : file.damage.code() == Code::kDataLoss && !is_small) return {};
  }
  if (scrub_reader_ != nullptr && scrub_reader_->name() == listed.name) scrub_reader_.reset();
  const bool is_resized = !is_new && file.damage.ok() && file.size_bytes != listed.size_bytes;
  // Only the writer can be sure that it did not miss a legitimate removal and rewrite of this name.
  if (!request.reads_contents) file.digest.clear();
  file.size_bytes = listed.size_bytes;
  file.version = listed.version;
  file.verified_at.reset();
  const Result<std::unique_ptr<Reader>> reader = archive.read(listed.name);
  if (!reader.ok() && !is_unreadable(reader.status())) return reader.status();
  file.damage = reader.status();
  if (reader.ok()) {
    file.header = (*reader)->header();
    file.key_id = (*reader)->key_id();
    if (is_small) {
      uint64_t budget = UINT64_MAX;
      bool finished = false;
      if (Status read = read_blocks(**reader, file, request.now, &budget, &finished); !read.ok()) return read;
    } else if (is_resized && request.reads_contents) {
      file.damage = replaced_error(listed.name);
    } else if (is_new && file.header.kind == Kind::kCopy && file.header.last == request.verified_copy) {
      file.verified_at = request.now;
    }
  }
  files_[listed.name] = std::move(file);
  return {};
}

// Reads until the end of the file, damage, or the end of `budget`.
Status Auditor::read_blocks(Reader& reader, File& file, base::Instant now, uint64_t* budget, bool* finished) {
  while (*budget > 0 && !*finished) {
    const Result<Block> block = reader.next_block();
    if (!block.ok() && !is_unreadable(block.status())) return block.status();
    *finished = !block.ok() || block->size == 0;
    if (block.ok()) *budget -= std::min<uint64_t>(*budget, block->packed.size());
    file.damage = block.status();
  }
  if (!*finished || !file.damage.ok()) return {};
  file.verified_at = now;
  if (file.digest.empty()) file.digest = reader.digest();
  if (file.digest != reader.digest()) file.damage = replaced_error(reader.name());
  return {};
}

// Files that were never read come first, then the full copy, then the chunk that was verified longest ago.
Status Auditor::scrub(Archive& archive, const std::vector<ArchiveFile>& needed, const AuditRequest& request) {
  uint64_t total_bytes = 0;
  for (const ArchiveFile& file : needed) total_bytes += file.size_bytes;
  const base::Instant due_before =
      request.now - std::max<base::Duration>(kScrubIntervalMin, std::chrono::seconds(total_bytes / kScrubBytesPerSecond));
  std::vector<std::string> queue;
  for (const ArchiveFile& listed : needed) {
    const File& file = files_.at(listed.name);
    if (file.damage.ok() && (!file.verified_at || *file.verified_at <= due_before)) queue.push_back(listed.name);
  }
  std::ranges::stable_sort(queue, {}, [this](const std::string& name) {
    const File& file = files_.at(name);
    const bool is_open = scrub_reader_ != nullptr && scrub_reader_->name() == name;
    return std::tuple(!is_open, file.verified_at.has_value(), file.header.kind != Kind::kCopy, file.verified_at);
  });
  uint64_t first_read_budget = kFirstReadBytesMax, scrub_budget = kScrubBytesMax;
  size_t scrubbed_files = 0;
  for (const std::string& name : queue) {
    File& file = files_.at(name);
    uint64_t& budget = file.verified_at ? scrub_budget : first_read_budget;
    if (budget == 0 || (file.verified_at && ++scrubbed_files > kScrubbedFilesMax)) break;
    Result<std::unique_ptr<Reader>> reader = std::move(scrub_reader_);
    if (*reader == nullptr || (*reader)->name() != name) reader = archive.read(name);
    if (!reader.ok()) {
      if (!is_unreadable(reader.status())) return reader.status();
      file.damage = reader.status();
      continue;
    }
    bool finished = false;
    if (Status read = read_blocks(**reader, file, request.now, &budget, &finished); !read.ok()) return read;
    if (finished) continue;
    scrub_reader_ = std::move(*reader);
    break;
  }
  return {};
}

// --- the verdict ---

// Follows the files as a replay does.
void Auditor::check_restorable(const Timeline& timeline, const std::vector<ArchiveFile>& needed, const AuditRequest& request,
                               AuditResult& result) {
  const File& last = files_.at(needed.back().name);
  result.last_chunk_entry = timeline.chunks.empty() ? timeline.id.start : last.header.last;
  result.is_tail_sound = (timeline.chunks.empty() || last.damage.ok()) && result.last_chunk_entry >= request.reach;
  if (!timeline.copies.empty()) result.newest_copy = timeline.copies.back().first;
  if (timeline.copies.empty() || result.newest_copy < request.copy) {
    result.damage = Status(Code::kDataLoss, "the newest full copy of timeline " + timeline_text(timeline.id) + " is missing");
    return;
  }
  const File& copy = files_.at(needed.front().name);
  result.has_unread_copy = request.reads_contents && copy.damage.ok() && !copy.verified_at;
  result.damage = copy.damage;
  result.end = copy.header;
  for (size_t i = 1; i < needed.size() && result.damage.ok(); ++i) {
    const File &before = files_.at(needed[i - 1].name), &chunk = files_.at(needed[i].name);
    result.damage = !chunk.damage.ok() ? chunk.damage
                    : i == 1           ? check_first_chunk(copy.header, chunk.header)
                                       : check_follows(before.header, before.digest, chunk.header);
    if (result.damage.ok() && chunk.header.last > result.end.last) result.end = chunk.header;
  }
  if (result.damage.ok() && result.end.last < request.reach) {
    result.damage = Status(Code::kDataLoss, "the end of the backup is missing: it has entries up to " +
                                                std::to_string(result.end.last.value()) + " instead of " +
                                                std::to_string(request.reach.value()));
  }
}

Result<Span> Auditor::span_of(Archive& archive, const Timeline& timeline, const std::string& listing) {
  const auto cached = spans_.find({timeline.cluster_id, timeline.id});
  if (cached != spans_.end() && cached->second.listing == listing) return cached->second.span;
  Result<Span> span = read_span(archive, timeline);
  if (span.ok() && !span->has_plain_files && archive.keys().current().id != 0 && !timeline.chunks.empty()) {
    // The first chunk may be older than the first copy.
    uint32_t key_id = 0;
    const Status read = archive.peek(timeline.chunks.front().name, &key_id).status();
    if (!read.ok() && !is_unreadable(read)) return read;
    span->has_plain_files = read.ok() && key_id == 0;
  }
  if (span.ok()) spans_[{timeline.cluster_id, timeline.id}] = {listing, *span};
  return span;
}

Status Auditor::check_ancestry(Archive& archive, const std::vector<Cluster>& clusters, int64_t now_ms, AuditResult& result) {
  const Span& own = result.span;
  Result<std::vector<Span>> spans = read_spans(clusters, [&](const Timeline& timeline) -> Result<Span> {
    return is_same_timeline(timeline, own) ? Result<Span>(own) : span_of(archive, timeline, ends_of_listing(timeline));
  });
  if (!spans.ok()) return spans.status();
  while (!is_same_timeline(spans->back(), own)) spans->pop_back();
  std::set<uint64_t> related{own.cluster_id};
  for (const Span& span : *spans) {
    const Span* replacement = span.cluster_id == own.cluster_id ? find_replacement(span, *spans) : nullptr;
    if (replacement != nullptr) related.insert(replacement->cluster_id);
  }
  // An idle neighbour at this URL looks like a predecessor until its next heartbeat.
  const auto is_running = [&](const Span& span) { return !related.contains(span.cluster_id) && !has_ended(span, now_ms); };
  const Neighbours neighbours(own, *spans, is_running);
  std::erase_if(*spans, [&](const Span& span) {
    return is_running(span) || (!related.contains(span.cluster_id) && neighbours.have_written(span));
  });
  for (const Span& span : *spans) {
    if (!span.has_plain_files || archive.keys().current().id == 0) continue;
    result.plain_folders.push_back(file_name(span.cluster_id, span.id, ""));
  }
  result.rewind = find_rewind(*spans);
  if (result.rewind) result.rewind->is_url_shared = clusters.size() > 1;
  return {};
}

// Applies the rule by which a restore chooses its timeline (restore/moment.h).
Status Auditor::find_conflicting_timeline(Archive& archive, const Cluster& cluster, const Timeline& own, AuditResult& result) {
  const size_t count = cluster.timelines.size();
  for (size_t age = 0; age < std::min(count, kConflictCandidatesMax); ++age) {
    const Timeline& other = cluster.timelines[count - 1 - age];
    if (other.id == own.id) continue;
    const Result<Span> span = span_of(archive, other, ends_of_listing(other));
    if (!span.ok()) return span.status();
    if (other.id < own.id && !were_concurrent(*span, result.span)) continue;
    result.conflicting_timeline = *span;
    spans_.erase({cluster.id, other.id});  // a listing without versions would hide its heartbeats
    break;
  }
  return {};
}

}  // namespace backup
