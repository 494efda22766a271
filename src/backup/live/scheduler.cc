#include "backup/live/scheduler.h"

#include <algorithm>

#include "backup/live/trace.h"
#include "base/bytes.h"
#include "base/log.h"
#include "cluster/member_client.h"
#include "member/maintenance/maintainer.h"
#include "member/node.h"
#include "member/replication/log_entries.h"
#include "member/replication/raft_driver.h"
#include "peer/transport.h"
#include "storage/wal/wal.h"

namespace backup {
namespace {

using base::Code;
using base::Index;
using base::Result;
using base::Status;
using base::Term;

constexpr uint64_t kEntriesPerTurn = 4096;
constexpr size_t kMarksMax = 36'000;  // an hour; past it every second one goes: its entries get the time of the next
constexpr auto kNoteInterval = std::chrono::seconds(1);
constexpr size_t kMarksNotedMin = 3600;  // before the file is written anew
constexpr auto kTellAgain = std::chrono::minutes(1);
constexpr auto kBaseRetry = std::chrono::seconds(60), kFirstBaseRetry = std::chrono::seconds(5);
// Where nothing can be removed each listing is long: it is made less often.
constexpr size_t kMergedAtWhereAllStays = 16 * kMergedFiles;
constexpr size_t kAppendBytes = 64u << 10;  // to a piece at once, while the processor still has them at hand
constexpr int64_t kNsPerMs = 1'000'000;

constexpr const char* kNeighbour = "another cluster of the same id writes its backup there: each needs a URL of its own";

int64_t unix_ms(const base::Clock& clock) { return clock.unix_ns() / kNsPerMs; }
int64_t to_ms(base::Duration time) { return std::chrono::duration_cast<std::chrono::milliseconds>(time).count(); }

// At most `count` of them, the last one of this index and term; none if the log does not have that.
std::vector<raft::Entry> read_last(io::Disk& disk, const std::string& log_dir, Index last, Term term, uint64_t count) {
  for (const uint64_t before : {std::min(count, last.value()) - 1, uint64_t{0}}) {
    uint64_t bytes = 0;
    bool found = false;
    auto read = storage::Wal::entries_from(disk, log_dir, last - before, [&](std::span<const storage::WalEntry> entries) {
      const storage::WalEntry& newest = entries.back();
      bytes += newest.data == nullptr ? 0 : newest.data->size();
      found = newest.index == last && newest.term == term;
      return found || bytes > kReadBytesMax;
    });
    if (read.ok() && found) return member::to_raft(std::move(*read));
  }
  return {};
}

}  // namespace

struct BackupScheduler::End {
  Header last;            // of the newest piece, or of the line's begin
  std::string digest;     // of that piece
  bool new_timeline = false;  // nothing of the line is written yet
  bool has_base = false;
  Index base_index;
  int64_t base_unix_ms = 0;
  uint64_t base_bytes = 0, bytes_since_base = 0;
  Status lost;  // why nobody can go on behind `last`
};

struct BackupScheduler::LogChunk {
  Header header;
  std::vector<Mark> marks;
  std::vector<raft::Entry> entries;
  bool new_timeline = false;
  base::Instant begun;
  io::Disk* disk = nullptr;  // the entries are in the log there; null: they are here
  std::string log_dir;
  // --- of the worker ---
  Status log;  // why it could not be read
  Result<std::string> digest = std::string();
  uint64_t bytes = 0;

  // `before` is what it follows.
  void end_at(const Mark& mark, const Header& before) {
    header.last = mark.index;
    header.last_term = mark.term;
    header.revision = mark.revision;
    header.unix_ms = mark.unix_ms;
    header.clock_epoch = std::max<uint64_t>(before.clock_epoch, 1) + (mark.unix_ms < before.unix_ms ? 1 : 0);
  }

  // Takes entries up to a mark. What the log has up to an entry that was applied is what was committed: an index and its term
  // stand for everything before them.
  void read(const Header& before) {
    uint64_t read_bytes = 0;
    bool too_many = false;
    auto end = marks.begin();
    auto read = storage::Wal::entries_from(*disk, log_dir, header.first, [&](std::span<const storage::WalEntry> entries_read) {
      const storage::WalEntry& newest = entries_read.back();
      read_bytes += newest.data == nullptr ? 0 : newest.data->size();
      const auto mark = std::ranges::lower_bound(marks, newest.index, {}, &Mark::index);
      const bool is_marked = mark != marks.end() && mark->index == newest.index && mark->term == newest.term;
      if (is_marked) end = mark + 1;
      too_many = read_bytes > kReadBytesMax;
      return too_many || (is_marked && (read_bytes >= kReadBytes || end == marks.end()));
    });
    log = read.status();
    if (log.ok() && too_many) log = Status(Code::kResourceExhausted, "nobody knows when its entries were applied");
    if (!log.ok()) return;
    entries = member::to_raft(std::move(*read));
    marks.erase(end, marks.end());
    end_at(marks.back(), before);
  }

  Status write(Archive& archive) {
    Result<std::unique_ptr<Writer>> writer = archive.create(header, new_timeline);
    if (!writer.ok()) return writer.status();
    std::string records;
    auto mark = marks.begin();
    for (const raft::Entry& entry : entries) {
      append_entry(records, entry);
      if (mark != marks.end() && mark->index == entry.index) append_mark(records, *mark++);
      if (records.size() < kAppendBytes) continue;
      if (Status written = (*writer)->append(records); !written.ok()) return written;
      bytes += records.size();
      records.clear();
    }
    bytes += records.size();
    if (Status written = (*writer)->append(records); !written.ok()) return written;
    digest = (*writer)->finish();
    return digest.status();
  }
};

struct BackupScheduler::Position {
  Status status;           // why nothing could be read
  std::optional<End> end;  // none: there is no backup yet
  Status damage;           // of the newest piece
  std::optional<TimelineId> newest_line;
  std::string trace;              // of the last entries that are there
  uint64_t traced_entries = 0;    // so many
  std::vector<raft::Entry> ours;  // the same, as far as the log on the disk reaches back; none: not even the last one
};

struct BackupScheduler::ForeignTimeline {
  TimelineId timeline;
  Index last;
  base::Instant since;
};

BackupScheduler::BackupScheduler(member::Node& node, std::unique_ptr<IoWorker> chunks, std::unique_ptr<IoWorker> rest,
                                 base::Duration keep)
    : node_(node),
      pieces_(std::move(chunks)),
      rest_(std::move(rest)),
      keep_(keep),
      mark_file_(std::make_shared<MarkFile>(node.environment().files, node.config().member_dir() + "/backup-marks")),
      orders_(node, *rest_),
      behind_(node.metrics().registry, "etcd_server_backup_behind_seconds",
              "Age of the oldest write that is not in the backup; 0: all are. Of the leader."),
      newest_(node.metrics().registry, "etcd_server_backup_newest_write_timestamp_seconds",
              "When the newest write in the backup was applied. Of the leader."),
      failures_(node.metrics().registry, "etcd_server_backup_failures_total", "Writes to the place of backups that failed.") {
  node.maintainer().set_backup(this);
}

BackupScheduler::~BackupScheduler() = default;

void BackupScheduler::start() {
  node_.metrics().registry.before_expose([this] { refresh_metrics(); });
  earlier_marks_ = mark_file_->read();
  marks_in_file_ = earlier_marks_.size();
  // What a kill left of a base may be as large as the store.
  rest_->submit([](Archive& archive) { (void)archive.store().remove_unfinished(); }, [] {});
  tick();
}

// In its own term, with all that was committed before it applied.
bool BackupScheduler::leads() const {
  return node_.driver().leads() && node_.driver().applied_term() == node_.term() && !node_.installing();
}

void BackupScheduler::tick() {
  timer_ = node_.environment().loop.after(kMarkInterval, [this] { tick(); });
  mark();
  note_marks();
  tell_delay();
  tell_reach();
  roll_forward();
}

// When what was applied since the last mark had been applied.
void BackupScheduler::mark() {
  const base::Clock& clock = node_.environment().loop.clock();
  const Index applied = node_.applied_index();
  const int64_t now = unix_ms(clock);
  look_at_clock(now);
  if (!node_.installing() && (marks_.empty() || marks_.back().index < applied)) {
    const Term term = node_.is_mid_entry() ? Term(0) : node_.driver().applied_term();
    marks_.push_back({applied, now, node_.store().current_revision(), term});
  }
  if (marks_.empty()) return;
  update_reach(now);
  const int64_t old = now - to_ms(kFollowerMarks);
  const auto is_done = [&](const Mark& mark) {
    return mark.index <= *reach_ && (end_ != nullptr || (!node_.driver().leads() && mark.unix_ms < old));
  };
  while (marks_.size() > 1 && is_done(marks_.front())) marks_.pop_front();
  if (marks_.size() > kMarksMax) {
    size_t i = marks_.size();
    std::erase_if(marks_, [&i](const Mark&) { return --i % 2 == 1; });  // not the newest
  }
}

// For the next start: the place may be away until then.
void BackupScheduler::note_marks() {
  const base::Instant now = node_.environment().loop.clock().now();
  if (now < next_note_ || marks_.empty() || marks_.back().index <= noted_) return;
  next_note_ = now + kNoteInterval;
  noted_ = marks_.back().index;
  std::vector<Mark> marks{marks_.back()};
  const bool replace = ++marks_in_file_ > kMarksNotedMin + 2 * (marks_.size() + earlier_marks_.size());
  if (replace) {
    marks = earlier_marks_;
    std::ranges::copy_if(marks_, std::back_inserter(marks),
                         [&](const Mark& mark) { return earlier_marks_.empty() || mark.index > earlier_marks_.back().index; });
    marks_in_file_ = marks.size();
  }
  node_.environment().helper.submit([file = mark_file_, marks = std::move(marks), replace] { (void)file->write(marks, replace); },
                                    [] {});
}

void BackupScheduler::recall_marks() {
  std::vector<Mark> earlier = std::exchange(earlier_marks_, {});
  std::erase_if(earlier, [applied = node_.applied_index()](const Mark& mark) { return mark.index > applied; });
  if (earlier.empty()) return;
  // A start applies the last entries once more.
  std::erase_if(marks_, [last = earlier.back().index](const Mark& mark) { return mark.index <= last; });
  marks_.insert(marks_.begin(), earlier.begin(), earlier.end());
}

// The log keeps what is behind it. A member that has just started does not know what the backup has; one that leads knows it
// when it has looked, and needs until then what it needed as a follower.
void BackupScheduler::update_reach(int64_t now_unix_ms) {
  const base::Instant now = node_.environment().loop.clock().now();
  const member::RaftDriver& driver = node_.driver();
  if (end_ != nullptr) {
    reach_ = end_->last.last;
  } else if (!reach_) {
    reach_ = Index(0);
  } else if (now >= reach_until_) {
    const int64_t old = now_unix_ms - to_ms(kFollowerLog);
    const auto known = std::find_if(marks_.rbegin(), marks_.rend(), [old](const Mark& mark) { return mark.unix_ms < old; });
    reach_ = std::max(*reach_, known != marks_.rend() ? known->index : marks_.front().index);
  }
  const bool may_be_told = driver.leader() != base::kNoNode && !driver.leads();
  if (!may_be_told || reach_until_ == base::Instant()) reach_until_ = now + kUntoldMax;
  node_.driver().keep_log_behind(*reach_);
}

void BackupScheduler::tell_reach() {
  const member::Environment& runtime = node_.environment();
  const base::Instant now = runtime.loop.clock().now();
  if (!leads()) next_telling_ = now;
  if (!leads() || !reach_ || now < next_telling_ || runtime.members == nullptr || runtime.peers == nullptr) return;
  next_telling_ = now + kTellReachInterval;
  for (const auto& [id, member] : node_.membership().members()) {
    if (id == node_.id() || !runtime.peers->reaches(id)) continue;
    // Who keeps no backup, or is an etcd that knows none, answers that there is no such page.
    runtime.members->ask(member, reach_question({node_.membership().cluster_id(), node_.term(), *reach_}), kTellReachInterval,
                       [](const Result<peer::Answer>&) {});
  }
}

Result<std::string> BackupScheduler::answer(std::string_view question) {
  const std::optional<Reach> told = read_reach(question);
  if (!told) return orders_.answer(question);
  if (told->cluster_id == node_.membership().cluster_id() && told->term >= node_.term() && !node_.driver().leads()) {
    reach_ = told->index;
    reach_until_ = node_.environment().loop.clock().now() + kUntoldMax;
  }
  return std::string("{}");
}

void BackupScheduler::look_at_clock(int64_t unix_ms) {
  const base::Instant now = node_.environment().loop.clock().now();
  const int64_t offset = unix_ms - to_ms(now.time_since_epoch()), step = offset - clock_offset_ms_.value_or(offset);
  clock_offset_ms_ = offset;
  if (std::abs(step) < to_ms(kClockStep)) return;
  next_pruning_ = now + kNoPruningAfterStep;
  base::log::warn("the clock was set; times in the backup make the same step, and nothing of it is removed for a while",
                  {{"step", base::log::duration_text(step * kNsPerMs)}});
}

// Age of the oldest write that is not in the backup, as far as this member knows; 0: there is none.
int64_t BackupScheduler::unwritten_ms() const {
  const auto oldest = std::ranges::find_if(marks_, [this](const Mark& mark) { return reach_ && mark.index > *reach_; });
  if (oldest == marks_.end()) return 0;
  return std::max<int64_t>(unix_ms(node_.environment().loop.clock()) - oldest->unix_ms, 1);
}

std::optional<browsepb::BackupState> BackupScheduler::state() {
  if (!leads()) return std::nullopt;
  if (!stopping_) mark();
  if (end_ == nullptr) begin_unsafe();  // nobody knows what is in it
  const base::Clock& clock = node_.environment().loop.clock();
  const int64_t now = unix_ms(clock);
  int64_t start = unwritten_ms();
  if (unsafe_since_) start = std::max<int64_t>(start, std::max<int64_t>(to_ms(clock.now() - *unsafe_since_), 1));
  browsepb::BackupState state;
  state.set_behind_ms(start);
  if (newest_unix_ms_ != 0) state.set_newest_age_ms(std::max<int64_t>(now - newest_unix_ms_, 0));
  return state;
}

void BackupScheduler::refresh_metrics() {
  const std::optional<browsepb::BackupState> now = state();
  behind_.set(now ? static_cast<double>(now->behind_ms()) / 1000 : 0);
  newest_.set(now ? static_cast<double>(newest_unix_ms_) / 1000 : 0);
}

void BackupScheduler::tell_delay() {
  const std::optional<browsepb::BackupState> now = state();
  const int64_t start = now ? now->behind_ms() : 0, first = to_ms(kBehindAlarm);
  if (start >= alarm_ms_) {
    while (alarm_ms_ <= start) alarm_ms_ *= 2;
    const bool no_base = end_ != nullptr && !end_->has_base;
    base::log::error("the backup is behind: writes of so long would be lost with this cluster",
                     {{"behind", base::log::duration_text(start * kNsPerMs)},
                      {"error", !failure_.ok() ? std::string(failure_.text())
                                : no_base      ? "its base is not written yet"
                                               : "its place does not answer, or is slow"}});
  } else if (start < first && alarm_ms_ > first) {
    alarm_ms_ = first;
    if (now) base::log::info("the backup is up to date again");
  }
}

void BackupScheduler::roll_forward() {
  if (busy_ || stopping_) return;
  if (!leads()) {
    unsafe_since_.reset();
    return forget_end();
  }
  const base::Instant now = node_.environment().loop.clock().now();
  if (now < next_piece_) return;
  next_piece_ = now + kPieceInterval;
  if (end_ == nullptr) return find_end();
  if (!end_->lost.ok()) return begin_anew();
  begin_piece();
  if (!orders_.running() && now >= next_base_ && is_base_due()) begin_base();
  if (pieces_to_merge_ >= merge_at_ && !*merging_) merge();
}

bool BackupScheduler::is_base_due() const {
  const int64_t age = unix_ms(node_.environment().loop.clock()) - end_->base_unix_ms;
  return !end_->has_base || end_->bytes_since_base > std::max(kBytesBetweenBasesMin, end_->base_bytes) ||
         age > std::chrono::milliseconds(kBaseInterval).count();
}

// --- where the last leader stopped ------------------------------------------------------------------------------------------

void BackupScheduler::find_end() {
  busy_ = true;
  begin_unsafe();
  auto found = std::make_shared<Position>();
  pieces_->submit(
      [found, id = node_.membership().cluster_id(), disk = &node_.environment().files,
       log_dir = node_.config().effective_wal_dir()](Archive& archive) {
        if (Status cleared = archive.store().remove_unfinished(); !cleared.ok()) {
          found->status = std::move(cleared);
          return;
        }
        Result<std::vector<Cluster>> clusters = archive.clusters();
        found->status = clusters.status();
        if (!clusters.ok()) return;
        const auto cluster = std::ranges::find(*clusters, id, &Cluster::id);
        if (cluster == clusters->end()) return;
        const Timeline& timeline = cluster->timelines.back();
        found->newest_line = timeline.id;
        End end;
        end.has_base = !timeline.copies.empty();
        if (end.has_base) {
          const Result<Header> copy = archive.header(*cluster, timeline, Kind::kCopy, timeline.copies.back());
          end.has_base = copy.ok();
          end.base_bytes = timeline.copies.back().size_bytes;
          end.base_index = timeline.copies.back().first;
          if (copy.ok()) end.base_unix_ms = copy->unix_ms;
        }
        for (const ArchiveFile& chunk : timeline.chunks) {
          if (end.has_base && chunk.first > timeline.copies.back().first) end.bytes_since_base += chunk.size_bytes;
        }
        const Kind kind = timeline.chunks.empty() ? Kind::kCopy : Kind::kChunk;
        Result<std::unique_ptr<Reader>> reader =
            archive.read(*cluster, timeline, kind, timeline.chunks.empty() ? timeline.copies.back() : timeline.chunks.back());
        std::deque<raft::Entry> newest;
        const auto visit = [&newest](Records::Kind record, const Records& records) {
          if (record != Records::Kind::kEntry) return Status();
          newest.push_back(records.entry());
          if (newest.size() > kTraceEntries) newest.pop_front();
          return Status();
        };
        Status read = reader.ok() ? read_through(**reader, visit) : reader.status();
        if (read.code() == Code::kDataLoss) {
          found->damage = std::move(read);
        } else if (!read.ok()) {
          found->status = std::move(read);
        } else {
          end.last = (*reader)->header();
          end.digest = kind == Kind::kChunk ? (*reader)->digest() : std::string(kDigestBytes, '\0');
          found->traced_entries = kind == Kind::kChunk ? newest.size() : kTraceEntries;
          found->trace = kind == Kind::kChunk ? trace_of(std::vector(newest.begin(), newest.end())) : end.last.previous;
          found->ours =
              read_last(*disk, log_dir, end.last.last, end.last.last_term, std::max<uint64_t>(found->traced_entries, 1));
          found->end = std::move(end);
        }
      },
      [this, found] {
        busy_ = false;
        if (stopping_) return finish_stop();
        if (!leads()) return;
        if (!found->status.ok()) return fail(found->status);
        resolve(*found);
      });
}

void BackupScheduler::resolve(const Position& found) {
  const raft::MemoryLog& log = node_.driver().log();
  newest_line_ = found.newest_line;
  if (!found.damage.ok()) {
    base::log::error("the newest piece of the backup is damaged; a new line of it begins", {{"error", found.damage}});
    return begin_line();
  }
  if (!found.end) return begin_line();
  const Header& last = found.end->last;
  const bool is_known = last.last <= node_.applied_index();
  const bool is_on_disk = is_known && !found.ours.empty();
  std::optional<Term> term = is_known ? log.term(last.last) : std::nullopt;
  if (!term && is_on_disk) term = last.last_term;
  const std::string unknown(kDigestBytes, '\0');
  std::string ours = is_known ? trace_of(log, last.last, found.traced_entries) : unknown;
  if (ours == unknown && is_on_disk && found.ours.size() == std::min(found.traced_entries, last.last.value()))
    ours = trace_of(found.ours);
  const bool differs = ours != unknown && found.trace != unknown && ours != found.trace;
  if (!is_known || differs || (term && *term != last.last_term)) return meet_stranger(*found.end);
  if (last.writer_term > node_.term()) {
    return fail(Status(Code::kFailedPrecondition, "a leader of a later term writes there"));
  }
  if (!term || (last.last + 1 < log.first_index() && !is_on_disk)) {
    base::log::warn("the backup does not end where this member's log can go on; a new line of it begins",
                    {{"backup-ends-at-index", last.last.value()},
                     {"log-begins-at-index", log.first_index().value()},
                     {"applied-index", node_.applied_index().value()}});
    return begin_line();
  }
  end_ = std::make_unique<End>(*found.end);
  recall_marks();
  if (end_->has_base) unsafe_since_.reset();
  newest_unix_ms_ = last.unix_ms;
  next_base_ = base::Instant();
  pieces_to_merge_ = kMergedFiles;  // whoever wrote there before may have left many
  base::log::info("going on with the backup", {{"index", last.last.value()}, {"revision", last.revision}});
}

// What is there is not of our log: this cluster was restored, or another one with the same id writes there.
void BackupScheduler::meet_stranger(const End& end) {
  const base::Instant now = node_.environment().loop.clock().now();
  const bool same = stranger_ != nullptr && stranger_->timeline == end.last.timeline && stranger_->last == end.last.last;
  const bool grows = stranger_ != nullptr && !same;
  if (!same) stranger_ = std::make_unique<ForeignTimeline>(ForeignTimeline{end.last.timeline, end.last.last, now});
  if (grows) {
    return fail(Status(Code::kFailedPrecondition, kNeighbour));
  }
  // A leader that was replaced and does not know it yet stops to lead meanwhile.
  const base::Duration wait =
      std::max<base::Duration>(kStrangerWait, std::chrono::milliseconds(2 * node_.config().election_ms));
  if (now < stranger_->since + wait) return;
  stranger_.reset();
  base::log::warn("the backup there is of another history of this cluster, as after a restore; a new line of it begins",
                  {{"backup-ends-at-index", end.last.last.value()}, {"applied-index", node_.applied_index().value()}});
  begin_line();
}

// Everything before it is only in its base.
void BackupScheduler::begin_line() {
  earlier_marks_.clear();
  mark();
  begin_unsafe();
  end_ = std::make_unique<End>();
  end_->new_timeline = true;
  end_->digest.assign(kDigestBytes, '\0');
  Header& last = end_->last;
  last.last = node_.applied_index();
  last.last_term = node_.driver().applied_term();
  last.cluster_id = node_.membership().cluster_id();
  last.timeline = {node_.term(), last.last};
  if (newest_line_ && last.timeline <= *newest_line_) last.timeline.term = newest_line_->term + 1;
  newest_line_ = last.timeline;
  last.revision = node_.store().current_revision();
  last.unix_ms = unix_ms(node_.environment().loop.clock());
  orders_.cancel();
  begin_base();
}

void BackupScheduler::begin_anew() {
  // A base that is under way shall end first: else, where the place cannot take what is written, there would never be one.
  if (!end_->has_base && orders_.running()) return;
  base::log::warn("the place of backups was away, or too slow, for so long that the log went on without it; a new line begins",
                  {{"backup-ends-at-index", end_->last.last.value()}, {"error", end_->lost}});
  begin_line();
}

// --- pieces -----------------------------------------------------------------------------------------------------------------

void BackupScheduler::begin_piece() {
  if (marks_.empty() || marks_.back().index <= end_->last.last) return;
  auto chunk = std::make_shared<LogChunk>();
  Header& header = chunk->header;
  header = end_->last;
  header.kind = Kind::kChunk;
  header.writer_term = node_.term();
  header.before_term = end_->last.last_term;
  header.first = end_->last.last + 1;
  header.previous = end_->digest;
  header.level = 0;
  header.last_chunk_digest.assign(kDigestBytes, '\0');
  chunk->new_timeline = end_->new_timeline;
  chunk->begun = node_.environment().loop.clock().now();
  std::ranges::copy_if(marks_, std::back_inserter(chunk->marks), [&](const Mark& mark) { return mark.index >= header.first; });
  chunk->end_at(chunk->marks.back(), end_->last);
  busy_ = true;
  gather(chunk);
}

void BackupScheduler::gather(const std::shared_ptr<LogChunk>& chunk) {
  const Header& header = chunk->header;
  const Index next = header.first + chunk->entries.size();
  const raft::MemoryLog& log = node_.driver().log();
  if (next <= header.last) {
    if (next < log.first_index()) return read_back(chunk);
    VERIFY(log.entries(next, std::min(header.last, next + (kEntriesPerTurn - 1)) + 1, raft::kNoLimit, chunk->entries));
    return node_.environment().loop.post([this, chunk] { gather(chunk); });
  }
  chunk->header.last_term = chunk->entries.back().term;
  submit(chunk);
}

// The log in memory went on without it.
void BackupScheduler::read_back(const std::shared_ptr<LogChunk>& chunk) {
  chunk->entries.clear();
  // Only what is there for certain, and known by its term.
  while (!chunk->marks.empty() && (chunk->marks.back().index > node_.driver().saved() || chunk->marks.back().term == Term(0))) {
    chunk->marks.pop_back();
  }
  if (chunk->marks.empty()) {
    busy_ = false;
    return stopping_ ? finish_stop() : void();
  }
  chunk->disk = &node_.environment().files;
  chunk->log_dir = node_.config().effective_wal_dir();
  submit(chunk);
}

void BackupScheduler::submit(const std::shared_ptr<LogChunk>& chunk) {
  pieces_->submit(
      [chunk, before = end_ != nullptr ? end_->last : Header()](Archive& archive) {
        if (chunk->disk != nullptr) chunk->read(before);
        if (!chunk->log.ok()) return;
        if (Status written = chunk->write(archive); !written.ok()) chunk->digest = std::move(written);
      },
      [this, chunk] { finish_piece(*chunk); });
}

void BackupScheduler::finish_piece(const LogChunk& chunk) {
  busy_ = false;
  if (!chunk.log.ok()) {
    if (end_ != nullptr) end_->lost = chunk.log;
    return stopping_ ? finish_stop() : void();
  }
  const Status& done = chunk.digest.status();
  if (done.ok() && end_ != nullptr) {
    end_->last = chunk.header;
    end_->digest = *chunk.digest;
    end_->new_timeline = false;
    end_->bytes_since_base += chunk.bytes;
    newest_unix_ms_ = chunk.header.unix_ms;
    ++pieces_to_merge_;
    retry_ = kRetryMin;
    // The next one shall be there when this one's end is kPieceInterval old; of what is read back, as soon as possible.
    const base::Duration took = node_.environment().loop.clock().now() - chunk.begun;
    const base::Duration wait = std::max<base::Duration>(kPieceInterval - kMarkInterval - took, kPieceIntervalMin);
    next_piece_ = chunk.begun + (chunk.disk == nullptr ? wait : base::Duration(0));
    if (!failure_.ok()) base::log::info("the backup is written again", {{"index", chunk.header.last.value()}});
    failure_ = Status();
  }
  if (!done.ok()) {
    // Another leader went on, or the folder is gone: what is there has to be looked at again.
    if (done.code() == Code::kAlreadyExists || done.code() == Code::kNotFound) forget_end();
    fail(done);
    // It was written after all, or by somebody else: there is nothing to wait for.
    if (done.code() == Code::kAlreadyExists) next_piece_ = node_.environment().loop.clock().now() + kRetryMin;
  }
  if (stopping_) return finish_stop();
  if (done.ok() && chunk.disk != nullptr) roll_forward();
}

void BackupScheduler::forget_end() {
  orders_.cancel();
  *merging_ = false;
  end_.reset();
}

void BackupScheduler::begin_unsafe() {
  if (!unsafe_since_) unsafe_since_ = node_.environment().loop.clock().now() - std::chrono::milliseconds(unwritten_ms());
}

void BackupScheduler::fail(const Status& why) {
  const base::Instant now = node_.environment().loop.clock().now();
  failures_.add();
  const bool is_new = failure_.ok();
  failure_ = why;
  if (is_new || now >= told_ + kTellAgain) {
    told_ = now;
    base::log::warn("cannot write the backup; it is tried again", {{"error", why}});
  }
  next_piece_ = now + retry_;
  retry_ = std::min<base::Duration>(2 * retry_, kRetryMax);
}

// --- bases ------------------------------------------------------------------------------------------------------------------

void BackupScheduler::begin_base() {
  next_base_ = node_.environment().loop.clock().now() + (end_->has_base ? kBaseRetry : kFirstBaseRetry);
  const Index after = end_->has_base ? end_->base_index : Index(0);
  orders_.begin(end_->last.timeline, end_->new_timeline, after, [this](const Result<WrittenBase>& written) { finish_base(written); });
}

void BackupScheduler::finish_base(const Result<WrittenBase>& written) {
  if (!written.ok()) {
    failures_.add();
    base::log::warn("cannot write a base of the backup; it is tried again", {{"error", written.status()}});
    return;
  }
  const Header& header = written->header;
  if (end_ == nullptr || end_->last.timeline != header.timeline) return;
  unsafe_since_.reset();
  end_->has_base = true;
  end_->base_index = header.last;
  end_->base_unix_ms = header.unix_ms;
  end_->base_bytes = written->bytes;
  end_->bytes_since_base = 0;
  end_->new_timeline = false;
  if (newest_unix_ms_ < header.unix_ms && end_->last.last <= header.last) newest_unix_ms_ = header.unix_ms;
  base::log::info("the backup has a new base",
                  {{"file", file_name(header)}, {"revision", header.revision}, {"bytes", written->bytes}});
  prune();
}

// --- what is there already --------------------------------------------------------------------------------------------------

// From the cluster's files those of the line that is being written.
void BackupScheduler::merge() {
  pieces_to_merge_ = 0;
  merging_ = std::make_shared<std::atomic<bool>>(true);
  if (merger_ == nullptr) merger_ = std::make_shared<Merger>();
  struct Outcome {
    Status status;
    Merger::Round round;
    bool has_base = true;
    bool has_neighbour = false;  // who writes a line of its own
    bool append_only = false;
  };
  const auto outcome = std::make_shared<Outcome>();
  rest_->submit(
      [outcome, merger = merger_, wanted = merging_, id = node_.membership().cluster_id(),
       timeline = end_->last.timeline](Archive& archive) {
        const Result<Cluster> cluster = archive.cluster(base::hex(id));
        outcome->append_only = merger->append_only();
        Result<Merger::Round> round = cluster.ok() ? merger->run(archive, *cluster, timeline, *wanted) : cluster.status();
        outcome->status = round.status();
        if (!round.ok()) return;
        outcome->round = *round;
        outcome->append_only = merger->append_only();
        const auto found = std::ranges::find(cluster->timelines, timeline, &Timeline::id);
        outcome->has_base = found != cluster->timelines.end() && !found->copies.empty();
        outcome->has_neighbour = cluster->timelines.back().id != timeline;
      },
      [this, outcome, wanted = merging_] {
        *wanted = false;
        merge_at_ = outcome->append_only ? kMergedAtWhereAllStays : kMergedFiles;
        if (!outcome->status.ok()) base::log::warn("cannot merge files of the backup", {{"error", outcome->status}});
        if (outcome->round.append_only) {
          base::log::info("the place of backups lets nothing go: merged files are written beside those that they are made of");
        }
        if (outcome->has_neighbour) base::log::error(kNeighbour);
        const Status damage = outcome->has_base ? outcome->round.damage : Status(Code::kDataLoss, "its bases are gone");
        if (damage.ok() || end_ == nullptr || !end_->has_base) return;
        base::log::error("the backup is damaged; a new base makes up for it", {{"error", damage}});
        begin_unsafe();
        end_->has_base = false;
        next_base_ = {};
      });
}

void BackupScheduler::prune() {
  const base::Clock& clock = node_.environment().loop.clock();
  if (keep_ == base::Duration(0) || clock.now() < next_pruning_) return;
  const int64_t since = (clock.unix_ns() - keep_.count()) / kNsPerMs;
  rest_->submit(
      [since, id = base::hex(node_.membership().cluster_id())](Archive& archive) {
        const Result<Cluster> cluster = archive.cluster(id);
        const Result<uint64_t> removed = cluster.ok() ? archive.prune(*cluster, since) : cluster.status();
        if (!removed.ok()) {
          base::log::warn("cannot remove old backups", {{"error", removed.status()}});
        } else if (*removed > 0) {
          base::log::info("removed old backups", {{"files", *removed}});
        }
      },
      [] {});
}

// --- the end ----------------------------------------------------------------------------------------------------------------

void BackupScheduler::stop(std::function<void()> done) {
  stopping_ = true;
  on_stopped_ = std::move(done);
  node_.environment().loop.cancel(timer_);
  node_.environment().loop.after(kLastWordsMax, [this] {
    if (on_stopped_ == nullptr) return;
    base::log::warn("the place of backups does not answer; the newest writes are not in the backup");
    end_stop();
  });
  orders_.drop();
  *merging_ = false;
  if (!busy_) finish_stop();
}

void BackupScheduler::finish_stop() {
  if (on_stopped_ == nullptr) return;
  if (!last_piece_ && end_ != nullptr && leads()) {
    last_piece_ = true;
    mark();
    if (marks_.back().index > end_->last.last && end_->last.last + 1 >= node_.driver().log().first_index()) {
      return begin_piece();
    }
  }
  end_when_idle();
}

void BackupScheduler::end_when_idle() {
  if (on_stopped_ == nullptr) return;
  if (!is_stuck()) return end_stop();
  node_.environment().loop.after(std::chrono::milliseconds(10), [this] { end_when_idle(); });
}

void BackupScheduler::end_stop() {
  pieces_->abort();
  rest_->abort();
  node_.maintainer().set_backup(nullptr);
  std::exchange(on_stopped_, nullptr)();
}

}  // namespace backup
