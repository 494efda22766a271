#include "backup/restore/replay.h"

#include <algorithm>

#include "backup/coverage.h"
#include "backup/records.h"
#include "backup/restore/copy_rows.h"
#include "backup/restore/log_suppressor.h"
#include "backup/restore/replay_member.h"
#include "backup/restore/time_bounds.h"
#include "backup/time_text.h"
#include "base/bytes.h"
#include "base/log.h"
#include "cluster/paths.h"
#include "datadir/sha256.h"
#include "io/real_disk.h"
#include "io/tree.h"
#include "offline/stopped_member.h"
#include "storage/bolt/reader.h"
#include "wire/key_writes.h"

namespace backup {
namespace {

using base::Code;
using base::Index;
using base::Result;
using base::Status;

// An engine that cannot write ends the process and would leave the scratch folder behind, so the replay stops before that.
constexpr uint64_t kFreeBytesMin = 64u << 20;
constexpr uint64_t kEntriesPerSpaceCheck = 256;
constexpr size_t kSkippedFilesMax = 32;

Status check_free_space(const std::string& folder) {
  const Result<uint64_t> left = io::RealDisk().free_bytes(folder);
  if (!left.ok() || *left >= kFreeBytesMin) return {};  // Some file systems do not report their free space.
  return Status(Code::kResourceExhausted, "no space left on device: the store of that moment does not fit into " + folder);
}

// The newest full copy at or before the moment. Copies that cannot be read are added to `skipped`.
Result<Header> choose_copy(Archive& archive, const Timeline& timeline, const Moment& moment, const TimeBounds& bounds,
                           std::vector<std::string>* skipped) {
  std::optional<Header> oldest;
  Status read_error;
  for (size_t i = timeline.copies.size(); i-- > 0;) {
    Result<Header> header = archive.header(timeline.copies[i].name);
    if (!header.ok()) {
      if (read_error.ok()) read_error = header.status();
      if (std::ranges::count(*skipped, header.status().text()) == 0) skipped->emplace_back(header.status().text());
      continue;
    }
    const bool is_later = (moment.revision && header->revision > moment.history_from.value_or(*moment.revision)) ||
                          (moment.unix_ms && header->unix_ms > *moment.unix_ms) || header->last >= bounds.too_late ||
                          (moment.index && header->last > *moment.index);
    if (!is_later) return header;
    oldest = *header;
  }
  if (!read_error.ok()) return read_error;
  if (oldest) {
    return Status(Code::kOutOfRange, "the backup begins at " + revision_text(oldest->revision, oldest->unix_ms) +
                                         "; choose that or a later moment (`etcdutl backup list` shows all ranges)");
  }
  return Status(Code::kNotFound,
                "timeline " + timeline_text(timeline.id) + " has no full copy: nothing can be restored from it");
}

// With --timeline, the operator has said which clock counts, so the end of the previous timeline does not.
Result<TimeBounds> bounds_of(Archive& archive, const Timeline& timeline, const Moment& moment) {
  if (!moment.unix_ms) return TimeBounds();
  const Result<Span> span = moment.timeline ? Span() : read_span(archive, timeline);
  return span.ok() ? find_time_bounds(archive, timeline, *moment.unix_ms, span->previous_end_ms) : span.status();
}

// Writes a full copy as a snapshot file: the database followed by its digest.
Status write_database(Reader& copy, const std::string& path, const datadir::Progress& progress, uint64_t total) {
  io::RealDisk disk;
  Result<std::unique_ptr<io::File>> file = disk.open(path, io::OpenMode::kTruncate);
  if (!file.ok()) return file.status();
  datadir::Sha256 digest;
  uint64_t size = 0;
  ReadAhead ahead(copy);
  for (;;) {
    const Result<std::string> bytes = ahead.next();
    if (!bytes.ok()) return bytes.status();
    if (bytes->empty()) break;
    digest.add(*bytes);
    if (Status written = (*file)->write_at(size, *bytes); !written.ok()) return written;
    size += bytes->size();
    if (progress) progress(std::min(size, total), total);
  }
  Status done = (*file)->write_at(size, digest.finish());
  return done.ok() ? (*file)->sync() : done;
}

// One pass from a full copy through the chunks of its timeline.
class Replay {
 public:
  // `excluded`: the files that `timeline` was listed without. `certain_index`: see TimeBounds.
  Replay(Archive& archive, Timeline timeline, Archive::Names excluded, Header copy, const Moment& moment, Index certain_index,
         std::string scratch, const datadir::Progress& progress)
      : archive_(archive),
        timeline_(std::move(timeline)),
        excluded_(std::move(excluded)),
        copy_(std::move(copy)),
        moment_(moment),
        scratch_(std::move(scratch)),
        progress_(progress),
        covered_ms_(copy_.unix_ms),
        certain_index_(certain_index) {
    reached_.timeline = timeline_.id;
    reached_.index = copy_.last;
    reached_.revision = copy_.revision;
    reached_.unix_ms = copy_.unix_ms;
  }

  const ReplayResult& reached() const { return reached_; }
  // True if the replay found the moment, and not only the end of the timeline.
  bool found_moment() const { return ended_ || (moment_.unix_ms && *moment_.unix_ms <= covered_ms_); }
  int64_t covered_ms() const { return covered_ms_; }
  // After an error: the file to leave out in another attempt. Empty if that cannot help.
  const std::string& replaceable_file() const { return replaceable_file_; }

  // A running cluster adds and merges chunks meanwhile. So a missing chunk counts only if a new listing brings no progress.
  Status run() {
    ended_ = is_at_moment();
    std::optional<Heartbeat> heartbeat;
    for (std::optional<Index> listed_at;;) {
      Status status = apply_chunks();
      if (status.ok() && !ended_) status = check_heartbeat(&heartbeat);
      if (status.code() != Code::kNotFound || listed_at == reached_.index) return status;
      listed_at = reached_.index;
      const Result<Cluster> cluster = archive_.list_cluster(timeline_.cluster_id, excluded_);
      if (!cluster.ok()) return cluster.status();
      if (const Timeline* listed = cluster->find(timeline_.id)) timeline_ = *listed;
    }
  }

  // The resulting store. REQUIRES: run() returned ok.
  Result<std::unique_ptr<ReplayMember>> take_member() {
    if (Status opened = open_member(); !opened.ok()) return opened;
    return std::move(member_);
  }

  // Writes the resulting store as a snapshot file. REQUIRES: run() returned ok.
  Status save(io::Disk& disk, const std::string& path) {
    if (member_ == nullptr) {
      const std::string database = scratch_ + "/base.db";
      Status done = write_copy(database);
      if (done.ok()) done = disk.rename(database, path);
      return done.ok() ? disk.sync_dir(io::parent(path)) : done;
    }
    member_->close();
    member_.reset();
    Result<std::unique_ptr<offline::StoppedMember>> member = offline::StoppedMember::open(disk, scratch_, [] { return false; });
    return member.ok() ? (*member)->save_snapshot(path, progress_) : member.status();
  }

 private:
  bool is_at_moment() const { return moment_.index ? moment_.index == reached_.index : moment_.revision == reached_.revision; }

  Status exclude_copy_if_unreadable(Status status) {
    if (is_unreadable(status)) replaceable_file_ = file_name(copy_);
    return status;
  }

  Status write_copy(const std::string& path) {
    const Result<std::unique_ptr<Reader>> copy = archive_.read(file_name(copy_));
    const auto file = std::ranges::find(timeline_.copies, copy_.last, &ArchiveFile::first);
    const uint64_t estimated_bytes = file == timeline_.copies.end() ? 0 : 4 * file->size_bytes;
    return exclude_copy_if_unreadable(copy.ok() ? write_database(**copy, path, progress_, estimated_bytes) : copy.status());
  }

  Status open_member() {
    if (member_ != nullptr) return {};
    Result<std::unique_ptr<ReplayMember>> replay_member = open_by_stream();
    if (replay_member.status().code() == Code::kUnimplemented) replay_member = open_by_file();
    if (!replay_member.ok()) return exclude_copy_if_unreadable(replay_member.status());
    member_ = std::move(*replay_member);
    if (moment_.history_from) member_->keep_history_from(*moment_.history_from);
    return {};
  }

  Result<std::unique_ptr<ReplayMember>> open_by_stream() {
    const Result<std::unique_ptr<Reader>> copy = archive_.read(file_name(copy_));
    if (!copy.ok()) return copy.status();
    CopyRows rows(**copy, progress_);
    return ReplayMember::open(scratch_, rows, copy_);
  }

  Result<std::unique_ptr<ReplayMember>> open_by_file() {
    io::RealDisk disk;
    const std::string database = scratch_ + "/base.db";
    Status done = io::remove_tree(disk, cluster::Paths::in(scratch_).member);
    if (done.ok()) done = write_copy(database);
    if (!done.ok()) return done;
    const Result<std::unique_ptr<storage::bolt::Reader>> rows = storage::bolt::Reader::open(disk, database);
    if (!rows.ok()) return rows.status();
    Result<std::unique_ptr<ReplayMember>> replay_member = ReplayMember::open(scratch_, **rows, copy_);
    done = disk.unlink(database);
    return done.ok() ? std::move(replay_member) : done;
  }

  Status apply_chunks() {
    std::optional<Header> before;
    std::string digest;
    for (size_t i = timeline_.chunk_after(reached_.index); i < timeline_.chunks.size() && !ended_; ++i) {
      const ArchiveFile& file = timeline_.chunks[i];
      const Result<std::unique_ptr<Reader>> chunk = archive_.read(file.name);
      Status status = chunk.status();
      if (status.ok()) status = before ? check_follows(*before, digest, (*chunk)->header()) : check_first((*chunk)->header());
      if (status.ok()) status = apply_chunk(**chunk);
      // The inputs of a merged chunk remain for a while, and forever in an append-only store.
      const bool has_inputs = file.level > 0 && !timeline_.superseded.empty() && i + 1 < timeline_.chunks.size();
      if (is_unreadable(status) && has_inputs && replaceable_file_.empty()) replaceable_file_ = file.name;
      if (!status.ok()) return status;
      before = (*chunk)->header();
      digest = (*chunk)->digest();
    }
    return {};
  }

  Status check_first(const Header& chunk) {
    if (chunk.first > reached_.index + 1) return missing_chunk_error(reached_.index, chunk);
    return reached_.index == copy_.last ? exclude_copy_if_unreadable(check_first_chunk(copy_, chunk)) : Status();
  }

  // At the end of the chunks, the heartbeat extends the covered time, or shows that chunks are missing (kNotFound). It is read
  // only once, so that the replay of a growing backup ends.
  Status check_heartbeat(std::optional<Heartbeat>* heartbeat) {
    if (!*heartbeat) {
      const Result<Heartbeat> read = read_heartbeat(archive_, timeline_.cluster_id, timeline_.id);
      if (!read.ok() && !is_unreadable(read.status()) && timeline_.heartbeat) return read.status();
      *heartbeat = read.ok() ? *read : Heartbeat();
    }
    const Heartbeat& last = heartbeat->value();
    if (last.index > reached_.index) {
      return Status(Code::kNotFound, "the end of the backup is missing: it reached revision " + std::to_string(last.revision));
    }
    covered_ms_ = std::max(covered_ms_, last.unix_ms);
    return {};
  }

  Status apply_chunk(Reader& chunk) {
    std::vector<raft::Entry> entries;  // since the last mark
    return read_to_end(chunk, [&](Records::Kind kind, const Records& records) {
      if (ended_) return kind == Records::Kind::kMark ? check_not_late(records.mark()) : Status();
      if (kind == Records::Kind::kEntry) {
        entries.push_back(records.entry());
        return Status();
      }
      Status applied = apply(entries, records.mark(), chunk.name());
      entries.clear();
      return applied;
    });
  }

  // Checks the marks after the moment. If the first ones are late and change keys, those changes may predate the moment.
  Status check_not_late(const Mark& mark) {
    if (!next_mark_) return {};
    if (mark.is_late && mark.revision > reached_.revision) {
      return Status(Code::kOutOfRange, "that moment is not in the backup: it is unknown when the writes between " +
                                           revision_text(reached_.revision, covered_ms_) + " and " +
                                           revision_text(mark.revision, mark.unix_ms) + " were made; use --revision");
    }
    next_mark_ = mark.is_late || next_mark_->is_late ? std::optional(mark) : std::nullopt;
    return {};
  }

  // How many of the first entries have their own times, up to the moment. A time far from that of the mark is of a wrong clock.
  size_t count_stamped_by(int64_t unix_ms, std::span<const raft::Entry> entries, const Mark& mark) const {
    const auto is_earlier = [&](const raft::Entry& entry) {
      wire::InternalRequest request;
      const bool is_request = entry.type == raft::EntryType::kNormal && wire::parse(entry.payload(), request);
      const int64_t time = is_request ? request.header.stamp.unix_ms : 0;
      if (entry.index <= reached_.index || (time == 0 && !wire::may_write_keys(request.op))) return true;
      return time <= unix_ms && time >= mark.unix_ms - wire::kClockToleranceMs;
    };
    return static_cast<size_t>(std::ranges::find_if_not(entries, is_earlier) - entries.begin());
  }

  // For a time between two marks, it is unknown which of their entries had been applied, so only their stamps can tell.
  Status apply(std::span<const raft::Entry> entries, const Mark& mark, const std::string& chunk) {
    if (!moment_.unix_ms || mark.unix_ms <= *moment_.unix_ms || mark.index <= certain_index_)
      return apply_all(entries, mark, chunk);
    const int64_t unix_ms = *moment_.unix_ms;
    const size_t earlier = moment_.stamps_up_to ? count_stamped_by(unix_ms, entries, mark) : 0;
    ended_ = earlier < entries.size() || earlier == 0 || mark.unix_ms > unix_ms + wire::kClockToleranceMs;
    if (ended_ && unix_ms > covered_ms_) next_mark_ = mark;
    if (!ended_) covered_ms_ = std::max(covered_ms_, unix_ms);
    return apply_entries(entries.first(earlier), unix_ms, chunk);
  }

  Status apply_entries(std::span<const raft::Entry> entries, int64_t unix_ms, const std::string& chunk) {
    for (const raft::Entry& entry : entries) {
      if (entry.index == copy_.last) {
        if (Status same = check_same_lineage(copy_, entry.term, chunk); !same.ok()) return exclude_copy_if_unreadable(same);
      }
      if (entry.index <= reached_.index) continue;
      if (Status opened = open_member(); !opened.ok()) return opened;
      if (reached_.entries % kEntriesPerSpaceCheck == 0) {
        if (Status space = check_free_space(scratch_); !space.ok()) return space;
      }
      member_->apply(entry);
      ++reached_.entries;
      const Index known_end = std::max({entry.index, timeline_.chunks.back().first, timeline_.chunks.back().last});
      if (progress_) progress_(reached_.entries, known_end.value() - copy_.last.value());
      reached_.index = entry.index;
      reached_.revision = member_->revision();
      reached_.unix_ms = unix_ms;
      if (is_at_moment()) {
        ended_ = true;
        return {};
      }
    }
    return {};
  }

  Status apply_all(std::span<const raft::Entry> entries, const Mark& mark, const std::string& chunk) {
    if (Status applied = apply_entries(entries, mark.unix_ms, chunk); !applied.ok() || ended_) return applied;
    if (mark.index > certain_index_) covered_ms_ = std::max(covered_ms_, mark.unix_ms);
    if (mark.index <= copy_.last || mark.index < reached_.index || mark.revision == reached_.revision) return {};
    return Status(Code::kDataLoss, "after entry " + std::to_string(mark.index.value()) + " of " + chunk +
                                       " the cluster was at revision " + std::to_string(mark.revision) +
                                       ", and the replay is at " + std::to_string(reached_.revision));
  }

  Archive& archive_;
  Timeline timeline_;
  const Archive::Names excluded_;
  const Header copy_;
  const Moment moment_;
  const std::string scratch_;
  const datadir::Progress& progress_;
  std::unique_ptr<ReplayMember> member_;
  ReplayResult reached_;
  int64_t covered_ms_;         // until this time, the cluster had no state later than reached_
  const Index certain_index_;  // entries up to here belong to the moment, whatever their marks say
  bool ended_ = false;
  std::optional<Mark> next_mark_;  // after the moment, while all marks since the moment may be late
  std::string replaceable_file_;
};

// The timeline ended before the moment. Its last state is acceptable only if the next timeline starts with the same one.
Status check_end(Archive& archive, const Cluster& cluster, const Moment& moment, const Replay& replay) {
  const ReplayResult& reached = replay.reached();
  const std::string target = moment.revision ? "revision " + std::to_string(*moment.revision) : "that moment";
  const std::string end = revision_text(reached.revision, reached.unix_ms);
  for (const Timeline& timeline : cluster.timelines) {
    if (moment.timeline || timeline.id <= reached.timeline || timeline.copies.empty()) continue;
    const Result<Header> next = archive.header(timeline.copies.front().name);
    if (!next.ok()) return next.status();
    if (moment.unix_ms && next->revision == reached.revision && next->last >= reached.index) return {};
    return Status(Code::kOutOfRange, target + " is not in the backup: it has a gap between " +
                                         revision_text(reached.revision, replay.covered_ms()) + " and " +
                                         revision_text(next->revision, next->unix_ms));
  }
  return Status(Code::kOutOfRange, target + " is not in the backup: it ends at " + end + ", and the last covered moment is " +
                                       time_text(replay.covered_ms()));
}

Status with_hint(const Status& error, int64_t revision) {
  return Status(error.code(), std::string(error.text()) + "; try --revision " + std::to_string(revision));
}

// The newest timeline has no usable full copy. An older state must not pass for the newest one, but it can be asked for.
Status suggest_older_timeline(Archive& archive, const Cluster& cluster, const Status& error) {
  for (size_t i = cluster.timelines.size() - 1; i-- > 0;) {
    const Result<Span> span = read_span(archive, cluster.timelines[i]);
    if (span.ok() && span->has_copy) return with_hint(error, span->last_revision);
  }
  return error;
}

Status recreate_folder(const std::string& folder) {
  io::RealDisk disk;
  Status created = io::remove_tree(disk, folder);
  return created.ok() ? io::make_dirs(disk, folder) : created;
}

void remove_scratch(const std::string& folder) {
  io::RealDisk disk;
  const Status removed = io::remove_tree(disk, folder);
  if (!removed.ok()) base::log::warn("cannot remove the temporary files of the restore", {{"error", removed}});
}

Status run_to_moment(Archive& archive, const Cluster& cluster, const Moment& moment, Replay& replay) {
  Status done = replay.run();
  const ReplayResult& reached = replay.reached();
  const bool is_damage = is_unreadable(done) || done.code() == Code::kNotFound;
  if (is_damage && replay.replaceable_file().empty()) return with_hint(done, reached.revision);
  if (!done.ok() || moment.is_newest()) return done;
  if (!replay.found_moment()) return check_end(archive, cluster, moment, replay);
  if (!moment.revision || moment.revision == reached.revision) return {};
  return Status(Code::kInvalidArgument, "--index " + std::to_string(reached.index.value()) + " is at revision " +
                                            std::to_string(reached.revision) + ", not at the one given with --revision");
}

using UseStore = std::function<Status(Replay&)>;

// Replays into `scratch` and calls `use` with the result. Starts again without a damaged file while others may replace it.
Result<ReplayResult> replay_into(Archive& archive, const Cluster& cluster, const Moment& moment, const std::string& scratch,
                                 const datadir::Progress& progress, const UseStore& use) {
  const LogSuppressor suppressor;
  const Result<const Timeline*> chosen = choose_timeline(archive, cluster, moment);
  if (!chosen.ok()) return chosen.status();
  Timeline timeline = **chosen;
  Archive::Names excluded;
  std::vector<std::string> skipped;
  Status first_error;
  while (excluded.size() < kSkippedFilesMax) {
    const Result<TimeBounds> bounds = bounds_of(archive, timeline, moment);
    if (!bounds.ok()) return bounds.status();
    const Result<Header> copy = choose_copy(archive, timeline, moment, *bounds, &skipped);
    if (!copy.ok()) {
      if (first_error.ok()) first_error = copy.status();
      return moment.is_newest() && !moment.timeline ? suggest_older_timeline(archive, cluster, first_error) : first_error;
    }
    if (Status created = recreate_folder(scratch); !created.ok()) return created;
    Replay replay(archive, timeline, excluded, *copy, moment, bounds->certain, scratch, progress);
    Status done = run_to_moment(archive, cluster, moment, replay);
    if (done.ok()) done = use(replay);
    if (done.ok()) {
      ReplayResult replayed = replay.reached();
      replayed.skipped = std::move(skipped);
      return replayed;
    }
    if (replay.replaceable_file().empty()) {
      if (first_error.ok()) return done;
      return Status(done.code(), std::string(first_error.text()) + "; without that file: " + std::string(done.text()));
    }
    if (first_error.ok()) first_error = done;
    skipped.emplace_back(done.text());
    excluded.insert(replay.replaceable_file());
    const Result<Cluster> listed = archive.list_cluster(cluster.id, excluded);
    if (!listed.ok()) return listed.status();
    const Timeline* rest = listed->find(timeline.id);
    if (rest == nullptr) break;
    timeline = *rest;
  }
  return first_error;
}

Status replay_between(Archive& archive, const Header& copy, Index until, const std::string& scratch,
                      const datadir::Progress& progress) {
  const Result<Cluster> cluster = archive.list_cluster(copy.cluster_id);
  if (!cluster.ok()) return cluster.status();
  const Timeline* timeline = cluster->find(copy.timeline);
  if (timeline == nullptr) return Status(Code::kNotFound, "timeline " + timeline_text(copy.timeline) + " has been removed");
  if (Status created = recreate_folder(scratch); !created.ok()) return created;
  const LogSuppressor suppressor;
  Moment moment;
  moment.index = until;
  moment.timeline = copy.timeline;
  Replay replay(archive, *timeline, {}, copy, moment, Index(0), scratch, progress);
  if (Status done = run_to_moment(archive, *cluster, moment, replay); !done.ok()) return done;
  const Result<std::unique_ptr<ReplayMember>> replay_member = replay.take_member();
  if (replay_member.ok()) (*replay_member)->close();
  return replay_member.status();
}

}  // namespace

Result<ReplayResult> replay(Archive& archive, const Cluster& cluster, const Moment& moment, const std::string& scratch,
                            io::Disk& disk, const std::string& snapshot_path, const datadir::Progress& progress) {
  Result<ReplayResult> replayed =
      replay_into(archive, cluster, moment, scratch, progress, [&](Replay& run) { return run.save(disk, snapshot_path); });
  remove_scratch(scratch);
  return replayed;
}

Result<ReplayResult> replay_store(Archive& archive, const Cluster& cluster, const Moment& moment, const std::string& folder,
                                  const datadir::Progress& progress) {
  std::string digest;
  Result<ReplayResult> replayed = replay_into(archive, cluster, moment, folder, progress, [&](Replay& run) {
    const Result<std::unique_ptr<ReplayMember>> replay_member = run.take_member();
    if (!replay_member.ok()) return replay_member.status();
    const Result<std::string> rows = (*replay_member)->digest_unversioned_rows();
    (*replay_member)->close();
    if (!rows.ok()) return rows.status();
    digest = *rows;
    io::RealDisk disk;
    return io::sync_tree(disk, folder);
  });
  if (!replayed.ok()) {
    remove_scratch(folder);
    return replayed;
  }
  replayed->fingerprint = base::hex(cluster.id) + "/" + timeline_text(replayed->timeline) + "/" +
                          std::to_string(replayed->revision) + "/" + base::hex_bytes(digest);
  return replayed;
}

Status replay_range(Archive& archive, const Range& range, const std::string& scratch, const datadir::Progress& progress) {
  Status done;
  for (size_t i = 0; i < range.copies.size() && done.ok(); ++i) {
    const Index until = i + 1 < range.copies.size() ? range.copies[i + 1].last : range.to.last;
    done = replay_between(archive, range.copies[i], until, scratch, progress);
  }
  remove_scratch(scratch);
  return done;
}

Result<std::unique_ptr<RestoredStore>> RestoredStore::open(Archive& archive, const Cluster& cluster, const Moment& moment,
                                                           const std::string& scratch, const datadir::Progress& progress) {
  std::unique_ptr<RestoredStore> restored(new RestoredStore(scratch));
  Result<ReplayResult> replayed = replay_into(archive, cluster, moment, scratch, progress, [&restored](Replay& run) {
    Result<std::unique_ptr<ReplayMember>> replay_member = run.take_member();
    if (replay_member.ok()) restored->member_ = std::move(*replay_member);
    return replay_member.status();
  });
  if (!replayed.ok()) return replayed.status();
  restored->reached_ = std::move(*replayed);
  return restored;
}

// NOLINTNEXTLINE(bugprone-exception-escape): an exception from a library is fatal here, as everywhere in the program.
RestoredStore::~RestoredStore() {
  if (member_ != nullptr) {
    const LogSuppressor suppressor;
    member_->close();
    member_.reset();
  }
  remove_scratch(scratch_);
}

}  // namespace backup
