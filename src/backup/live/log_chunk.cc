#include "backup/live/log_chunk.h"

#include <algorithm>

#include "member/replication/log_entries.h"
#include "storage/wal/wal.h"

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

// The WAL also has entries that were overwritten later. An entry that matches a mark in index and term was applied, so it and
// all entries before it are committed.
Status LogChunk::read_wal(const WalLocation& wal) {
  uint64_t read_bytes = 0;
  auto end = marks.begin();
  auto read = storage::Wal::entries_from(*wal.disk, wal.dir, header.first, [&](std::span<const storage::WalEntry> so_far) {
    const storage::WalEntry& newest = so_far.back();
    read_bytes += newest.data == nullptr ? 0 : newest.data->size();
    const auto mark = std::ranges::lower_bound(marks, newest.index, {}, &Mark::index);
    const bool is_marked = mark != marks.end() && mark->index == newest.index && mark->term == newest.term;
    if (is_marked) end = mark + 1;
    return read_bytes > kWalReadBytesMax || (is_marked && (read_bytes >= kWalReadBytes || end == marks.end()));
  });
  if (!read.ok()) return read.status();
  if (read_bytes > kWalReadBytesMax || end == marks.begin()) {
    return Status(base::Code::kResourceExhausted, "it is unknown when the entries in the WAL were applied");
  }
  entries = member::to_raft(std::move(*read));
  marks.erase(end, marks.end());
  end_at_last_mark();
  return {};
}

Result<std::string> LogChunk::write(Archive& archive) {
  VERIFY(!entries.empty() && entries.front().index == header.first && entries.back().index == header.last);
  header.last_term = entries.back().term;
  Result<std::unique_ptr<Writer>> writer = archive.create(header, false);
  if (!writer.ok()) return writer.status();
  std::string records;
  auto mark = marks.begin();
  for (const raft::Entry& entry : entries) {
    append_entry(records, entry);
    if (mark != marks.end() && mark->index == entry.index) append_mark(records, *mark++);
    if (records.size() < kAppendBytes && entry.index != header.last) continue;
    if (Status written = (*writer)->append(records); !written.ok()) return written;
    bytes += records.size();
    records.clear();
  }
  return archive.finish_and_read_back(**writer, header);
}

}  // namespace backup
