#include "member/integrity/scrub_pass.h"

#include <algorithm>
#include <memory>
#include <optional>

#include "base/bytes.h"
#include "base/log.h"
#include "cluster/paths.h"
#include "datadir/index/saved_index.h"
#include "io/overlay_disk.h"
#include "io/page_cache.h"
#include "storage/damage.h"
#include "storage/keyspace.h"
#include "storage/leveldb/leveldb_log.h"
#include "storage/leveldb/leveldb_table.h"
#include "storage/leveldb/seal.h"
#include "storage/snap/snap.h"
#include "storage/wal/reader.h"
#include "storage/wal/record.h"
#include "wire/codec.h"

namespace member {
namespace {

using base::Code;
using base::Index;
using base::Result;
using base::Status;

constexpr uint64_t kScrubRowStepBytes = 1u << 20;
constexpr uint64_t kScrubDeviceStepBytes = 1u << 20;
constexpr uint64_t kScrubRowCostBytes = 256;  // added for each row, whose cost is CPU time

Result<uint64_t> zero_bytes_or_error(const Status& status) { return status.ok() ? Result<uint64_t>(uint64_t{0}) : status; }

// Runs the checks that a start runs. The overlay keeps their writes in memory.
Result<storage::LevelDbFiles> read_manifest(io::Disk& disk, const std::string& store_dir) {
  io::OverlayDisk overlay(disk);
  return storage::check_leveldb(overlay, store_dir);
}

// The files that a start would load now. A file is deleted only after a seal without it is committed.
Result<std::vector<datadir::IndexFile>> sealed_index_files(const storage::Engine& store) {
  std::string seal;
  const Result<bool> found = store.get(storage::kSealKey, &seal);
  if (!found.ok()) return found.status();
  return *found ? datadir::parse_index_seal(seal) : std::vector<datadir::IndexFile>();
}

// Whether a sound record now stands where `failed` found none. The reader saw the end of the log there, looked further, and
// took the records that were appended meanwhile as proof of a hole.
bool was_overtaken_by_writer(const storage::wal::LogReader& failed, const storage::wal::LogReader::Source& segment) {
  storage::wal::LogReader reader({segment});
  reader.start_at(failed.end_offset(), failed.crc());
  const auto stop = [](uint32_t, std::string_view) { return Status(Code::kCancelled, "found a record"); };
  return reader.read_all(stop).code() == Code::kCancelled;
}

}  // namespace

ScrubPass::ScrubPass(const cluster::Config& config, io::Disk& disk, const storage::LevelDbEngine& store,
                     std::optional<Index> saved_index)
    : disk_(disk),
      store_(store),
      member_dir_(config.member_dir()),
      store_dir_(cluster::Paths{member_dir_}.store()),
      wal_dir_(config.effective_wal_dir()),
      snap_dir_(config.snap_dir()),
      saved_index_(saved_index.value_or(Index(0))),
      steps_{{Kind::kRows, std::string(1, '\0')}, {Kind::kManifest, {}}, {Kind::kValueFiles, {}}, {Kind::kListStore, {}}} {
  if (saved_index) steps_.insert(steps_.end(), {{Kind::kListIndex, {}}, {Kind::kListSegments, {}}, {Kind::kDatabase, {}}});
}

Result<uint64_t> ScrubPass::step() {
  damaged_value_ = {};
  const Step current = steps_.front();
  Result<uint64_t> bytes = run(current);
  if (bytes.ok()) skip();
  return bytes;
}

Result<uint64_t> ScrubPass::run(const Step& step) {
  switch (step.kind) {
    case Kind::kManifest:
      return list_tables();
    case Kind::kTable:
      return check_table(step.name);
    case Kind::kValueFiles:
      return zero_bytes_or_error(store_.check_value_files_exist());
    case Kind::kRows:
      return read_rows(step.name);
    case Kind::kListStore:
      return list_store_files();
    case Kind::kDevice:
    case Kind::kDatabaseDevice:
      return check_device(step);
    case Kind::kDatabase:
      return check_database();
    case Kind::kListIndex:
      return list_index_files();
    case Kind::kIndexFile:
      return check_index_file(step.number);
    case Kind::kListSegments:
      return list_segments();
    case Kind::kSegment:
      return check_segment(step.name);
    case Kind::kWholeLog:
      return zero_bytes_or_error(check_log_is_complete());
    case Kind::kSnaps:
      break;
  }
  return check_snap_files();
}

void ScrubPass::record_damage(const Status& damage) {
  const Step& step = steps_.front();
  if (step.kind == Kind::kIndexFile) {
    outcome_.index = damage;
    outcome_.index_file = step.number;
  } else if (step.kind == Kind::kListSegments || step.kind == Kind::kSegment || step.kind == Kind::kWholeLog) {
    outcome_.log = damage;
  } else if (step.kind == Kind::kDatabase || step.kind == Kind::kDatabaseDevice) {
    outcome_.database = damage;
  } else if (step.kind == Kind::kSnaps) {
    outcome_.snap = damage;
  } else {
    outcome_.store = damage;
  }
  skip();
}

// --- the store ---

Result<uint64_t> ScrubPass::list_tables() {
  const Result<storage::LevelDbFiles> files = read_manifest(disk_, store_dir_);
  if (!files.ok()) return files.status();
  if (files->order.empty()) return Status(Code::kDataLoss, "the files of " + store_dir_ + " are missing");
  for (const std::string& path : files->tables) steps_.push_back({Kind::kTable, path});
  return uint64_t{0};
}

Result<uint64_t> ScrubPass::check_table(const std::string& path) const {
  const Result<io::FileInfo> info = disk_.stat(path);
  const Status checked = info.ok() ? storage::check_table(disk_, path).status() : info.status();
  if (checked.ok()) return info->size_bytes;
  const Result<storage::LevelDbFiles> files = read_manifest(disk_, store_dir_);
  if (!files.ok()) return files.status();
  if (std::ranges::count(files->tables, path) > 0) return checked;
  return uint64_t{0};  // LevelDB has compacted it away.
}

// Each step has an iterator of its own, so that the pass keeps no old data on disk.
Result<uint64_t> ScrubPass::read_rows(const std::string& first) {
  const std::unique_ptr<storage::EngineIterator> row = store_.iterate_outlines();
  const std::string revisions = storage::row_key(storage::Bucket::kKey, "");
  uint64_t bytes = 0;
  std::string value;
  for (row->seek(first); row->valid(); row->next()) {
    if (bytes >= kScrubRowStepBytes) {
      steps_.push_back({Kind::kRows, std::string(row->key())});
      return bytes;
    }
    wire::KeyValue pair;
    if (row->key().starts_with(revisions) && !wire::parse(row->value(), pair)) {
      return Status(Code::kDataLoss, "the row " + base::hex_bytes(row->key()) + " of " + store_dir_ + " is malformed");
    }
    if (Status read = row->read_value(&value); !read.ok()) {
      damaged_value_ = {std::string(pair.key), pair.mod_revision, std::string(row->key())};
      return read;
    }
    bytes += value.size() + kScrubRowCostBytes;
  }
  return row->status().ok() ? Result<uint64_t>(bytes) : row->status();
}

// Comes after all other steps, because a damaged value is cheaper to repair than a block below the page cache.
Result<uint64_t> ScrubPass::list_store_files() {
  if (steps_.size() > 1) {
    steps_.push_back({Kind::kListStore, {}});
    return uint64_t{0};
  }
  const Result<std::vector<std::string>> names = disk_.list(store_dir_);
  if (!names.ok()) return names.status();
  for (const std::string& name : *names) steps_.push_back({Kind::kDevice, io::join(store_dir_, name)});
  return uint64_t{0};
}

Result<uint64_t> ScrubPass::check_device(const Step& step) {
  const Result<io::FileInfo> info = disk_.stat(step.name);
  if (!info.ok() && info.status().code() != Code::kNotFound) return info.status();
  const uint64_t size = info.ok() && !info->is_dir ? std::min(info->size_bytes, step.end) : 0;
  if (size <= step.offset) return uint64_t{0};
  const uint64_t end = std::min(size, step.offset + kScrubDeviceStepBytes);
  if (Status same = io::check_device_matches_cache(disk_, step.name, step.offset, end); !same.ok()) return same;
  if (end < size) steps_.insert(steps_.begin() + 1, {step.kind, step.name, 0, end, step.end});
  return end - step.offset;
}

// --- member/snap/db ---

Result<uint64_t> ScrubPass::check_database() {
  const Result<uint64_t> bytes = database_.step();
  if (!bytes.ok()) return bytes;
  const Step compare{Kind::kDatabaseDevice, cluster::Paths{member_dir_}.database(), 0, 0, database_.file_bytes()};
  steps_.insert(steps_.begin() + 1, database_.done() ? compare : Step{Kind::kDatabase, {}});
  return bytes;
}

// --- the saved index ---

Result<uint64_t> ScrubPass::list_index_files() {
  const Result<std::vector<datadir::IndexFile>> files = sealed_index_files(store_);
  if (!files.ok()) return files.status();
  for (const datadir::IndexFile& file : *files) steps_.push_back({Kind::kIndexFile, {}, file.number});
  return uint64_t{0};
}

Result<uint64_t> ScrubPass::check_index_file(uint32_t number) const {
  const Result<std::vector<datadir::IndexFile>> files = sealed_index_files(store_);
  if (!files.ok()) return files.status();
  const auto file = std::ranges::find(*files, number, &datadir::IndexFile::number);
  if (file == files->end()) return uint64_t{0};  // merged
  if (Status checked = datadir::check_index_file(disk_, member_dir_, *file); !checked.ok()) return checked;
  const Status same = io::check_device_matches_cache(disk_, datadir::index_file_path(member_dir_, number), 0, UINT64_MAX);
  return same.ok() ? Result<uint64_t>(file->digest.bytes) : same;
}

// --- the log ---

Result<uint64_t> ScrubPass::list_segments() {
  const Result<std::vector<std::string>> names = disk_.list(wal_dir_);
  if (!names.ok()) return names.status();
  for (const std::string& name : *names) {
    if (!storage::wal::parse_segment_name(name)) continue;
    segments_.push_back(name);
    steps_.push_back({Kind::kSegment, io::join(wal_dir_, name)});
  }
  if (segments_.empty()) return Status(Code::kDataLoss, "wal: no segment in " + wal_dir_);
  steps_.push_back({Kind::kWholeLog, {}});
  steps_.push_back({Kind::kSnaps, {}});
  return uint64_t{0};
}

Result<uint64_t> ScrubPass::check_segment(const std::string& path) {
  const Result<std::unique_ptr<io::File>> file = disk_.open(path, io::OpenMode::kRead);
  if (file.status().code() == Code::kNotFound) return uint64_t{0};  // purged
  if (!file.ok()) return file.status();
  const auto note_index = [this](uint32_t type, std::string_view data) {
    if (type == storage::wal::kEntry) {
      const Result<storage::WalEntry> entry = storage::decode_entry(data);
      if (!entry.ok()) return entry.status();
      highest_index_ = std::max(highest_index_, entry->index);
    } else if (type == storage::wal::kSnapshot) {
      const Result<storage::WalSnapshot> snapshot = storage::decode_wal_snapshot(data);
      if (!snapshot.ok()) return snapshot.status();
      highest_index_ = std::max(highest_index_, snapshot->index);
      outcome_.snapshot_index = std::max(outcome_.snapshot_index, snapshot->index);
    }
    return Status();
  };
  const storage::wal::LogReader::Source segment{path, file->get()};
  const bool is_last = io::base_name(path) == segments_.back();
  storage::wal::LogReader reader({segment});
  if (Status read = reader.read_all(note_index); !read.ok()) {
    const bool may_be_end = is_last && read.code() == Code::kDataLoss && highest_index_ >= saved_index_;
    if (!may_be_end || !was_overtaken_by_writer(reader, segment)) return read;
  }
  if (reader.torn_bytes() > 0 && !is_last) {
    return Status(Code::kDataLoss, "wal: incomplete record in " + reader.position());
  }
  if (Status same = io::check_device_matches_cache(disk_, path, 0, reader.end_offset()); !same.ok()) return same;
  ++segments_read_;
  return reader.end_offset();
}

// A start needs every segment from the one that holds the entry after the newest snapshot, and all that the member has saved.
Status ScrubPass::check_log_is_complete() const {
  // A purge takes the oldest segment first and recycles it, perhaps while it is read. The next pass decides then.
  if (segments_read_ < segments_.size() || !disk_.stat(io::join(wal_dir_, segments_.front())).ok()) return {};
  if (highest_index_ < saved_index_) {
    return Status(Code::kDataLoss, "wal: the end of the log in " + wal_dir_ + " is missing after entry " +
                                       std::to_string(highest_index_.value()));
  }
  for (size_t i = segments_.size(); i-- > 0;) {
    const storage::wal::SegmentName name = storage::wal::parse_segment_name(segments_[i]).value_or(storage::wal::SegmentName{});
    if (name.first_index <= outcome_.snapshot_index.value() + 1) break;
    const std::optional<storage::wal::SegmentName> before =
        i > 0 ? storage::wal::parse_segment_name(segments_[i - 1]) : std::nullopt;
    if (!before || before->sequence + 1 != name.sequence) {
      return Status(Code::kDataLoss, "wal: the segment before " + io::join(wal_dir_, segments_[i]) + " is missing");
    }
  }
  return {};
}

// --- .snap files ---

// Each file is written completely before it gets its name, so damage needs no confirmation.
Result<uint64_t> ScrubPass::check_snap_files() {
  // A member that has lost its whole directory must not get a part of it back.
  if (!disk_.stat(io::join(store_dir_, "CURRENT")).ok()) return uint64_t{0};
  if (Status created = io::make_dirs(disk_, snap_dir_); !created.ok()) return created;
  const Result<std::vector<std::string>> names = storage::SnapDir(disk_, snap_dir_).list();
  if (!names.ok()) return names.status();
  uint64_t bytes = 0;
  Index newest;
  for (const std::string& name : *names) {
    const std::string path = io::join(snap_dir_, name);
    const Result<std::string> content = io::read_file(disk_, path, storage::kSnapFileBytesMax);
    if (content.status().code() == Code::kNotFound) continue;  // purged
    if (content.ok()) bytes += content->size();
    const Status read = content.ok() ? io::check_device_matches_cache(disk_, path, 0, UINT64_MAX) : content.status();
    const Result<storage::SnapFile> snap = read.ok() ? storage::decode_snap(*content) : read;
    if (snap.ok()) {
      newest = std::max(newest, snap->index);
      continue;
    }
    if (!storage::is_unreadable(snap.status())) return snap.status();
    if (Status renamed = disk_.rename(path, path + ".broken"); !renamed.ok()) return renamed;
    base::log::warn("renamed to a broken snap file", {{"path", path}, {"error", snap.status()}});
    outcome_.snap = Status(Code::kDataLoss, path + ": " + std::string(snap.status().text()));
  }
  if (outcome_.snap.ok() && newest < outcome_.snapshot_index) {
    outcome_.snap = Status(Code::kDataLoss, "the .snap file of entry " + std::to_string(outcome_.snapshot_index.value()) +
                                                " is missing in " + snap_dir_);
  }
  return bytes;
}

}  // namespace member
