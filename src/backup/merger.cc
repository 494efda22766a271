#include "backup/merger.h"

#include <algorithm>

#include "backup/records.h"

namespace backup {

using base::Code;
using base::Result;
using base::Status;

std::optional<std::pair<size_t, size_t>> next_to_merge(const std::vector<Found>& pieces) {
  size_t begin = 0, count = 0;
  uint64_t bytes = 0;
  // Not the newest one: whoever goes on behind it reads it first.
  for (size_t i = 0; i + 1 < pieces.size(); ++i) {
    const Found& piece = pieces[i];
    const bool goes_on = count > 0 && piece.level == pieces[begin].level && bytes + piece.size_bytes <= kMergedBytesMax;
    if (!goes_on) {
      // Large ones are merged in smaller numbers, as long as it makes a difference.
      if (count >= kMergedFiles / 8 && piece.level == pieces[begin].level) return std::pair(begin, count);
      begin = i;
      count = 0;
      bytes = 0;
    }
    if (piece.level >= kMergedLevelMax || piece.size_bytes > kMergedBytesMax) {
      count = 0;
      continue;
    }
    if (count == 0) begin = i;
    bytes += piece.size_bytes;
    if (++count == kMergedFiles) return std::pair(begin, count);
  }
  return std::nullopt;
}

namespace {

Result<Found> merge(Archive& archive, const Cluster& cluster, const Timeline& line, size_t first, size_t count,
                    const std::atomic<bool>& wanted) {
  Header header;
  std::unique_ptr<Writer> writer;
  std::optional<Header> before;
  std::string digest;
  const Found& last_file = line.pieces[first + count - 1];
  for (size_t i = first; i < first + count; ++i) {
    if (!wanted) return Status(Code::kCancelled, "somebody else leads");
    const Result<std::unique_ptr<Reader>> piece = archive.read(cluster, line, Kind::kPiece, line.pieces[i]);
    if (!piece.ok()) return piece.status();
    const Header& here = (*piece)->header();
    if (before) {
      if (Status follows = check_follows(*before, digest, **piece); !follows.ok()) return follows;
    } else {
      // The last one's digest is known only when all are written: it is read first.
      const Result<std::unique_ptr<Reader>> end = archive.read(cluster, line, Kind::kPiece, last_file);
      Status read = end.ok() ? read_through(**end) : end.status();
      if (!read.ok()) return read;
      const Header& last = (*end)->header();
      header = here;
      header.level = here.level + 1;
      header.stands_for = (*end)->digest();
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
      Result<Block> block = (*piece)->next_block();
      if (!block.ok()) return block.status();
      if (block->size == 0) break;
      Status written;
      if (block->size >= kCopiedBlockBytesMin) {
        written = writer->append(*block);
      } else {
        const Result<std::string> bytes = (*piece)->unpack(std::move(*block));
        written = bytes.ok() ? writer->append(*bytes) : bytes.status();
      }
      if (!written.ok()) return written;
    }
    before = here;
    digest = (*piece)->digest();
  }
  if (digest != header.stands_for) return Status(Code::kDataLoss, last_file.name + " has changed while it was read");
  if (!wanted) return Status(Code::kCancelled, "somebody else leads");
  const Result<std::string> done = writer->finish();
  if (!done.ok()) return done.status();
  Found out{file_name(header), header.first};
  out.last = header.last;
  out.level = header.level;
  for (size_t i = first; i < first + count; ++i) out.size_bytes += line.pieces[i].size_bytes;  // about
  return out;
}

}  // namespace

Result<Merger::Round> Merger::run(Archive& archive, const Cluster& cluster, const LineId& id, const std::atomic<bool>& wanted) {
  Round round;
  const auto found = std::ranges::find(cluster.lines, id, &Timeline::id);
  if (found == cluster.lines.end()) return round;
  Timeline line = *found;
  std::set<std::string> superseded(line.superseded.begin(), line.superseded.end());
  bool is_refused = false;
  for (const std::string& name : line.superseded) {
    if (!wanted || round.removed == kRemovedPerRound) break;
    if (!superseded_.contains(name)) continue;
    Status removed = archive.place().remove(name);
    is_refused = removed.code() == Code::kPermissionDenied;
    if (is_refused) break;  // one is tried again each time
    if (!removed.ok() && removed.code() != Code::kNotFound) return removed;
    superseded.erase(name);
    ++round.removed;
  }
  round.keeps_all = is_refused && !keeps_all_;
  keeps_all_ = is_refused;
  // There the names would be more and more; the oldest may go first.
  while (is_refused && superseded.size() > kRemovedPerRound) superseded.erase(std::prev(superseded.end()));
  superseded_ = std::move(superseded);
  for (Found& piece : line.pieces) {
    if (left_alone_.contains(piece.name)) piece.level = kMergedLevelMax;
  }
  while (const std::optional<std::pair<size_t, size_t>> next = next_to_merge(line.pieces)) {
    const auto [first, count] = *next;
    Result<Found> merged = merge(archive, cluster, line, first, count, wanted);
    const Code code = merged.status().code();
    if (code == Code::kCancelled) break;
    if (!merged.ok() && code != Code::kDataLoss) return merged.status();
    for (size_t i = first; i < first + count; ++i) {
      (merged.ok() ? superseded_ : left_alone_).insert(line.pieces[i].name);
      if (!merged.ok()) line.pieces[i].level = kMergedLevelMax;
    }
    if (!merged.ok()) {
      round.damage = merged.status();
      continue;
    }
    const auto begin = line.pieces.begin() + static_cast<ptrdiff_t>(first);
    *begin = std::move(*merged);
    line.pieces.erase(begin + 1, begin + static_cast<ptrdiff_t>(count));
    round.merged += count;
  }
  return round;
}

}  // namespace backup
