#include "backup/live/merger.h"

#include <algorithm>
#include <utility>

#include "backup/records.h"

namespace backup {

using base::Code;
using base::Result;
using base::Status;

std::optional<std::pair<size_t, size_t>> next_to_merge(const std::vector<ArchiveFile>& chunks) {
  size_t begin = 0, count = 0;
  uint64_t bytes = 0;
  // The newest chunk is left out, because the next writer reads it to find the end of the log.
  for (size_t i = 0; i + 1 < chunks.size(); ++i) {
    const ArchiveFile& chunk = chunks[i];
    const bool continues = count > 0 && chunk.level == chunks[begin].level && bytes + chunk.size_bytes <= kMergedBytesMax;
    if (!continues) {
      // Large chunks are merged in smaller groups, if that still saves enough files.
      if (count >= kMergedFiles / 8 && chunk.level == chunks[begin].level) return std::pair(begin, count);
      begin = i;
      count = 0;
      bytes = 0;
    }
    if (chunk.level >= kMergedLevelMax || chunk.size_bytes > kMergedBytesMax) {
      count = 0;
      continue;
    }
    if (count == 0) begin = i;
    bytes += chunk.size_bytes;
    if (++count == kMergedFiles) return std::pair(begin, count);
  }
  return std::nullopt;
}

namespace {

Result<ArchiveFile> merge_group(Archive& archive, const Timeline& timeline, size_t first, size_t count,
                                const std::atomic<bool>& keep_running) {
  Header header;
  std::unique_ptr<Writer> writer;
  std::optional<Header> previous;
  std::string digest;
  const ArchiveFile& last_file = timeline.chunks[first + count - 1];
  for (size_t i = first; i < first + count; ++i) {
    if (!keep_running) return Status(Code::kCancelled, "this member no longer writes the backup");
    const Result<std::unique_ptr<Reader>> chunk = archive.read(timeline.chunks[i].name);
    if (!chunk.ok()) return chunk.status();
    const Header& input = (*chunk)->header();
    if (previous) {
      if (Status follows = check_follows(*previous, digest, input); !follows.ok()) return follows;
    } else {
      // The header needs the digest of the last input, so that input is read first.
      const Result<std::unique_ptr<Reader>> end = archive.read(last_file.name);
      Status read = end.ok() ? read_to_end(**end) : end.status();
      if (!read.ok()) return read;
      const Header& last = (*end)->header();
      header = input;
      header.level = input.level + 1;
      header.last_chunk_digest = (*end)->digest();
      header.writer_term = last.writer_term;
      header.last = last.last;
      header.last_term = last.last_term;
      header.revision = last.revision;
      header.unix_ms = last.unix_ms;
      header.clock_epoch = last.clock_epoch;
      Result<std::unique_ptr<Writer>> created = archive.create(header, false);
      if (!created.ok()) return created.status();
      writer = std::move(*created);
    }
    for (;;) {
      Result<Block> block = (*chunk)->next_block();
      if (!block.ok()) return block.status();
      if (block->size == 0) break;
      Status written;
      if (block->size >= kCopiedBlockBytesMin) {
        written = writer->append(*block);
      } else {
        const Result<std::string> bytes = (*chunk)->unpack(std::move(*block));
        written = bytes.ok() ? writer->append(*bytes) : bytes.status();
      }
      if (!written.ok()) return written;
    }
    previous = input;
    digest = (*chunk)->digest();
  }
  if (digest != header.last_chunk_digest) return Status(Code::kDataLoss, last_file.name + " has changed while it was read");
  if (!keep_running) return Status(Code::kCancelled, "this member no longer writes the backup");
  const Result<std::string> done = archive.finish_and_read_back(*writer, header);
  // A damaged output would supersede its sound inputs.
  if (done.status().code() == Code::kDataLoss) (void)archive.store().remove(file_name(header));
  if (!done.ok()) return done.status();
  ArchiveFile out{file_name(header), header.first};
  out.last = header.last;
  out.level = header.level;
  for (size_t i = first; i < first + count; ++i) out.size_bytes += timeline.chunks[i].size_bytes;  // an estimate
  return out;
}

}  // namespace

// The read-back may have failed, or the chunk is from a writer that was killed before it.
Result<bool> Merger::is_sound(Archive& archive, const std::string& name) {
  if (const auto known = verdicts_.find(name); known != verdicts_.end()) return known->second;
  const Status verified = archive.verify(name).status();
  if (!verified.ok() && !is_unreadable(verified)) return verified;
  if (verified.code() == Code::kDataLoss) unreported_damage_ = verified;
  return verdicts_[name] = verified.ok();
}

Status Merger::remove_superseded(Archive& archive, const Timeline& timeline, const std::atomic<bool>& keep_running,
                                 Round& round) {
  std::set<std::string> superseded, replacements;
  const auto replacement_of = [&timeline](const ArchiveFile& input) -> const std::string& {
    return timeline.chunks[timeline.chunk_after(input.first - 1)].name;
  };
  for (const ArchiveFile& input : timeline.superseded) {
    superseded.insert(input.name);
    replacements.insert(replacement_of(input));
  }
  std::erase_if(verdicts_, [&replacements](const auto& verdict) { return !replacements.contains(verdict.first); });
  bool is_refused = false;
  for (const ArchiveFile& input : timeline.superseded) {
    if (!keep_running || round.removed == kRemovalsPerRoundMax) break;
    if (!superseded_.contains(input.name)) continue;
    const Result<bool> is_replaced = is_sound(archive, replacement_of(input));
    if (!is_replaced.ok()) return is_replaced.status();
    if (!*is_replaced) continue;
    Status removed = archive.store().remove(input.name);
    is_refused = removed.code() == Code::kPermissionDenied;
    if (is_refused) break;  // each round retries one removal
    if (!removed.ok() && removed.code() != Code::kNotFound) return removed;
    superseded.erase(input.name);
    ++round.removed;
  }
  round.append_only = is_refused && !append_only_;
  append_only_ = is_refused;
  // Bound the set in an append-only store. It keeps the oldest names, which become removable first.
  while (is_refused && superseded.size() > kRemovalsPerRoundMax) superseded.erase(std::prev(superseded.end()));
  superseded_ = std::move(superseded);
  return {};
}

Result<Merger::Round> Merger::run(Archive& archive, const Cluster& cluster, const TimelineId& id,
                                  const std::atomic<bool>& keep_running) {
  Round round;
  const auto found = std::ranges::find(cluster.timelines, id, &Timeline::id);
  if (found == cluster.timelines.end() || found->chunks.empty()) return round;
  Timeline timeline = *found;
  const Status removal = remove_superseded(archive, timeline, keep_running, round);  // Merging does not depend on it.
  for (ArchiveFile& chunk : timeline.chunks) {
    if (unmergeable_.contains(chunk.name)) chunk.level = kMergedLevelMax;
  }
  while (const std::optional<std::pair<size_t, size_t>> next = next_to_merge(timeline.chunks)) {
    const auto [first, count] = *next;
    Result<ArchiveFile> merged = merge_group(archive, timeline, first, count, keep_running);
    const Code code = merged.status().code();
    if (code == Code::kCancelled) break;
    if (!merged.ok() && !is_unreadable(merged.status())) return merged.status();
    for (size_t i = first; i < first + count; ++i) {
      (merged.ok() ? superseded_ : unmergeable_).insert(timeline.chunks[i].name);
      if (!merged.ok()) timeline.chunks[i].level = kMergedLevelMax;
    }
    if (!merged.ok()) {
      if (code == Code::kDataLoss) unreported_damage_ = merged.status();
      continue;
    }
    verdicts_[merged->name] = true;
    const auto begin = timeline.chunks.begin() + static_cast<ptrdiff_t>(first);
    *begin = std::move(*merged);
    timeline.chunks.erase(begin + 1, begin + static_cast<ptrdiff_t>(count));
    round.merged += count;
  }
  if (!removal.ok()) return removal;
  round.damage = std::exchange(unreported_damage_, Status());
  return round;
}

}  // namespace backup
