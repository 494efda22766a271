#include "backup/restore/replay.h"

#include <ctime>

#include <algorithm>
#include <cstdio>

#include "backup/restore/copy_rows.h"
#include "backup/restore/player.h"
#include "backup/restore/log_suppressor.h"
#include "backup/records.h"
#include "base/log.h"
#include "datadir/sha256.h"
#include "datadir/stopped_member.h"
#include "io/real_disk.h"
#include "io/tree.h"
#include "storage/bolt/reader.h"

namespace backup {
namespace {

using base::Code;
using base::Index;
using base::Result;
using base::Status;

// A store that cannot write ends the process, as a member's does, and leaves all that was made: it must not come to that.
constexpr uint64_t kFreeBytesMin = 64u << 20;
constexpr uint64_t kEntriesPerSpaceCheck = 256;

Status check_free_space(const std::string& folder) {
  const Result<uint64_t> left = io::RealDisk().free_bytes(folder);
  if (!left.ok() || *left >= kFreeBytesMin) return left.status();
  return Status(Code::kResourceExhausted, "no space left on device: the store of that moment does not fit into " + folder);
}

std::string revision_text(int64_t revision, int64_t unix_ms) {
  return "revision " + std::to_string(revision) + " (" + time_text(unix_ms) + ")";
}

// Where a replay begins.
struct Start {
  size_t timeline = 0;
  Header copy;
  ArchiveFile file;
};

Result<Start> choose(Archive& archive, const Cluster& cluster, const Moment& moment) {
  std::optional<Header> oldest;
  Status unread;  // an older base serves as well, only slower
  for (size_t i = cluster.timelines.size(); i-- > 0;) {
    const Timeline& timeline = cluster.timelines[i];
    for (size_t j = timeline.copies.size(); j-- > 0;) {
      const Result<Header> header = archive.header(cluster, timeline, Kind::kCopy, timeline.copies[j]);
      if (!header.ok()) {
        if (unread.ok()) unread = header.status();
        continue;
      }
      const bool fits =
          moment.revision ? header->revision <= *moment.revision : !moment.unix_ms || header->unix_ms <= *moment.unix_ms;
      if (fits) return Start{i, *header, timeline.copies[j]};
      oldest = *header;
    }
  }
  if (!unread.ok()) return unread;
  if (!oldest) return Status(Code::kNotFound, "the backup has no base yet: nothing can be restored from it");
  return Status(Code::kOutOfRange, "the backup begins at " + revision_text(oldest->revision, oldest->unix_ms));
}

// The base as a snapshot file: the database, and its digest behind it.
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

// One run through the pieces of a line.
class Replay {
 public:
  Replay(Archive& archive, const Cluster& cluster, const Start& start, const Moment& moment, const std::string& scratch,
         const datadir::Progress& progress)
      : archive_(archive),
        cluster_(cluster),
        line_(cluster.timelines[start.timeline]),
        file_(start.file),
        copy_(start.copy),
        moment_(moment),
        scratch_(scratch),
        progress_(progress),
        reached_{start.copy.revision, start.copy.unix_ms, 0} {}

  Replayed& reached() { return reached_; }
  bool ended() const { return ended_; }  // the moment was found, not only the end of the line

  Status run() {
    ended_ = moment_.revision == copy_.revision;
    if (Status found = find_certain(); !found.ok()) return found;
    // The piece in which the base stands, or the one right behind it.
    size_t next = 0;
    while (next + 1 < line_.chunks.size() && line_.chunks[next + 1].first <= copy_.last + 1) ++next;
    std::optional<Header> before;
    std::string digest;
    for (; next < line_.chunks.size() && !ended_; ++next) {
      Result<std::unique_ptr<Reader>> chunk = archive_.read(cluster_, line_, Kind::kChunk, line_.chunks[next]);
      if (!chunk.ok()) return chunk.status();
      Status status = before ? check_follows(*before, digest, **chunk) : check_first(**chunk);
      if (status.ok()) status = play(**chunk);
      if (!status.ok()) return status;
      before = (*chunk)->header();
      digest = (*chunk)->digest();
    }
    return {};
  }

  // The store behind the last entry, as it is. REQUIRES: run()
  Result<std::unique_ptr<Player>> take_player() {
    if (Status opened = open_player(); !opened.ok()) return opened;
    return std::move(player_);
  }

  // The store behind the last entry, as a snapshot file.
  Status save(io::Disk& disk, const std::string& path) {
    if (player_ == nullptr) {
      const std::string database = scratch_ + "/base.db";
      Status done = write_base(database);
      if (done.ok()) done = disk.rename(database, path);
      return done.ok() ? disk.sync_dir(io::parent(path)) : done;
    }
    player_->close();
    player_.reset();
    Result<std::unique_ptr<datadir::StoppedMember>> member = datadir::StoppedMember::open(disk, scratch_, [] { return false; });
    return member.ok() ? (*member)->save_snapshot(path, progress_) : member.status();
  }

 private:
  Status write_base(const std::string& path) {
    const Result<std::unique_ptr<Reader>> copy = archive_.read(cluster_, line_, Kind::kCopy, file_);
    return copy.ok() ? write_database(**copy, path, progress_, 4 * file_.size_bytes) : copy.status();
  }

  Status open_player() {
    if (player_ != nullptr) return {};
    Result<std::unique_ptr<Player>> player = open_by_stream();
    if (player.status().code() == Code::kUnimplemented) player = open_by_file();
    if (!player.ok()) return player.status();
    player_ = std::move(*player);
    return {};
  }

  Result<std::unique_ptr<Player>> open_by_stream() {
    const Result<std::unique_ptr<Reader>> copy = archive_.read(cluster_, line_, Kind::kCopy, file_);
    if (!copy.ok()) return copy.status();
    CopyRows rows(**copy, progress_);
    return Player::open(scratch_, rows, copy_);
  }

  Result<std::unique_ptr<Player>> open_by_file() {
    io::RealDisk disk;
    const std::string database = scratch_ + "/base.db";
    Status done = io::remove_tree(disk, scratch_ + "/member");
    if (done.ok()) done = write_base(database);
    if (!done.ok()) return done;
    Result<std::unique_ptr<io::File>> file = disk.open(database, io::OpenMode::kRead);
    if (!file.ok()) return file.status();
    const Result<std::unique_ptr<storage::bolt::Reader>> rows = storage::bolt::Reader::open(std::move(*file));
    if (!rows.ok()) return rows.status();
    Result<std::unique_ptr<Player>> player = Player::open(scratch_, **rows, copy_);
    done = disk.unlink(database);
    return done.ok() ? std::move(player) : done;
  }

  Status check_first(const Reader& chunk) {
    const Header& header = chunk.header();
    if (header.first > copy_.last + 1) return missing(copy_.last, chunk);
    return header.first == copy_.last + 1 ? check_copy(copy_, header.before_term, chunk.name()) : Status();
  }

  Status play(Reader& chunk) {
    std::vector<raft::Entry> entries;  // since the last mark
    return read_through(chunk, [&](Records::Kind kind, const Records& records) {
      if (ended_) return Status();
      if (kind == Records::Kind::kEntry) {
        entries.push_back(records.entry());
        return Status();
      }
      Status applied = apply(entries, records.mark(), chunk.name());
      entries.clear();
      return applied;
    });
  }

  // Clocks are set, and leaders' differ: a later mark does not always have a later time. What was applied by the end of the
  // last piece that ends in time belongs to the moment. Behind the next base, which was not chosen, nothing does.
  Status find_certain() {
    if (!moment_.unix_ms) return {};
    Index limit(UINT64_MAX);
    for (const ArchiveFile& copy : line_.copies) {
      if (copy.first > copy_.last) limit = std::min(limit, copy.first);
    }
    const auto first_at = [this](Index index) { return std::ranges::lower_bound(line_.chunks, index, {}, &ArchiveFile::first); };
    const auto begin = first_at(copy_.last + 1);
    for (auto end = first_at(limit); end > begin;) {
      const Result<Header> last = archive_.header(cluster_, line_, Kind::kChunk, *(end - 1));
      if (!last.ok()) return last.status();
      if (last->unix_ms <= *moment_.unix_ms) {
        certain_ = last->last;
        return {};
      }
      --end;
      if (last->clock_epoch == 0) continue;
      // Back to the first that ends too late since the clock was last set: there may be very many, each of them a request.
      for (auto low = begin; low < end;) {
        const auto middle = low + (end - low) / 2;
        const Result<Header> chunk = archive_.header(cluster_, line_, Kind::kChunk, *middle);
        if (!chunk.ok()) return chunk.status();
        const bool is_late = chunk->clock_epoch == last->clock_epoch && chunk->unix_ms > *moment_.unix_ms;
        is_late ? end = middle : low = middle + 1;
      }
    }
    return {};
  }

  // Of a moment between two marks nobody knows which entries had been applied.
  Status apply(const std::vector<raft::Entry>& entries, const Mark& mark, const std::string& chunk) {
    if (moment_.unix_ms && mark.unix_ms > *moment_.unix_ms && mark.index > certain_) {
      ended_ = true;
      return {};
    }
    for (const raft::Entry& entry : entries) {
      if (entry.index == copy_.last) {
        if (Status same = check_copy(copy_, entry.term, chunk); !same.ok()) return same;
      }
      if (entry.index <= copy_.last) continue;
      if (Status opened = open_player(); !opened.ok()) return opened;
      if (reached_.entries % kEntriesPerSpaceCheck == 0) {
        if (Status room = check_free_space(scratch_); !room.ok()) return room;
      }
      player_->apply(entry);
      ++reached_.entries;
      reached_.revision = player_->revision();
      reached_.unix_ms = mark.unix_ms;
      if (moment_.revision == reached_.revision) {
        ended_ = true;
        return {};
      }
    }
    if (mark.index <= copy_.last || mark.revision == reached_.revision) return {};
    return Status(Code::kDataLoss, "behind entry " + std::to_string(mark.index.value()) + " of " + chunk +
                                       " the cluster was at revision " + std::to_string(mark.revision) +
                                       ", and the replay is at " + std::to_string(reached_.revision));
  }

  Archive& archive_;
  const Cluster& cluster_;
  const Timeline& line_;
  const ArchiveFile file_;  // the base's
  const Header copy_;
  const Moment moment_;
  const std::string scratch_;
  const datadir::Progress& progress_;
  std::unique_ptr<Player> player_;
  Replayed reached_;
  Index certain_;  // up to here all belongs to the moment, whatever the marks say
  bool ended_ = false;
};

// The line ended before the moment came. Whether what it ended with is what was there then.
Status check_end(Archive& archive, const Cluster& cluster, size_t timeline, const Moment& moment, Replayed& reached) {
  const std::string what = moment.revision ? "revision " + std::to_string(*moment.revision) : "that moment",
                    end = revision_text(reached.revision, reached.unix_ms);
  for (size_t i = timeline + 1; i < cluster.timelines.size(); ++i) {
    if (cluster.timelines[i].copies.empty()) continue;
    const Result<Header> next = archive.header(cluster, cluster.timelines[i], Kind::kCopy, cluster.timelines[i].copies.front());
    if (!next.ok()) return next.status();
    if (!moment.revision && next->revision == reached.revision) return {};
    return Status(Code::kOutOfRange, what + " is not in the backup: it has a gap between " + end + " and " +
                                         revision_text(next->revision, next->unix_ms));
  }
  if (moment.revision) return Status(Code::kOutOfRange, what + " is not in the backup: it ends at " + end);
  reached.continues = timeline + 1 < cluster.timelines.size();
  return {};
}

using Use = std::function<Status(Replay&)>;

// `use`: what is done with the store in the end.
Result<Replayed> replay_into(Archive& archive, const Cluster& cluster, const Moment& moment, const std::string& scratch,
                             const datadir::Progress& progress, const Use& use) {
  const Result<Start> start = choose(archive, cluster, moment);
  if (!start.ok()) return start.status();
  Replay replay(archive, cluster, *start, moment, scratch, progress);
  Status done = replay.run();
  if (done.ok() && !replay.ended()) done = check_end(archive, cluster, start->timeline, moment, replay.reached());
  if (done.ok()) done = use(replay);
  if (!done.ok()) return done;
  return replay.reached();
}

Status make_empty(const std::string& folder) {
  io::RealDisk disk;
  Status made = io::remove_tree(disk, folder);
  return made.ok() ? io::make_dirs(disk, folder) : made;
}

void remove_scratch(const std::string& folder) {
  io::RealDisk disk;
  const Status removed = io::remove_tree(disk, folder);
  if (!removed.ok()) base::log::warn("cannot remove what a restore left", {{"error", removed}});
}

}  // namespace

Result<Moment> Moment::parse(int64_t revision, const std::string& at) {
  const auto invalid = [](std::string text) { return Status(Code::kInvalidArgument, std::move(text)); };
  Moment moment;
  if (revision != 0 && !at.empty()) return invalid("--revision and --at exclude each other");
  if (revision < 0) return invalid("--revision must be positive");
  if (revision > 0) moment.revision = revision;
  if (at.empty()) return moment;
  moment.unix_ms = parse_time(at);
  if (!moment.unix_ms) return invalid("--at is a time like 2026-12-18T03:00:00Z, not \"" + at + "\"");
  return moment;
}

std::string time_text(int64_t unix_ms) {
  const std::time_t seconds = unix_ms / 1000;
  std::tm parts{};
  gmtime_r(&seconds, &parts);
  char text[64];
  const size_t size = std::strftime(text, sizeof text, "%Y-%m-%dT%H:%M:%S", &parts);
  std::snprintf(text + size, sizeof text - size, ".%03dZ", static_cast<int>(unix_ms % 1000));
  return text;
}

std::optional<int64_t> parse_time(std::string_view text) {
  std::tm parts{};
  int read = 0;
  const std::string all(text);
  if (std::sscanf(all.c_str(), "%4d-%2d-%2d%*1[Tt ]%2d:%2d:%2d%n", &parts.tm_year, &parts.tm_mon, &parts.tm_mday,
                  &parts.tm_hour, &parts.tm_min, &parts.tm_sec, &read) != 6 ||
      read != 19) {
    return std::nullopt;
  }
  if (parts.tm_mon < 1 || parts.tm_mon > 12 || parts.tm_mday < 1 || parts.tm_mday > 31 || parts.tm_hour > 23 ||
      parts.tm_min > 59 || parts.tm_sec > 60) {
    return std::nullopt;
  }
  parts.tm_year -= 1900;
  parts.tm_mon -= 1;
  int64_t ms = static_cast<int64_t>(timegm(&parts)) * 1000;
  text.remove_prefix(static_cast<size_t>(read));
  if (text.starts_with('.')) {
    text.remove_prefix(1);
    if (text.empty() || text[0] < '0' || text[0] > '9') return std::nullopt;
    for (int64_t unit = 100; !text.empty() && text[0] >= '0' && text[0] <= '9'; text.remove_prefix(1), unit /= 10) {
      ms += (text[0] - '0') * unit;
    }
  }
  if (text == "Z" || text == "z") return ms;
  int hours = 0, minutes = 0;
  if (text.size() != 6 || (text[0] != '+' && text[0] != '-') ||
      std::sscanf(std::string(text.substr(1)).c_str(), "%2d:%2d%n", &hours, &minutes, &read) != 2 || read != 5) {
    return std::nullopt;
  }
  const int64_t offset_ms = (hours * 60 + minutes) * int64_t{60'000};
  return text[0] == '+' ? ms - offset_ms : ms + offset_ms;
}

Result<Replayed> replay(Archive& archive, const Cluster& cluster, const Moment& moment, const std::string& scratch,
                        io::Disk& disk, const std::string& snapshot_path, const datadir::Progress& progress) {
  if (Status made = make_empty(scratch); !made.ok()) return made;
  Result<Replayed> replayed = Replayed();
  {
    const LogSuppressor suppressor;
    replayed = replay_into(archive, cluster, moment, scratch, progress,
                           [&](Replay& replay) { return replay.save(disk, snapshot_path); });
  }
  remove_scratch(scratch);
  return replayed;
}

Result<Replayed> replay_store(Archive& archive, const Cluster& cluster, const Moment& moment, const std::string& folder,
                              const datadir::Progress& progress) {
  if (Status made = make_empty(folder); !made.ok()) return made;
  Result<Replayed> replayed = Replayed();
  {
    const LogSuppressor suppressor;
    replayed = replay_into(archive, cluster, moment, folder, progress, [&folder](Replay& replay) {
      const Result<std::unique_ptr<Player>> player = replay.take_player();
      if (!player.ok()) return player.status();
      (*player)->close();
      io::RealDisk disk;
      return io::sync_tree(disk, folder);
    });
  }
  if (!replayed.ok()) remove_scratch(folder);
  return replayed;
}

Result<std::unique_ptr<RestoredStore>> RestoredStore::open(Archive& archive, const Cluster& cluster, const Moment& moment,
                                         const std::string& scratch, const datadir::Progress& progress) {
  if (Status made = make_empty(scratch); !made.ok()) return made;
  std::unique_ptr<RestoredStore> restored(new RestoredStore(scratch));
  const LogSuppressor suppressor;
  Result<Replayed> replayed = replay_into(archive, cluster, moment, scratch, progress, [&restored](Replay& replay) {
    Result<std::unique_ptr<Player>> player = replay.take_player();
    if (player.ok()) restored->player_ = std::move(*player);
    return player.status();
  });
  if (!replayed.ok()) return replayed.status();
  restored->reached_ = *replayed;
  return restored;
}

RestoredStore::~RestoredStore() {
  if (player_ != nullptr) {
    const LogSuppressor suppressor;
    player_->close();
    player_.reset();
  }
  remove_scratch(scratch_);
}

}  // namespace backup
