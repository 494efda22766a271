#include "backup/live/log_chunk.h"

#include <algorithm>

namespace backup {
namespace {

using base::Result;
using base::Status;

constexpr size_t kAppendBytes = 64u << 10;  // small enough to stay in the processor's cache

}  // namespace

LogChunk::LogChunk(const Header& previous, const std::string& digest, base::Term writer_term, std::vector<Mark> chunk_marks)
    : before(previous), marks(std::move(chunk_marks)) {
  VERIFY(!marks.empty() && marks.front().index > before.last);
  header.cluster_id = before.cluster_id;
  header.timeline = before.timeline;
  header.writer_term = writer_term;
  header.first = before.last + 1;
  header.before_term = before.last_term;
  header.previous = digest;
  end_at_last_mark();
}

void LogChunk::end_at_last_mark() {
  const Mark& mark = marks.back();
  header.last = mark.index;
  header.revision = mark.revision;
  header.unix_ms = mark.unix_ms;
  header.clock_epoch = std::max<uint64_t>(before.clock_epoch, 1) + (mark.unix_ms < before.unix_ms ? 1 : 0);
}

void LogChunk::find_in_wal(const WalLocation& wal) {
  std::vector<raft::EntryId> ends;
  ends.reserve(marks.size());
  for (const Mark& mark : marks) ends.push_back({mark.term, mark.index});
  Result<WalRange> found = WalRange::find(wal, header.first, ends, kWalChunkBytes);
  wal_error = found.status();
  if (!found.ok()) return;
  std::erase_if(marks, [last = found->last().index](const Mark& mark) { return mark.index > last; });
  end_at_last_mark();
  in_wal = std::move(*found);
}

Result<std::string> LogChunk::write(Archive& archive) {
  VERIFY(in_wal || (!entries.empty() && entries.front().index == header.first && entries.back().index == header.last));
  header.last_term = in_wal ? in_wal->last().term : entries.back().term;
  Result<std::unique_ptr<Writer>> writer = archive.create(header, false);
  if (!writer.ok()) return writer.status();
  std::string records;
  auto mark = marks.begin();
  Status written;
  const auto append = [&](const raft::Entry& entry) {
    append_entry(records, without_token(entry));
    if (mark != marks.end() && mark->index == entry.index) append_mark(records, *mark++);
    if (records.size() < kAppendBytes && entry.index != header.last) return Status();
    written = (*writer)->append(records);
    bytes += records.size();
    records.clear();
    return written;
  };
  for (auto entry = entries.begin(); entry != entries.end() && written.ok(); ++entry) (void)append(*entry);
  const Status read = in_wal ? in_wal->read(append) : Status();
  if (!written.ok()) return written;
  wal_error = read;
  if (!read.ok()) return read;
  return archive.finish_and_read_back(**writer, header);
}

}  // namespace backup
