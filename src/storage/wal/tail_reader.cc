#include "storage/wal/tail_reader.h"

#include <algorithm>
#include <memory>
#include <string_view>
#include <utility>
#include <vector>

#include "base/bytes.h"
#include "base/crc32c.h"
#include "io/bad_blocks.h"
#include "io/disk_wrappers.h"
#include "io/zeros.h"
#include "storage/wal/reader.h"
#include "storage/wal/record.h"

namespace storage::wal {
namespace {

using base::Index;
using base::Result;
using base::Status;

constexpr size_t kFrameAlignment = 8;
constexpr uint64_t kTailPieceBytes = 1u << 20;
constexpr uint64_t kRecordStartBytes = 48;                 // has the frame's head, and all that own_size() reads
constexpr size_t kMetadataOffsetMax = 24;                  // it follows the checksum record
constexpr uint64_t kSearchedBytesMax = uint64_t{1} << 30;  // in one segment; a value could claim long records everywhere

size_t data_bytes(const WalEntry& entry) { return sizeof entry + (entry.data != nullptr ? entry.data->size() : 0); }

// A segment whose unreadable blocks read as damaged bytes.
class FilledSegment final : public io::ForwardingFile {
 public:
  FilledSegment(const io::File& original, std::unique_ptr<io::File> owner)
      : ForwardingFile(std::move(owner)), original_(original) {}
  Result<size_t> read_at(uint64_t offset, char* into, size_t n) const override {
    const Result<uint64_t> end = size();
    if (!end.ok()) return end.status();
    std::string bytes;
    const Status read =
        io::read_around_bad_blocks(original_, offset, std::min<uint64_t>(n, *end - std::min(*end, offset)), &bytes);
    return read.ok() ? Result<size_t>(bytes.copy(into, n)) : read;
  }

 private:
  const io::File& original_;
};

// The part of a segment that is in memory. After an error, which the caller must ask for, all bytes read as damaged.
class TailWindow {
 public:
  TailWindow(const io::File& file, uint64_t size) : file_(file), size_(size) {}
  uint64_t size() const { return size_; }
  const Status& status() const { return status_; }
  uint64_t loaded_bytes() const { return loaded_bytes_; }

  // The `n` bytes at `offset`, or fewer at the end of the file. They die at the next call.
  std::string_view at(uint64_t offset, uint64_t n) {
    if (offset >= size_) return {};
    n = std::min(n, size_ - offset);
    if (offset < start_ || offset + n > start_ + bytes_.size()) {
      const size_t count = std::min(size_ - offset, std::max<uint64_t>(n, kTailPieceBytes));
      if (status_.ok()) status_ = io::read_around_bad_blocks(file_, offset, count, &bytes_);
      if (!status_.ok()) bytes_.assign(count, '\xff');
      start_ = offset;
      loaded_bytes_ += count;
    }
    return std::string_view(bytes_).substr(offset - start_, n);
  }

  // As wal::frame_at(). The record's data dies at the next call.
  std::optional<FoundFrame> frame(uint64_t offset) {
    const std::string_view head = at(offset, kRecordStartBytes);
    if (head.size() < kFrameHeadBytes) return std::nullopt;
    const Frame claimed = decode_frame_head(base::load_le64(head.data()));
    if (!claimed.sound || claimed.record_bytes == 0 || claimed.total() > size_ - offset) return std::nullopt;
    // A damaged length must not fill the memory.
    if (claimed.total() > kTailPieceBytes) {
      const std::optional<OwnSize> own = own_size(head.substr(kFrameHeadBytes));
      if (!own || own->record_bytes != claimed.record_bytes) return std::nullopt;
    }
    std::optional<FoundFrame> found = frame_at(at(offset, claimed.total()), 0);
    if (found) found->end += offset;
    return found;
  }

  uint32_t extend_crc(uint32_t crc, uint64_t from, uint64_t to) {
    for (; from < to; from += kTailPieceBytes) crc = base::crc32c_extend(crc, at(from, std::min(to - from, kTailPieceBytes)));
    return crc;
  }

  bool is_empty_from(uint64_t offset) {
    while (offset < size_ && io::is_all_zeros(at(offset, kTailPieceBytes))) offset += kTailPieceBytes;
    return offset >= size_;
  }

 private:
  const io::File& file_;
  const uint64_t size_;
  uint64_t start_ = 0, loaded_bytes_ = 0;
  std::string bytes_;
  Status status_;
};

class TailReader {
 public:
  TailReader(Index applied, Index first_kept, uint64_t extra_bytes, const WalOptions& options)
      : applied_(applied), first_kept_(first_kept), extra_bytes_(extra_bytes), options_(options) {}

  Status read_segment(io::Disk& disk, const std::string& dir, SegmentName name, bool is_last) {
    const std::string path = io::join(dir, segment_name(name));
    Result<std::unique_ptr<io::File>> file = disk.open(path, io::OpenMode::kRead);
    const Result<uint64_t> size = file.ok() ? (*file)->size() : file.status();
    if (!size.ok()) return size.status();
    const io::File& original = **file;
    const FilledSegment filled(original, std::move(*file));
    window_.emplace(original, *size);
    begin_segment(name);
    for (;;) {
      const std::optional<FoundFrame> frame = window_->frame(at_);
      if (frame && take(frame->record)) {
        at_ = frame->end;
      } else if (is_last ? ends_log(path, original, filled) : at_ > 0 && window_->is_empty_from(at_)) {
        return window_->status();
      } else {
        forget();
        if (!skip_damaged_record() && !search_for_records()) return window_->status();
      }
    }
  }

  Tail take_tail() { return std::move(tail_); }

 private:
  void begin_segment(SegmentName name) {
    const std::optional<FoundFrame> head = window_->frame(0);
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

  // What a start would accept as the end, unless the store shows that more has been written.
  bool ends_log(const std::string& path, const io::File& original, const FilledSegment& filled) {
    if (!tail_.continues(applied_)) return false;
    if (!is_at_known_boundary_) return window_->is_empty_from(at_);  // The rest of a value looks like a torn write.
    // A bad block behind the mark of the end is unused. Behind a broken record, it may be what has broken it.
    const bool has_end_mark = io::is_all_zeros(window_->at(at_, kFrameHeadBytes));
    LogReader reader({{path, has_end_mark ? &filled : &original}});
    reader.start_at(at_, tail_.end.crc);
    if (!reader.read_all([](uint32_t, std::string_view) { return Status(base::Code::kDataLoss, "a record"); }).ok())
      return false;
    return reader.end_offset() == at_ && (!reader.ends_inside_record() || window_->size() >= options_.segment_bytes);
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
    while (kept_bytes_ > extra_bytes_ && tail_.entries.front().index < first_kept_ && tail_.entries.size() > 1) {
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
    return searched_bytes_ + window_->loaded_bytes() <= kSearchedBytesMax + window_->size();
  }

  bool is_continued_at(size_t at, uint32_t crc) {
    const std::optional<FoundFrame> next = window_->frame(at);
    return next && may_search(next->record.data.size()) && continues(crc, next->record);
  }

  // A record gives its size twice. If the two agree, or the record's checksum confirms its own, the next boundary is known, and
  // nothing inside the record is looked at.
  bool skip_damaged_record() {
    const std::string_view head = window_->at(at_, kRecordStartBytes);
    if (head.size() < kFrameHeadBytes) return false;
    const uint64_t body = at_ + kFrameHeadBytes, framed_bytes = decode_frame_head(base::load_le64(head.data())).record_bytes;
    const std::optional<OwnSize> own = own_size(head.substr(kFrameHeadBytes));
    if (!own || own->record_bytes > window_->size() - body || !may_search(own->record_bytes)) return false;
    const uint32_t computed = window_->extend_crc(tail_.end.crc, body + own->head_bytes, body + own->record_bytes);
    if (computed != own->crc && framed_bytes != own->record_bytes) return false;
    at_ = std::min(at_ + decode_frame_head(own->record_bytes).total(), window_->size());
    tail_.end.crc = is_continued_at(at_, computed) ? computed : own->crc;
    return true;
  }

  // Goes on after the next record whose checksum another one continues. That record itself cannot be verified.
  bool search_for_records() {
    is_at_known_boundary_ = false;
    while ((at_ += kFrameAlignment) < window_->size() && may_search(0)) {
      if (at_ <= kMetadataOffsetMax && is_continued_at(at_, tail_.end.crc)) return true;
      const std::optional<FoundFrame> frame = window_->frame(at_);
      if (!frame || !is_continued_at(frame->end, frame->record.crc)) continue;
      at_ = frame->end;
      tail_.end.crc = frame->record.crc;
      return true;
    }
    return false;
  }

  const Index applied_, first_kept_;
  const uint64_t extra_bytes_;
  const WalOptions options_;
  Tail tail_;
  uint64_t kept_bytes_ = 0;  // of tail_.entries
  WalEntry latest_;          // the last entry at a known boundary, without its data
  // The current segment.
  std::optional<TailWindow> window_;
  uint64_t at_ = 0;
  uint32_t earlier_crc_ = 0;  // at the end of the segment before
  uint64_t searched_bytes_ = 0;
  bool is_at_known_boundary_ = true;
};

}  // namespace

Result<Tail> read_tail(io::Disk& disk, const std::string& dir, Index applied, Index first_kept, const WalOptions& options,
                       uint64_t extra_bytes) {
  const Result<std::vector<SegmentName>> names = Wal::segments(disk, dir);
  if (!names.ok()) return names.status();
  TailReader reader(applied, first_kept, extra_bytes, options);
  for (const SegmentName& name : *names) {
    if (Status read = reader.read_segment(disk, dir, name, &name == &names->back()); !read.ok()) return read;
  }
  return reader.take_tail();
}

}  // namespace storage::wal
