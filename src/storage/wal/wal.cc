#include "storage/wal/wal.h"

#include <algorithm>

#include "base/brief_log.h"
#include "base/bytes.h"
#include "base/crc32c.h"
#include "base/failpoint/failpoint.h"
#include "base/log.h"
#include "base/varint.h"
#include "base/verify.h"
#include "io/big_files.h"
#include "storage/wal/contradiction.h"
#include "storage/wal/reader.h"
#include "storage/wal/record.h"

namespace storage {

using base::Code;
using base::Index;
using base::Result;
using base::Status;
using base::Term;
using wal::LogReader;
using wal::SegmentName;

namespace {

constexpr size_t kZeroPieceBytes = 128 << 10;
// Never written: the pages stay the shared zero page.
char g_zeros[kZeroPieceBytes];

Status data_loss(const std::string& text) { return Status(Code::kDataLoss, "wal: " + text + "; " + wal::damage_advice()); }

// The segments of a folder, oldest first.
Result<std::vector<SegmentName>> list_segments(io::Disk& disk, const std::string& dir) {
  const Result<std::vector<std::string>> names = disk.list(dir);
  if (!names.ok()) return names.status();
  std::vector<SegmentName> segments;
  for (const std::string& name : *names) {
    if (const std::optional<SegmentName> segment = wal::parse_segment_name(name)) {
      segments.push_back(*segment);
    } else if (!name.ends_with(".tmp") && name != "lost+found" && !name.starts_with(kWalDamagedName)) {
      base::log::warn("ignored file in WAL directory", {{"path", io::join(dir, name)}});
    }
  }
  return segments;
}

// Old segments on their way to be new ones. Nobody but us knows the names: programs that find "0.tmp" may write in it.
constexpr const char* kOldName = "old.tmp";      // still has records
constexpr const char* kSpareName = "spare.tmp";  // is all zeros, durably

Status make_spare(io::Disk& disk, const std::string& dir) {
  const std::string old = io::join(dir, kOldName);
  Status done;
  {
    Result<std::unique_ptr<io::File>> file = disk.open(old, io::OpenMode::kReadWrite);
    if (!file.ok()) return file.status();
    const Result<uint64_t> size = (*file)->size();
    done = size.ok() ? io::clear_in_slices(**file) : size.status();
    // A segment grows by the batch that fills it. A short disk has no room for that excess twice.
    if (done.ok() && *size > kWalSegmentBytes) done = (*file)->truncate(kWalSegmentBytes);
    if (done.ok()) done = (*file)->sync();
  }
  return done.ok() ? disk.rename(old, io::join(dir, kSpareName)) : io::remove_in_slices(disk, old);
}

// The segments needed to read what is behind `index`. A gap in their numbers is damage.
Result<std::vector<SegmentName>> list_from(io::Disk& disk, const std::string& dir, Index index) {
  Result<std::vector<SegmentName>> segments = list_segments(disk, dir);
  if (!segments.ok()) return segments.status();
  if (segments->empty()) return Status(Code::kNotFound, "wal: file not found in " + dir);
  const auto after = std::find_if(segments->rbegin(), segments->rend(),
                                  [&](const SegmentName& name) { return name.first_index <= index.value(); });
  if (after == segments->rend()) {
    return data_loss("file not found in " + dir + " which matches the snapshot index " + std::to_string(index.value()));
  }
  segments->erase(segments->begin(), after.base() - 1);
  for (size_t i = 1; i < segments->size(); ++i) {
    if ((*segments)[i].sequence != (*segments)[i - 1].sequence + 1) {
      return data_loss("segment missing in " + dir + " before " + wal::segment_name((*segments)[i]));
    }
  }
  return segments;
}

// The snapshot records of consecutive segments, valid or not.
struct Snapshots {
  std::vector<WalSnapshot> all;
  Index commit;  // at the end
};

Result<Snapshots> read_snapshots(io::Disk& disk, const std::string& dir, std::span<const SegmentName> names) {
  std::vector<std::unique_ptr<io::File>> files;
  std::vector<LogReader::Source> sources;
  for (const SegmentName& name : names) {
    const std::string path = io::join(dir, wal::segment_name(name));
    Result<std::unique_ptr<io::File>> file = disk.open(path, io::OpenMode::kRead);
    if (!file.ok()) return file.status();
    sources.push_back({path, file->get()});
    files.push_back(std::move(*file));
  }
  LogReader reader(std::move(sources));
  Snapshots found;
  const Status done = reader.read_all([&](uint32_t type, std::string_view data) {
    if (type == wal::kSnapshot) {
      Result<WalSnapshot> snapshot = decode_wal_snapshot(data);
      if (!snapshot.ok()) return data_loss("bad snapshot record in " + reader.position());
      found.all.push_back(std::move(*snapshot));
    } else if (type == wal::kState) {
      const Result<HardState> read = decode_hard_state(data);
      if (!read.ok()) return data_loss("bad hard state in " + reader.position());
      found.commit = read->commit;
    }
    return Status();
  });
  return done.ok() ? Result<Snapshots>(std::move(found)) : done;
}

// Puts the records of a log together.
class Collector {
 public:
  // What is behind `start`; nullopt: behind the newest snapshot that is committed, if it is at `first_index` or behind.
  Collector(const std::optional<WalSnapshot>& start, Index first_index, const LogReader& reader)
      : looks_for_start_(!start), first_index_(first_index), reader_(reader) {
    if (start) {
      contents.start = *start;
    } else if (first_index > Index(0)) {
      contents.start.index = Index(first_index.value() - 1);
    }
  }

  Status take(uint32_t type, std::string_view data) {
    switch (type) {
      case wal::kMetadata:
        if (has_metadata_ && contents.metadata != data) return damage("conflicting metadata found");
        has_metadata_ = true;
        contents.metadata = data;
        return {};
      case wal::kEntry:
        return take_entry(data);
      case wal::kState: {
        const Result<HardState> state = decode_hard_state(data);
        if (!state.ok()) return damage("bad hard state");
        contents.state = *state;
        adopt_committed();
        return {};
      }
      case wal::kSnapshot: {
        Result<WalSnapshot> snapshot = decode_wal_snapshot(data);
        if (!snapshot.ok()) return damage("bad snapshot record");
        last_index_ = std::max(last_index_, snapshot->index);
        const bool replaces_log = contradicts_log(*snapshot);
        if (snapshot->index == contents.start.index && (found_start_ || !looks_for_start_)) {
          if (snapshot->term != contents.start.term) return damage("snapshot mismatch");
          found_start_ = true;
          contents.start = std::move(*snapshot);
          if (replaces_log) contents.entries.clear();
        } else if (looks_for_start_ && snapshot->index >= first_index_) {
          uncommitted_.push_back({std::move(*snapshot), replaces_log});
          adopt_committed();
        }
        return {};
      }
      default:
        return damage("unexpected block type " + std::to_string(type));
    }
  }

  Status finish() const {
    const Index start = contents.start.index;
    if (!found_start_) return Status(Code::kNotFound, "wal: snapshot not found: index " + std::to_string(start.value()));
    const Index last = contents.entries.empty() ? start : contents.entries.back().index;
    if (contents.state.commit > last) {
      return damage("entries missing: commit index " + std::to_string(contents.state.commit.value()) +
                    " is past the last entry " + std::to_string(last.value()));
    }
    return {};
  }

  WalContents contents;
  Index last_index() const { return last_index_; }

 private:
  Status damage(const std::string& what) const { return data_loss(what + " in " + reader_.position()); }

  Status take_entry(std::string_view data) {
    Result<WalEntry> entry = decode_entry(data);
    if (!entry.ok()) return damage("bad entry");
    last_index_ = entry->index;
    for (Uncommitted& one : uncommitted_) one.replaces_log = false;  // This goes on behind it, and replaces what was there.
    if (entry->index == contents.start.index) term_at_start_ = entry->term;
    if (entry->index <= contents.start.index) return {};
    // An entry replaces all from its index on: a new leader overwrote them.
    const uint64_t position = entry->index - contents.start.index - 1;
    if (position > contents.entries.size()) {
      return damage("entries missing before index " + std::to_string(entry->index.value()));
    }
    contents.entries.resize(position);
    contents.entries.push_back(std::move(*entry));
    return {};
  }

  bool contradicts_log(const WalSnapshot& snapshot) const {
    if (snapshot.index == contents.start.index) return term_at_start_.value_or(snapshot.term) != snapshot.term;
    return wal::contradicts(snapshot, contents.entries, contents.start.index + 1);
  }

  // The entries go on from the newest snapshot that is known to be committed.
  void adopt_committed() {
    for (size_t i = 0; i < uncommitted_.size();) {
      if (uncommitted_[i].snapshot.index > contents.state.commit) {
        ++i;
        continue;
      }
      const bool replaces_log = uncommitted_[i].replaces_log;
      const WalSnapshot snapshot = std::move(uncommitted_[i].snapshot);
      uncommitted_.erase(uncommitted_.begin() + static_cast<ptrdiff_t>(i));
      if (snapshot.index < contents.start.index) continue;
      std::vector<WalEntry>& entries = contents.entries;
      if (replaces_log) entries.clear();
      const auto behind =
          std::find_if(entries.begin(), entries.end(), [&](const WalEntry& entry) { return entry.index > snapshot.index; });
      entries.erase(entries.begin(), behind);
      contents.start = snapshot;
      found_start_ = true;
    }
  }

  const bool looks_for_start_;
  const Index first_index_;
  struct Uncommitted {
    WalSnapshot snapshot;
    bool replaces_log;  // the entries that are known now
  };
  std::vector<Uncommitted> uncommitted_;  // as far as is known; only while a start is looked for
  std::optional<Term> term_at_start_;     // of the entry there, which is behind us
  const LogReader& reader_;
  bool has_metadata_ = false;
  bool found_start_ = false;
  Index last_index_;
};

}  // namespace

Wal::Wal(io::Disk& disk, std::string dir, const WalOptions& options) : disk_(disk), dir_(std::move(dir)), options_(options) {}

Wal::~Wal() {
  if (next_file_ != nullptr) (void)disk_.unlink(next_path_);  // Left behind it would only be made anew.
}

// --- reading while it is written ---

Result<std::vector<WalEntry>> Wal::entries_from(io::Disk& disk, const std::string& dir, Index first, const Enough& enough,
                                                WalCursor* cursor) {
  std::vector<WalEntry> entries;
  const auto on_entry = [&](WalEntry entry) -> Result<bool> {
    // An entry replaces all from its index on: a new leader overwrote them.
    const Index index = entry.index;
    entries.resize(index < first ? 0 : std::min<size_t>(entries.size(), index - first));
    if (index < first) return false;
    if (index > first + entries.size()) {
      return Status(Code::kNotFound, "wal: entries missing in " + dir + " before index " + std::to_string(index.value()));
    }
    entries.push_back(std::move(entry));
    return enough(entries);
  };
  const auto on_snapshot = [&](const WalSnapshot& snapshot) {
    if (wal::contradicts(snapshot, entries, first)) entries.clear();  // What follows does not go on behind them.
  };
  if (Status scanned = scan(disk, dir, first, {on_entry, on_snapshot}, cursor); !scanned.ok()) return scanned;
  return entries;
}

Status Wal::scan(io::Disk& disk, const std::string& dir, Index first, const Visitor& visitor, WalCursor* cursor) {
  const Result<std::vector<SegmentName>> names = list_from(disk, dir, first);
  if (!names.ok()) return Status(Code::kNotFound, std::string(names.status().text()), names.status().cause());
  std::vector<std::unique_ptr<io::File>> files;
  std::vector<LogReader::Source> sources;
  for (const SegmentName& name : *names) {
    std::string path = io::join(dir, wal::segment_name(name));
    Result<std::unique_ptr<io::File>> file = disk.open(path, io::OpenMode::kRead);
    if (!file.ok()) return file.status();
    sources.push_back({std::move(path), file->get()});
    files.push_back(std::move(*file));
  }
  Index next;
  bool done = false;
  LogReader reader(std::move(sources));
  if (cursor != nullptr && cursor->next != Index(0) && cursor->next <= first && cursor->sequence == names->front().sequence) {
    reader.start_at(cursor->offset, cursor->crc);
  }
  const Status read = reader.read_all([&](uint32_t type, std::string_view data) {
    if (type == wal::kSnapshot) {
      const Result<WalSnapshot> snapshot = decode_wal_snapshot(data);
      if (!snapshot.ok()) return data_loss("bad snapshot record in " + reader.position());
      visitor.on_snapshot(*snapshot);
    }
    if (type != wal::kEntry) return Status();
    Result<WalEntry> entry = decode_entry(data);
    if (!entry.ok()) return data_loss("bad entry in " + reader.position());
    next = entry->index + 1;
    const Result<bool> enough = visitor.on_entry(std::move(*entry));
    if (!enough.ok()) return enough.status();
    done = *enough;
    return done ? Status(Code::kCancelled, "that is enough") : Status();
  });
  if (done && cursor != nullptr) {
    *cursor = {next, (*names)[reader.segment()].sequence, reader.record_end(), reader.crc()};
  }
  if (done) return {};
  return read.ok() ? Status(Code::kNotFound, "wal: the log ends at " + reader.position()) : read;
}

// --- creating and opening ---

Result<std::vector<SegmentName>> Wal::segments(io::Disk& disk, const std::string& dir) { return list_segments(disk, dir); }

std::unique_ptr<Wal> Wal::after(io::Disk& disk, const std::string& dir, std::string_view metadata, WalEnd end,
                                const WalOptions& options) {
  std::unique_ptr<Wal> log(new Wal(disk, dir, options));
  log->metadata_ = metadata;
  log->crc_ = end.crc;
  log->encode_sequence_ = end.sequence;
  log->segments_.push_back({end.sequence, Index(0), {}, nullptr});
  return log;
}

Result<bool> Wal::exists(io::Disk& disk, const std::string& dir) {
  // Not list_segments(), which would warn of each set-aside file at every check of a running member.
  const Result<std::vector<std::string>> names = disk.list(dir);
  if (names.status().code() == Code::kNotFound) return false;
  if (!names.ok()) return names.status();
  return std::ranges::any_of(*names, [](const std::string& name) { return wal::parse_segment_name(name).has_value(); });
}

Result<std::unique_ptr<Wal>> Wal::create(io::Disk& disk, const std::string& dir, std::string_view metadata,
                                         const WalOptions& options) {
  const Result<bool> there = exists(disk, dir);
  if (!there.ok()) return there.status();
  if (*there) return Status(Code::kAlreadyExists, "wal: file already exists in " + dir);
  if (Status done = io::make_dirs(disk, dir); !done.ok()) return done;
  std::unique_ptr<Wal> log(new Wal(disk, dir, options));
  if (Status done = log->start(metadata); !done.ok()) return done;
  return log;
}

Status Wal::start(std::string_view metadata) {
  metadata_ = metadata;
  WalBatch first;
  add_head(first.next_head_);
  std::string snapshot;
  encode_wal_snapshot({}, snapshot);
  add_record(wal::kSnapshot, snapshot, first.next_head_);
  encode_offset_ = first.next_head_.size();
  return cut(first);
}

// `start`: as Collector.
Result<Wal::Read> Wal::read(io::Disk& disk, const std::string& dir, std::span<const SegmentName> names,
                            const std::optional<WalSnapshot>& start, const WalOptions& options) {
  Read out;
  std::vector<LogReader::Source> sources;
  for (const SegmentName& name : names) {
    std::string path = io::join(dir, wal::segment_name(name));
    Result<std::unique_ptr<io::File>> file =
        disk.open(path, options.is_read_only ? io::OpenMode::kRead : io::OpenMode::kReadWrite);
    if (!file.ok()) return file.status();
    if (Status done = options.is_read_only ? Status() : (*file)->lock(); !done.ok()) return done;
    sources.push_back({path, file->get()});
    out.segments.push_back({name.sequence, Index(name.first_index), std::move(path), std::move(*file)});
  }
  LogReader reader(std::move(sources));
  Collector collector(start, Index(names.front().first_index), reader);
  Status done = reader.read_all([&](uint32_t type, std::string_view data) { return collector.take(type, data); });
  if (done.ok()) done = collector.finish();
  if (!done.ok()) return done;
  out.contents = std::move(collector.contents);
  out.contents.cut_bytes = reader.torn_bytes();
  out.last_index = collector.last_index();
  out.crc = reader.crc();
  out.synced_offset = reader.synced_offset();
  out.end_offset = reader.end_offset();
  const Result<uint64_t> size = out.segments.back().file->size();
  if (!size.ok()) return size.status();
  out.contents.is_shortened = reader.ends_inside_record() && *size < options.segment_bytes;
  return out;
}

Result<Wal::Opened> Wal::open(io::Disk& disk, const std::string& dir, Index snapshot_index, Term snapshot_term,
                              const WalOptions& options, const Judge& judge) {
  Result<Read> found = read_after(disk, dir, {snapshot_index, snapshot_term, {}}, options);
  const Status judged = found.ok() && judge ? judge(found->contents) : found.status();
  return judged.ok() ? open(disk, dir, std::move(*found), options) : judged;
}

Result<Wal::Opened> Wal::open_newest(io::Disk& disk, const std::string& dir, const WalOptions& options, const Judge& judge) {
  Result<Read> found = read_newest(disk, dir, options);
  const Status judged = found.ok() && judge ? judge(found->contents) : found.status();
  return judged.ok() ? open(disk, dir, std::move(*found), options) : judged;
}

Result<Wal::Read> Wal::read_after(io::Disk& disk, const std::string& dir, const WalSnapshot& start, const WalOptions& options) {
  const Result<std::vector<SegmentName>> names = list_from(disk, dir, start.index);
  return names.ok() ? read(disk, dir, *names, WalSnapshot{start.index, start.term, {}}, options) : names.status();
}

Result<Wal::Read> Wal::read_newest(io::Disk& disk, const std::string& dir, const WalOptions& options) {
  const Result<std::vector<SegmentName>> names = list_segments(disk, dir);
  if (!names.ok()) return names.status();
  // A segment is longer than what is written between two snapshots, so one of the last two has the newest. Whatever is
  // otherwise, or damaged, is for those who know where to begin.
  for (size_t count = 1; count <= std::min<size_t>(names->size(), 2); ++count) {
    const std::span<const SegmentName> last(names->end() - static_cast<ptrdiff_t>(count), count);
    if (last.back().sequence != last.front().sequence + count - 1) break;
    Result<Read> found = read(disk, dir, last, std::nullopt, options);
    if (!found.ok() && found.status().code() != Code::kNotFound) break;
    if (!found.ok()) continue;
    if (found->contents.start.index > found->contents.state.commit) break;
    return found;
  }
  const Result<WalSnapshot> newest = newest_snapshot(disk, dir);
  return newest.ok() ? read_after(disk, dir, *newest, options) : newest.status();
}

Result<Wal::Opened> Wal::open(io::Disk& disk, const std::string& dir, Read read, const WalOptions& options) {
  WalContents& contents = read.contents;
  std::unique_ptr<Wal> log(new Wal(disk, dir, options));
  log->segments_ = std::move(read.segments);
  log->metadata_ = contents.metadata;
  log->state_ = contents.state;
  log->last_index_ = read.last_index;
  log->crc_ = read.crc;
  if (contents.cut_bytes != 0) {
    base::log::warn("cut off a torn record at the end of the WAL",
                    {{"path", log->segments_.back().path}, {"offset", read.end_offset}, {"bytes", contents.cut_bytes}});
  }
  if (Status done = log->take_over(read.synced_offset, read.end_offset); !done.ok()) return done;
  return std::make_pair(std::move(log), std::move(contents));
}

Status Wal::rewrite(io::File& file, uint64_t from, uint64_t to) {
  std::string piece(static_cast<size_t>(std::min(to - from, kWalZeroSliceBytes)), '\0');
  for (uint64_t at = from; at < to;) {
    const size_t wanted = static_cast<size_t>(std::min<uint64_t>(to - at, piece.size()));
    const Result<size_t> got = file.read_at(at, piece.data(), wanted);
    if (!got.ok()) return got.status();
    if (*got == 0) return Status(Code::kInternal, "wal: unexpected EOF");
    if (Status done = file.write_at(at, std::string_view(piece).substr(0, *got)); !done.ok()) return done;
    at += *got;
  }
  return {};
}

// Makes the last segment ready to be written behind `end_offset`; what is before `synced_offset` is on disk for certain.
Status Wal::take_over(uint64_t synced_offset, uint64_t end_offset) {
  io::File& tail = *segments_.back().file;
  // A sync that failed (its process stopped itself) left bytes that can be read and are not on disk, and no later sync would
  // bring them there: they are written once more. sim seed 1008: they were built upon, and a power cut took them away.
  if (Status done = rewrite(tail, synced_offset, end_offset); !done.ok()) return done;
  // The remains of a torn write must not reappear between new records.
  if (Status done = tail.truncate(end_offset); !done.ok()) return done;
  if (Status done = tail.allocate(std::max(end_offset, options_.segment_bytes)); !done.ok()) return done;
  if (Status done = tail.sync(); !done.ok()) return done;
  if (Status done = disk_.sync_dir(dir_); !done.ok()) return done;  // The same for its name.
  // What an interrupted process prepared.
  for (const char* name : {"0.tmp", "1.tmp", kOldName}) {
    const Status gone = disk_.unlink(io::join(dir_, name));
    if (!gone.ok() && gone.code() != Code::kNotFound) return gone;
  }
  encode_sequence_ = segments_.back().sequence;
  encode_offset_ = write_offset_ = zero_end_ = end_offset;
  return {};
}

Result<std::vector<WalSnapshot>> Wal::valid_snapshots(io::Disk& disk, const std::string& dir) {
  const Result<std::vector<SegmentName>> names = list_segments(disk, dir);
  if (!names.ok()) return names.status();
  if (names->empty()) return Status(Code::kNotFound, "wal: file not found in " + dir);
  Result<Snapshots> found = read_snapshots(disk, dir, *names);
  if (!found.ok()) return found.status();
  std::erase_if(found->all, [&](const WalSnapshot& snapshot) { return snapshot.index > found->commit; });
  // A member's own snapshot may be recorded behind one of another member's that is ahead of it.
  std::stable_sort(found->all.begin(), found->all.end(),
                   [](const WalSnapshot& a, const WalSnapshot& b) { return a.index < b.index; });
  return std::move(found->all);
}

// A segment begins behind all entries and snapshots of those before it.
Result<WalSnapshot> Wal::newest_snapshot(io::Disk& disk, const std::string& dir) {
  const Result<std::vector<SegmentName>> names = list_segments(disk, dir);
  if (!names.ok()) return names.status();
  if (names->empty()) return Status(Code::kNotFound, "wal: file not found in " + dir);
  std::optional<Index> commit;
  WalSnapshot newest;
  for (auto name = names->rbegin(); name != names->rend(); ++name) {
    const Result<Snapshots> found = read_snapshots(disk, dir, std::span(&*name, 1));
    if (!found.ok()) return found.status();
    if (!commit) commit = found->commit;
    for (const WalSnapshot& snapshot : found->all) {
      if (snapshot.index <= *commit && snapshot.index >= newest.index) newest = snapshot;
    }
    if (newest.index >= Index(name->first_index)) break;
  }
  return newest;
}

// --- home thread ---

void Wal::add_record(uint32_t type, std::string_view data, std::string& out) {
  crc_ = base::crc32c_extend(crc_, data);
  wal::append_frame(out, type, crc_, data);
}

void Wal::add_entry(const WalEntry& entry, std::string& out) {
  // The entry's message without its data, then the data: two parts of one record, so that the data is copied once.
  char head[48];
  char* at = head;
  const auto add_number = [&](uint32_t field, uint64_t value) {
    *at++ = static_cast<char>(field << 3);
    at = base::put_varint(at, value);
  };
  if (entry.type != kEntryNormal) add_number(1, entry.type);
  add_number(2, entry.term.value());
  add_number(3, entry.index.value());
  const std::string_view data = entry.data != nullptr ? std::string_view(*entry.data) : std::string_view();
  if (!data.empty()) {
    *at++ = 4 << 3 | 2;
    at = base::put_varint(at, data.size());
  }
  const std::string_view first(head, static_cast<size_t>(at - head));
  crc_ = base::crc32c_extend(base::crc32c_extend(crc_, first), data);
  wal::append_frame(out, wal::kEntry, crc_, first, data);
}

// What each segment starts with.
void Wal::add_head(std::string& out) {
  wal::append_crc_frame(out, crc_);
  add_record(wal::kMetadata, metadata_, out);
  if (state_.empty()) return;
  std::string state;
  encode_hard_state(state_, state);
  add_record(wal::kState, state, out);
}

void Wal::encode(std::span<const WalEntry> entries, const HardState& state, WalBatch* batch, const WalSnapshot* snapshot) {
  batch->bytes_.clear();
  batch->next_head_.clear();
  batch->cut_ = false;
  batch->sequence_ = encode_sequence_;
  batch->offset_ = encode_offset_;
  batch->must_sync_ = !entries.empty() || snapshot != nullptr;
  std::string message;
  if (snapshot != nullptr) {
    encode_wal_snapshot(*snapshot, message);
    add_record(wal::kSnapshot, message, batch->bytes_);
    last_index_ = std::max(last_index_, snapshot->index);
  }
  for (const WalEntry& entry : entries) add_entry(entry, batch->bytes_);
  if (!entries.empty()) last_index_ = entries.back().index;
  if (!state.empty()) {
    // A commit index alone may be lost: it is learned again.
    batch->must_sync_ |= state.term != state_.term || state.vote != state_.vote;
    state_ = state;
    message.clear();
    encode_hard_state(state, message);
    add_record(wal::kState, message, batch->bytes_);
  }
  // A restart may find the segment full and not cut yet; with nothing to write that waits for the next batch.
  if (batch->empty()) return;
  encode_offset_ += batch->bytes_.size();
  if (encode_offset_ < options_.segment_bytes) return;
  batch->cut_ = true;
  batch->next_first_index_ = last_index_ + 1;
  add_head(batch->next_head_);
  ++encode_sequence_;
  encode_offset_ = batch->next_head_.size();
}

void Wal::encode_restart(std::span<const WalEntry> entries, const WalSnapshot& snapshot, const HardState& state,
                         WalBatch* batch) {
  VERIFY(state.commit >= snapshot.index && (entries.empty() || entries.front().index <= snapshot.index + 1));
  encode({}, {}, batch);
  state_ = state;
  std::string& out = batch->next_head_;
  add_head(out);
  const auto later = std::ranges::upper_bound(entries, snapshot.index, {}, &WalEntry::index);
  for (const WalEntry& entry : std::span(entries.begin(), later)) add_entry(entry, out);
  std::string message;
  encode_wal_snapshot(snapshot, message);
  add_record(wal::kSnapshot, message, out);
  for (const WalEntry& entry : std::span(later, entries.end())) add_entry(entry, out);
  message.clear();
  encode_hard_state(state, message);
  // The second one shows a reader that all before it was synced, so that damage there does not pass for a torn write.
  for (int i = 0; i < 2; ++i) add_record(wal::kState, message, out);
  batch->cut_ = true;
  batch->next_first_index_ = entries.empty() ? snapshot.index : std::min(entries.front().index, snapshot.index);
  last_index_ = entries.empty() ? snapshot.index : std::max(entries.back().index, snapshot.index);
  ++encode_sequence_;
  encode_offset_ = out.size();
}

// --- disk thread ---

Status Wal::sync(io::File& file) {
  if (options_.no_sync) return {};
  FAILPOINT(walBeforeSync);
  Status done = file.sync();
  FAILPOINT(walAfterSync);
  return done;
}

Status Wal::zero_fill(io::File& file, uint64_t from, uint64_t to) {
  while (from < to) {
    const size_t n = static_cast<size_t>(std::min<uint64_t>(to - from, kZeroPieceBytes));
    if (Status done = file.write_at(from, std::string_view(g_zeros, n)); !done.ok()) return done;
    from += n;
  }
  return {};
}

Status Wal::write(const WalBatch& batch, const std::function<void()>& written) {
  if (batch.empty()) return {};
  Segment& tail = segments_.back();
  VERIFY(batch.sequence_ == tail.sequence && batch.offset_ == write_offset_);
  if (batch.bytes_.empty()) {  // a restart
    Status done = cut(batch);
    if (done.ok()) segments_.erase(segments_.begin(), segments_.end() - 1);
    return done;
  }
  if (Status done = tail.file->write_at(batch.offset_, batch.bytes_); !done.ok()) return done;
  write_offset_ += batch.bytes_.size();
  // A commit index follows each batch of entries by itself, and says nothing about the size of the next one.
  if (batch.must_sync_) batches_are_big_ = batch.bytes_.size() >= kWalBigBatchBytes;
  if (written) written();
  if (batch.cut_) {
    if (Status done = tail.file->truncate(write_offset_); !done.ok()) return done;
    if (Status done = sync(*tail.file); !done.ok()) return done;
    return cut(batch);
  }
  if (write_offset_ > zero_end_ && !batches_are_big_) {
    // These blocks were reserved but not written before, which makes the sync slow; pay for a whole slice at once.
    const uint64_t to = std::min(options_.segment_bytes, write_offset_ + kWalZeroSliceBytes);
    if (Status done = zero_fill(*tail.file, write_offset_, to); !done.ok()) return done;
    zero_end_ = std::max(to, write_offset_);
  }
  return batch.must_sync_ ? sync(*tail.file) : Status();
}

// Goes on in a new segment with the head of `batch`. Complete and synced before it gets its name.
Status Wal::cut(const WalBatch& batch) {
  // A clean-up job may have taken it for a temporary file.
  if (next_file_ == nullptr || disk_.stat(next_path_).status().code() == Code::kNotFound) {
    if (Status done = prepare_next(); !done.ok()) return done;
  }
  if (Status done = next_file_->write_at(0, batch.next_head_); !done.ok()) return done;
  if (Status done = sync(*next_file_); !done.ok()) return done;
  const uint64_t sequence = segments_.empty() ? 0 : segments_.back().sequence + 1;
  std::string path = io::join(dir_, wal::segment_name({sequence, batch.next_first_index_.value()}));
  if (Status done = disk_.rename(next_path_, path); !done.ok()) return done;
  if (Status done = disk_.sync_dir(dir_); !done.ok()) return done;
  if (sequence > 0) base::log::info("created a new WAL segment", {{"path", path}});
  segments_.push_back({sequence, batch.next_first_index_, std::move(path), std::move(next_file_)});
  write_offset_ = batch.next_head_.size();
  zero_end_ = next_zero_end_;
  lacks_room_ = false;
  return {};
}

Status Wal::prepare_next() {
  // Two names in turn, as etcd does: the file of the last cut may still have the other one on a disk that forgot the rename.
  const uint64_t sequence = segments_.empty() ? 0 : segments_.back().sequence + 1;
  next_path_ = io::join(dir_, std::to_string(sequence % 2) + ".tmp");
  const Status taken = disk_.rename(io::join(dir_, kSpareName), next_path_);
  if (!taken.ok() && taken.code() != Code::kNotFound) return taken;
  // Before it is written to: else a power cut could bring it back as a spare that has records.
  if (Status done = taken.ok() ? disk_.sync_dir(dir_) : Status(); !done.ok()) return done;
  Result<std::unique_ptr<io::File>> file =
      disk_.open(next_path_, taken.ok() ? io::OpenMode::kReadWrite : io::OpenMode::kTruncate);
  if (!file.ok()) return file.status();
  if (Status done = (*file)->lock(); !done.ok()) return done;
  if (Status done = (*file)->allocate(options_.segment_bytes); !done.ok()) return done;
  next_file_ = std::move(*file);
  next_zero_end_ = 0;
  return {};
}

uint64_t Wal::zero_fill_to() const {
  const uint64_t filled = std::max(zero_end_, write_offset_);
  if (batches_are_big_) return filled;
  // Whole slices, but the last: not a sync for each few bytes written.
  const uint64_t to = std::min(options_.segment_bytes, filled + kWalZeroSliceBytes);
  return to > write_offset_ + kWalZeroAheadBytes ? filled : to;
}

bool Wal::wants_next() const { return next_file_ == nullptr && !lacks_room_ && write_offset_ >= options_.segment_bytes / 2; }

// On a short disk the store needs what is free, and an old segment is usually recycled before the next one is due.
bool Wal::may_take_space_early() {
  const Result<uint64_t> room = disk_.free_bytes(dir_);
  return !room.ok() || *room >= kWalShortDiskSegments * options_.segment_bytes || disk_.stat(io::join(dir_, kSpareName)).ok();
}

bool Wal::wants_preparing() const { return wants_next() || zero_fill_to() > std::max(zero_end_, write_offset_); }

Result<bool> Wal::prepare() {
  if (!wants_preparing()) return false;
  if (wants_next()) {
    lacks_room_ = !may_take_space_early();
    if (lacks_room_) return true;
    Status done = prepare_next();
    next_zero_end_ = std::min(options_.segment_bytes, kWalZeroSliceBytes);
    if (done.ok()) done = zero_fill(*next_file_, 0, next_zero_end_);
    if (done.ok()) done = sync(*next_file_);
    if (done.ok()) base::log::notice_end("WAL space", "there is disk space for the next WAL segment again");
    if (done.ok()) return true;
    if (done.code() != Code::kResourceExhausted) return done;
    // There is half a segment left to write to, and what is free is for the store, which may be about to give some back.
    base::log::warn("not enough disk space to preallocate the next WAL segment",
                    {{"error", done}, base::log::begins("WAL space")});
    lacks_room_ = true;
    next_file_.reset();
    (void)disk_.unlink(next_path_);
    return true;
  }
  Segment& tail = segments_.back();
  const uint64_t to = zero_fill_to();
  if (Status done = zero_fill(*tail.file, std::max(zero_end_, write_offset_), to); !done.ok()) return done;
  zero_end_ = to;
  if (Status done = sync(*tail.file); !done.ok()) return done;
  return true;
}

Status Wal::release_to(Index index) {
  // A segment is done with when the one behind it starts below `index`; that one is kept.
  size_t below = 0;
  while (below < segments_.size() && segments_[below].first_index < index) ++below;
  if (below > 1) segments_.erase(segments_.begin(), segments_.begin() + static_cast<ptrdiff_t>(below - 1));
  return {};
}

Result<size_t> Wal::purge(io::Disk& disk, const std::string& dir, size_t keep_count, uint64_t first_locked, Index unread,
                          size_t held_max) {
  Result<std::vector<SegmentName>> names = list_segments(disk, dir);
  if (!names.ok()) return names.status();
  const auto may_hold = [&](size_t count) {
    const Result<uint64_t> room = disk.free_bytes(dir);
    return count <= held_max && room.ok() && count * kWalSegmentBytes <= *room;
  };
  size_t removed = 0;
  for (const SegmentName& name : *names) {
    const size_t left = names->size() - removed;
    if (left <= keep_count || name.sequence >= first_locked) break;
    // It ends where the next one begins.
    if ((*names)[removed + 1].first_index > unread.value() && may_hold(left)) break;
    const std::string path = io::join(dir, wal::segment_name(name));
    Result<bool> has_spare = io::exists(disk, io::join(dir, kSpareName));
    if (!has_spare.ok()) return has_spare.status();
    {
      Result<std::unique_ptr<io::File>> file = disk.open(path, io::OpenMode::kReadWrite);
      if (!file.ok()) return file.status();
      const Status locked = (*file)->lock();
      if (locked.code() == Code::kFailedPrecondition) break;  // Another process reads it.
      if (!locked.ok()) return locked;
      Status done = *has_spare ? io::remove_in_slices(disk, path) : disk.rename(path, io::join(dir, kOldName));
      if (!done.ok()) return done;
    }
    // One by one: a later segment must not be gone while an earlier one is back after a power cut.
    if (Status done = disk.sync_dir(dir); !done.ok()) return done;
    base::log::info("purged", {{"path", path}});
    ++removed;
    if (*has_spare) continue;
    if (Status done = make_spare(disk, dir); !done.ok()) return done;
  }
  return removed;
}

Status Wal::drop_surplus_spare(io::Disk& disk, const std::string& dir) {
  if (!disk.stat(io::join(dir, "0.tmp")).ok() && !disk.stat(io::join(dir, "1.tmp")).ok()) return {};
  const Status removed = disk.unlink(io::join(dir, kSpareName));
  return removed.code() == Code::kNotFound ? Status() : removed;
}

bool Wal::has_space_for_next(io::Disk& disk, const std::string& dir, bool purges) {
  const Result<std::vector<std::string>> names = disk.list(dir);
  if (!names.ok()) return false;
  const auto is_segment = [](const std::string& name) { return wal::parse_segment_name(name).has_value(); };
  const auto is_next = [](const std::string& name) {
    return name == "0.tmp" || name == "1.tmp" || name == kOldName || name == kSpareName;
  };
  return std::ranges::any_of(*names, is_next) || (purges && std::ranges::count_if(*names, is_segment) > 1);
}

}  // namespace storage
