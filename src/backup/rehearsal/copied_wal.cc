#include "backup/rehearsal/copied_wal.h"

#include <algorithm>
#include <memory>
#include <vector>

#include "backup/restore/commit_buffer.h"
#include "etcdserver.pb.h"
#include "storage/recovery_advice.h"
#include "storage/wal/reader.h"
#include "storage/wal/record.h"

namespace backup {
namespace {

using base::Code;
using base::Index;
using base::Result;
using base::Status;
using storage::wal::SegmentName;

constexpr std::string_view kCopyAllSegments = "copy all .wal files of one member again, after saving the later snapshot";
constexpr std::string_view kSaveCloserSnapshots =
    "copy all .wal files of the member. If it has already removed older ones (--max-wals), save two snapshots that are closer "
    "in time, or copy its files regularly in between";

Status wal_error(const std::string& problem, std::string_view advice) {
  return Status(Code::kDataLoss, problem + "; " + std::string(advice));
}

std::string index_text(Index index) { return std::to_string(index.value()); }

std::vector<SegmentName> segment_names(io::Disk& disk, const std::string& dir) {
  std::vector<SegmentName> segments;
  const Result<std::vector<std::string>> names = disk.list(dir);
  if (!names.ok()) return segments;
  for (const std::string& name : *names) {
    if (const std::optional<SegmentName> segment = storage::wal::parse_segment_name(name)) segments.push_back(*segment);
  }
  return segments;
}

// The consecutive segments from the one that holds `first` on. Whether they reach far enough shows only when they are read.
Result<std::vector<SegmentName>> segments_from(io::Disk& disk, const std::string& dir, Index first) {
  std::vector<SegmentName> segments = segment_names(disk, dir);
  const auto start = std::find_if(segments.rbegin(), segments.rend(),
                                  [first](const SegmentName& name) { return name.first_index <= first.value(); });
  if (start == segments.rend()) {
    return wal_error(
        "the WAL files in " + dir + " begin after entry " + index_text(first) + ", which follows the first snapshot",
        kSaveCloserSnapshots);
  }
  segments.erase(segments.begin(), start.base() - 1);
  const auto is_gap = [](const SegmentName& a, const SegmentName& b) { return b.sequence != a.sequence + 1; };
  if (const auto gap = std::ranges::adjacent_find(segments, is_gap); gap != segments.end()) {
    segments.erase(gap + 1, segments.end());
  }
  return segments;
}

Status ends_early(io::Disk& disk, const std::string& dir, const SegmentName& last_read, Index reached, Index wanted) {
  const std::string missing = storage::wal::segment_name({last_read.sequence + 1, 0}).substr(0, 16) + "-*.wal";
  if (segment_names(disk, dir).back().sequence > last_read.sequence) {
    return wal_error("the WAL file " + missing + " is missing in " + dir, "copy it from the same member");
  }
  return wal_error("the WAL files in " + dir + " end at entry " + index_text(reached) + ", before the later snapshot (entry " +
                       index_text(wanted) + ")",
                   kCopyAllSegments);
}

// The reader's errors end with advice for a member's own log.
Status damaged_copy(const Status& error) {
  if (error.code() != Code::kDataLoss) return error;
  return wal_error(std::string(storage::without_recovery_advice(error.text(), storage::wal::damage_advice())),
                   kCopyAllSegments);
}

}  // namespace

Result<std::string> find_wal_dir(io::Disk& disk, const std::string& path) {
  if (const Result<io::FileInfo> info = disk.stat(path); !info.ok()) return info.status();
  for (const char* below : {"", "/wal", "/member/wal"}) {
    if (!segment_names(disk, path + below).empty()) return path + below;
  }
  return Status(Code::kNotFound, path + " is not a readable folder with .wal files; copy member/wal from the data directory " +
                                     "of a member, or its --wal-dir");
}

Result<base::NodeId> read_copied_wal(io::Disk& disk, const std::string& dir, Index after, Index last, const VisitEntry& visit) {
  const Result<std::vector<SegmentName>> segments = segments_from(disk, dir, after + 1);
  if (!segments.ok()) return segments.status();
  std::vector<std::unique_ptr<io::File>> files;
  std::vector<storage::wal::LogReader::Source> sources;
  for (const SegmentName& name : *segments) {
    std::string path = io::join(dir, storage::wal::segment_name(name));
    Result<std::unique_ptr<io::File>> file = disk.open(path, io::OpenMode::kRead);
    if (!file.ok()) return file.status();
    sources.push_back({std::move(path), file->get()});
    files.push_back(std::move(*file));
  }

  storage::wal::LogReader reader(std::move(sources));
  CommitBuffer buffer(after);
  etcdserverpb::Metadata metadata;
  bool has_gap = false;
  const Status read = reader.read_all([&](uint32_t type, std::string_view data) {
    bool is_valid = true;
    if (type == storage::wal::kMetadata) {
      is_valid = metadata.ParseFromArray(data.data(), static_cast<int>(data.size()));
    } else if (type == storage::wal::kEntry) {
      const Result<storage::WalEntry> entry = storage::decode_entry(data);
      is_valid = entry.ok();
      has_gap = is_valid && !buffer.add(*entry);
    } else if (type == storage::wal::kState) {
      const Result<storage::HardState> state = storage::decode_hard_state(data);
      is_valid = state.ok();
      if (is_valid) buffer.release(std::min(state->commit, last), visit);
    }
    if (!is_valid) return Status(Code::kDataLoss, "wal: bad record in " + reader.position());
    return has_gap || buffer.released() == last ? Status(Code::kCancelled, "the rest is not needed") : Status();
  });

  if (has_gap && buffer.last() < last) {
    return wal_error(
        "entry " + index_text(buffer.last() + 1) + " is missing in " + dir,
        "this member has probably received a snapshot from the leader instead; copy the .wal files of another one");
  }
  if (!read.ok() && !has_gap && buffer.released() < last) return damaged_copy(read);
  buffer.release(last, visit);
  if (buffer.released() < last) return ends_early(disk, dir, segments->back(), buffer.released(), last);
  return base::NodeId(metadata.nodeid());
}

}  // namespace backup
