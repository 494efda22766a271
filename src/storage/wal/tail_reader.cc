#include "storage/wal/tail_reader.h"

#include <algorithm>
#include <memory>
#include <string_view>
#include <utility>
#include <vector>

#include "base/bytes.h"
#include "base/crc32c.h"
#include "storage/wal/reader.h"
#include "storage/wal/record.h"

namespace storage::wal {
namespace {

using base::Index;
using base::Result;
using base::Status;

constexpr size_t kFrameAlignment = 8;
constexpr size_t kTailPieceBytes = 1u << 20, kTailBlockBytes = 4096;
constexpr size_t kMetadataOffsetMax = 24;                  // it follows the checksum record
constexpr uint64_t kSearchedBytesMax = uint64_t{1} << 30;  // in one segment; a value could claim long records everywhere

size_t data_bytes(const WalEntry& entry) { return sizeof entry + (entry.data != nullptr ? entry.data->size() : 0); }

// Unreadable blocks are filled with bytes that are neither a frame nor the end of the records.
Result<std::string> read_despite_errors(const io::File& file) {
  const Result<uint64_t> size = file.size();
  if (!size.ok()) return size.status();
  std::string bytes(*size, '\0');
  for (size_t at = 0, step = kTailPieceBytes; at < bytes.size();) {
    const size_t count = std::min(step, bytes.size() - at);
    const Result<size_t> got = file.read_at(at, bytes.data() + at, count);
    if (!got.ok() && got.status().cause() != base::Cause::kIoError) return got.status();
    const bool is_read = got.ok() && *got == count;
    if (!is_read && std::exchange(step, kTailBlockBytes) != kTailBlockBytes) continue;
    if (!is_read) bytes.replace(at, count, count, '\xff');
    at += count;
    if (at % kTailPieceBytes == 0) step = kTailPieceBytes;
  }
  return bytes;
}

class TailReader {
 public:
  TailReader(Index applied, Index first_kept, const WalOptions& options)
      : applied_(applied), first_kept_(first_kept), options_(options) {}

  Status read_segment(io::Disk& disk, const std::string& dir, SegmentName name, bool is_last) {
    const std::string path = io::join(dir, segment_name(name));
    const Result<std::unique_ptr<io::File>> file = disk.open(path, io::OpenMode::kRead);
    Result<std::string> content = file.ok() ? read_despite_errors(**file) : file.status();
    if (!content.ok()) return content.status();
    bytes_ = std::move(*content);
    begin_segment(name);
    for (;;) {
      const std::optional<FoundFrame> frame = frame_at(bytes_, at_);
      if (frame && take(frame->record)) {
        at_ = frame->end;
      } else if (is_last ? ends_log({path, file->get()}) : at_ > 0 && is_rest_empty()) {
        return {};
      } else {
        forget();
        if (!skip_damaged_record() && !search_for_records()) return {};
      }
    }
  }

  Tail take_tail() { return std::move(tail_); }

 private:
  void begin_segment(SegmentName name) {
    const std::optional<FoundFrame> head = frame_at(bytes_, 0);
    const bool has_head = head && head->record.type == kCrc;
    if (!has_head || head->record.crc != tail_.end.crc || name.sequence != tail_.end.sequence + 1) forget();
    at_ = has_head ? head->end : 0;
    searched_bytes_ = 0;
    is_at_known_boundary_ = true;
    earlier_crc_ = tail_.end.crc;
    tail_.end = {name.sequence, has_head ? head->record.crc : tail_.end.crc};
    // A segment is named after the entry that followed the log's last one.
    if (has_head && !tail_.before) tail_.before = Index(std::max<uint64_t>(name.first_index, 1) - 1);
  }

  bool is_rest_empty() const { return bytes_.find_first_not_of('\0', at_) == std::string::npos; }

  // What a start would accept as the end, unless the store shows that more has been written.
  bool ends_log(const LogReader::Source& segment) {
    if (!tail_.continues(applied_)) return false;
    if (!is_at_known_boundary_) return is_rest_empty();  // The rest of a value looks like a torn write.
    LogReader reader({segment});
    reader.start_at(at_, tail_.end.crc);
    if (!reader.read_all([](uint32_t, std::string_view) { return Status(base::Code::kDataLoss, "a record"); }).ok())
      return false;
    return reader.end_offset() == at_ && (!reader.ends_inside_record() || bytes_.size() >= options_.segment_bytes);
  }

  void forget() {
    tail_ = {.metadata = std::move(tail_.metadata), .end = tail_.end};
    kept_bytes_ = 0;
  }

  // --- sound records ---

  // False: it is damaged. The checksum does not cover the type, so a record must also make sense where it stands.
  bool take(const Record& record) {
    const bool is_metadata = record.type == kMetadata && at_ <= kMetadataOffsetMax;
    // The metadata also shows which checksum is right if the segment's first record is damaged.
    if (!continues(tail_.end.crc, record) && !(is_metadata && continues(earlier_crc_, record))) return false;
    if (is_metadata) {
      tail_.metadata = record.data;
    } else if (record.type == kState) {
      const Result<HardState> state = decode_hard_state(record.data);
      if (!state.ok() || state->term < std::max(tail_.state.value_or(HardState()).term, base::Term(1))) return false;
      tail_.state = *state;
    } else if (record.type == kEntry ? !take_entry(record.data) : record.type != kSnapshot || !take_snapshot(record.data)) {
      return false;
    }
    tail_.end.crc = record.crc;
    return true;
  }

  bool take_entry(std::string_view data) {
    Result<WalEntry> entry = decode_entry(data);
    if (!entry.ok() || entry->index == Index(0) || entry->term == base::Term(0)) return false;
    if (is_at_known_boundary_) {
      latest_ = {entry->term, entry->index};
    } else if (entry->term <= latest_.term && entry->index <= latest_.index) {
      return false;
    }
    if (tail_.before && entry->index > tail_.last() + 1) forget();
    while (!tail_.entries.empty() && tail_.entries.back().index >= entry->index) drop(tail_.entries.end() - 1);
    if (!tail_.entries.empty() && tail_.entries.back().term > entry->term) forget();
    if (tail_.entries.empty()) tail_.before = entry->index - 1;
    kept_bytes_ += data_bytes(tail_.entries.emplace_back(std::move(*entry)));
    while (kept_bytes_ > kTailExtraBytes && tail_.entries.front().index < first_kept_ && tail_.entries.size() > 1) {
      tail_.before = tail_.entries.front().index;
      drop(tail_.entries.begin());
    }
    return true;
  }

  // A received snapshot replaces a log that is shorter, or has another term at its index.
  bool take_snapshot(std::string_view data) {
    const Result<WalSnapshot> snapshot = decode_wal_snapshot(data);
    if (!snapshot.ok()) return false;
    if (!tail_.before || snapshot->index <= *tail_.before) return true;
    if (snapshot->index <= tail_.last() && tail_.entries[snapshot->index - *tail_.before - 1].term == snapshot->term)
      return true;
    tail_.entries.clear();
    kept_bytes_ = 0;
    tail_.before = snapshot->index;
    return true;
  }

  void drop(const std::deque<WalEntry>::iterator& entry) {
    kept_bytes_ -= data_bytes(*entry);
    tail_.entries.erase(entry);
  }

  // --- damage ---

  bool continues(uint32_t crc, const Record& record) {
    return record.type != kCrc && base::crc32c_extend(crc, record.data) == record.crc;
  }

  // Counts those bytes against the limit of a segment.
  bool may_search(uint64_t bytes) {
    searched_bytes_ += bytes;
    return searched_bytes_ <= kSearchedBytesMax;
  }

  bool is_continued_at(size_t at, uint32_t crc) {
    const std::optional<FoundFrame> next = frame_at(bytes_, at);
    return next && may_search(next->record.data.size()) && continues(crc, next->record);
  }

  // A record gives its size twice. If the two agree, or the record's checksum confirms its own, the next boundary is known, and
  // nothing inside the record is looked at.
  bool skip_damaged_record() {
    if (at_ + kFrameHeadBytes > bytes_.size()) return false;
    const std::string_view body = std::string_view(bytes_).substr(at_ + kFrameHeadBytes);
    const std::optional<OwnSize> own = own_size(body);
    if (!own || own->record_bytes > body.size() || !may_search(own->record_bytes)) return false;
    const std::string_view data = body.substr(own->head_bytes, own->record_bytes - own->head_bytes);
    const uint32_t computed = base::crc32c_extend(tail_.end.crc, data);
    if (computed != own->crc && decode_frame_head(base::load_le64(bytes_.data() + at_)).record_bytes != own->record_bytes) {
      return false;
    }
    at_ = std::min<size_t>(at_ + decode_frame_head(own->record_bytes).total(), bytes_.size());
    tail_.end.crc = is_continued_at(at_, computed) ? computed : own->crc;
    return true;
  }

  // Goes on after the next record whose checksum another one continues. That record itself cannot be verified.
  bool search_for_records() {
    is_at_known_boundary_ = false;
    while ((at_ += kFrameAlignment) < bytes_.size()) {
      if (at_ <= kMetadataOffsetMax && is_continued_at(at_, tail_.end.crc)) return true;
      const std::optional<FoundFrame> frame = frame_at(bytes_, at_);
      if (!frame || !is_continued_at(frame->end, frame->record.crc)) continue;
      at_ = frame->end;
      tail_.end.crc = frame->record.crc;
      return true;
    }
    return false;
  }

  const Index applied_, first_kept_;
  const WalOptions options_;
  Tail tail_;
  uint64_t kept_bytes_ = 0;  // of tail_.entries
  WalEntry latest_;          // the last entry at a known boundary, without its data
  // The current segment.
  std::string bytes_;
  size_t at_ = 0;
  uint32_t earlier_crc_ = 0;  // at the end of the segment before
  uint64_t searched_bytes_ = 0;
  bool is_at_known_boundary_ = true;
};

}  // namespace

Result<Tail> read_tail(io::Disk& disk, const std::string& dir, Index applied, Index first_kept, const WalOptions& options) {
  const Result<std::vector<SegmentName>> names = Wal::segments(disk, dir);
  if (!names.ok()) return names.status();
  TailReader reader(applied, first_kept, options);
  for (const SegmentName& name : *names) {
    if (Status read = reader.read_segment(disk, dir, name, &name == &names->back()); !read.ok()) return read;
  }
  return reader.take_tail();
}

}  // namespace storage::wal
