#include "storage/wal/salvage_reader.h"

#include <algorithm>
#include <utility>

#include "base/bytes.h"
#include "base/crc32c.h"
#include "io/bad_blocks.h"
#include "storage/salvage/byte_repair.h"
#include "storage/wal/contradiction.h"
#include "storage/wal/record.h"

namespace storage::wal {

using base::Index;
using base::Result;
using base::Status;

namespace {

constexpr size_t kSegmentBytesMax = size_t{1} << 32;
constexpr size_t kAlignment = 8;  // of frames

using VisitRecord = std::function<void(const Record& record)>;

// `damaged_at`: called for each position that holds neither a valid record nor zeros.
void read_segment(std::string_view bytes, const VisitRecord& visit, const std::function<void(size_t)>& damaged_at) {
  uint32_t crc = 0;
  bool previous_is_valid = false;
  std::string repaired;
  for (size_t at = 0; at + kFrameHeadBytes <= bytes.size();) {
    const uint64_t head = base::load_le64(bytes.data() + at);
    if (head == 0) {
      at += kAlignment;
      continue;
    }
    const Frame frame = decode_frame_head(head);
    const bool fits = frame.sound && frame.record_bytes > 0 && frame.total() <= bytes.size() - at;
    const std::optional<Record> record =
        fits ? decode_record(bytes.substr(at + kFrameHeadBytes, frame.record_bytes)) : std::nullopt;
    if (!record) {
      damaged_at(at);
      at += kAlignment;
      previous_is_valid = false;
      continue;
    }
    const uint32_t computed = base::crc32c_extend(crc, record->data);
    const uint32_t difference = record->type == kCrc ? 0 : computed ^ record->crc;
    bool is_valid = difference == 0;
    if (!is_valid && previous_is_valid) {  // a single changed byte can be corrected
      const bool is_in_crc = is_one_byte(difference);
      repaired = record->data;
      is_valid = is_in_crc || repair_byte(repaired.data(), repaired.size(), difference);
      if (is_valid) visit({record->type, record->crc, repaired});
      crc = is_in_crc ? computed : record->crc;
    } else {
      if (is_valid && record->type != kCrc) visit(*record);
      crc = record->crc;
    }
    if (!is_valid) damaged_at(at);
    previous_is_valid = is_valid;
    at += frame.total();
  }
}

// Starts at the segment that holds the entry `first`.
Status visit_records(io::Disk& disk, const std::string& dir, Index first, const VisitRecord& visit,
                     std::optional<std::string>* damage) {
  const Result<std::vector<std::string>> names = disk.list(dir);
  if (!names.ok()) return names.status();
  std::vector<SegmentName> segments;
  for (const std::string& name : *names) {
    if (const std::optional<SegmentName> segment = parse_segment_name(name)) segments.push_back(*segment);
  }
  const auto after = std::find_if(segments.begin(), segments.end(),
                                  [first](const SegmentName& name) { return name.first_index > first.value(); });
  for (auto segment = after == segments.begin() ? after : after - 1; segment != segments.end(); ++segment) {
    const std::string path = io::join(dir, segment_name(*segment));
    const Result<std::string> bytes = io::read_file_around_bad_blocks(disk, path, kSegmentBytesMax);
    if (!bytes.ok()) return bytes.status();
    read_segment(*bytes, visit, [&](size_t at) { *damage = path + " at offset " + std::to_string(at); });
  }
  return {};
}

}  // namespace

Result<SalvagedWal> read_salvaged(io::Disk& disk, const std::string& dir, Index first) {
  SalvagedWal salvaged;
  std::vector<WalEntry>& entries = salvaged.entries;
  base::Term previous_term;  // of the entry before the first; 0: not seen
  const auto replaces_log = [&](const WalSnapshot& snapshot) {
    if (snapshot.index + 1 == first) return previous_term != base::Term() && previous_term != snapshot.term;
    return contradicts(snapshot, entries, first);
  };
  const Status read = visit_records(
      disk, dir, Index(std::max<uint64_t>(first.value(), 1) - 1),
      [&](const Record& record) {
        if (record.type == kState) {
          if (const Result<HardState> state = decode_hard_state(record.data); state.ok()) salvaged.state = *state;
        }
        if (record.type == kSnapshot) {
          const Result<WalSnapshot> snapshot = decode_wal_snapshot(record.data);
          if (snapshot.ok() && replaces_log(*snapshot)) {
            entries.clear();
            salvaged.last = snapshot->index;
          }
        }
        Result<WalEntry> entry = record.type == kEntry ? decode_entry(record.data) : Status(base::Code::kNotFound, "no entry");
        if (!entry.ok()) return;
        // An entry replaces all from its index on: a new leader overwrote them.
        const Index index = entry->index;
        if (index + 1 == first) previous_term = entry->term;
        salvaged.last = index;
        salvaged.damaged_end.reset();
        if (index > first + entries.size()) return;
        entries.resize(index < first ? 0 : index - first);
        if (index >= first) entries.push_back(std::move(*entry));
      },
      &salvaged.damaged_end);
  return read.ok() ? Result<SalvagedWal>(std::move(salvaged)) : read;
}

Status visit_salvaged(io::Disk& disk, const std::string& dir, const RecordVisitor& visitor) {
  std::optional<std::string> damage;
  const auto visit_if_ok = [](const auto& visit, const auto& decoded) {
    if (visit && decoded.ok()) visit(*decoded);
  };
  return visit_records(
      disk, dir, Index(0),
      [&](const Record& record) {
        if (record.type == kEntry) visit_if_ok(visitor.entry, decode_entry(record.data));
        if (record.type == kState) visit_if_ok(visitor.state, decode_hard_state(record.data));
        if (record.type == kSnapshot) visit_if_ok(visitor.snapshot, decode_wal_snapshot(record.data));
      },
      &damage);
}

}  // namespace storage::wal
