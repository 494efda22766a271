#include "backup/live/timeline_writer.h"

#include <algorithm>

#include "base/log.h"
#include "storage/damage.h"

namespace backup {
namespace {

using base::Code;
using base::Index;
using base::Result;
using base::Status;

constexpr uint64_t kEntriesPerTurn = 4096;
constexpr auto kFailureLogInterval = std::chrono::minutes(1);
constexpr size_t kOwnTimelineAgeMax = 3;  // how many foreign timelines may lie on top of the one that is continued
constexpr int kCollisionsMax = 5, kFlushFailuresMax = 3;

// Gives `position` a timeline id above all others, and creates that timeline's provenance and heartbeat.
Status create_timeline(Archive& archive, Position& position, const ClusterIdentity& identity, bool is_unrelated) {
  Header& last = position.last;
  const Result<std::vector<Cluster>> clusters = archive.clusters();
  if (!clusters.ok()) return clusters.status();
  const Result<std::vector<Span>> spans = read_spans(*clusters, [&](const Timeline& timeline) {
    Result<Span> span = read_span(archive, timeline);
    // Another cluster's files must not keep this one from writing its backup.
    const bool is_private = span.status().code() == Code::kPermissionDenied && timeline.cluster_id != last.cluster_id;
    return is_private ? Result<Span>(Span()) : span;
  });
  if (!spans.ok()) return spans.status();
  for (const Span& span : *spans) {
    if (span.cluster_id != last.cluster_id) continue;
    position.previous_end_ms = std::max(position.previous_end_ms, span.end_ms);
    if (last.timeline <= span.id) last.timeline.term = span.id.term + 1;
    VERIFY(span.id < last.timeline);  // invariant 4
  }
  const std::string provenance = to_text(next_provenance(identity, *spans));
  Status written = archive.store().replace(file_name(last.cluster_id, last.timeline, kProvenanceName), provenance);
  if (!written.ok()) return written;
  if (is_unrelated) {
    Status marked = archive.store().replace(file_name(last.cluster_id, last.timeline, kUnrelatedMarker), "\n");
    if (!marked.ok()) return marked;
  }
  return write_heartbeat(archive,
                         {last.cluster_id, last.timeline, last.last, last.revision, 0, false, position.previous_end_ms});
}

}  // namespace

void TimelineWriter::step() {
  if (busy_ || given_up_ || (!flushing_ && member_.now() < next_step_)) return;
  if (needs_new_timeline_) return start_timeline();
  if (!position_) return find_position(0);
  if (marks_.age_ms_after(position_->last.last) > 0) return begin_chunk();
  if (!flushing_ && position_->copy && member_.now() >= next_heartbeat_) begin_heartbeat();
}

void TimelineWriter::drop_position() {
  ++generation_;
  position_.reset();
  needs_new_timeline_ = false;
  if (std::exchange(catching_up_, false)) busy_ = false;
}

void TimelineWriter::release() {
  drop_position();
  foreign_ = {};
  rewind_.reset();
  failure_ = {};
  next_step_ = {};
}

void TimelineWriter::restart_timeline(const Status& reason) {
  base::log::warn("cannot continue the backup's timeline; starting a new one with a full copy",
                  {{"error", reason}, base::log::begins(kCopyState)});
  drop_position();
  needs_new_timeline_ = true;
}

void TimelineWriter::set_copy(const std::optional<CopyInfo>& copy) {
  VERIFY(position_.has_value());
  position_->copy = copy;
  position_->bytes_since_copy = 0;
}

void TimelineWriter::begin_flush(bool may_start_timeline) {
  flushing_ = true;
  may_start_timeline_ = may_start_timeline;
  if (!std::exchange(catching_up_, false)) return;
  ++generation_;
  busy_ = false;
}

void TimelineWriter::run(std::function<void(Archive&)> work, std::function<void()> done) {
  VERIFY(!busy_);
  busy_ = true;
  io_.submit(std::move(work), [this, generation = generation_, done = std::move(done)] {
    busy_ = false;
    if (generation == generation_) done();
  });
}

// Without a quorum `then` does not run, and a later step() starts over.
void TimelineWriter::after_catching_up(std::function<void()> then) {
  if (flushing_) return then();
  busy_ = catching_up_ = true;
  member_.catch_up([this, generation = generation_, then = std::move(then)](const Status& caught_up) {
    if (generation != generation_) return;
    busy_ = catching_up_ = false;
    if (caught_up.ok()) return then();
    next_step_ = member_.now() + kRetryMin;
  });
}

void TimelineWriter::record_success() {
  if (!failure_.ok()) base::log::info("the backup is written again", {base::log::ends(kWriteState)});
  failure_ = {};
  retry_ = kRetryMin;
}

void TimelineWriter::record_failure(const Status& reason) {
  failures_.add();
  if (failure_.code() != reason.code() || member_.now() >= failure_logged_ + kFailureLogInterval) {
    failure_logged_ = member_.now();
    base::log::warn("cannot write the backup; retrying", {{"error", reason}, base::log::begins(kWriteState)});
  }
  failure_ = reason;
  next_step_ = member_.now() + retry_;
  retry_ = std::min<base::Duration>(2 * retry_, kRetryMax);
  if (flushing_ && ++flush_failures_ >= kFlushFailuresMax) given_up_ = true;
}

// --- finding the position ---

void TimelineWriter::find_position(size_t age) {
  const auto found = std::make_shared<Result<std::optional<Tail>>>(std::optional<Tail>());
  // An idle timeline grows rarely. It was not abandoned if this member has been running since it last grew.
  const int64_t live_ms = std::max(created_ms_, unix_ms(member_.loop().clock()) - to_ms(kAbandonedAfter));
  run(
      [found, age, live_ms, cluster_id = member_.cluster_id()](Archive& archive) {
        const Status cleaned = archive.store().remove_unfinished();
        *found = cleaned.ok() ? read_tail(archive, cluster_id, age, live_ms) : cleaned;
      },
      [this, found, age] {
        if (!found->ok()) return record_failure(found->status());
        std::optional<Tail>& tail = found->value();
        if (!tail) {
          needs_new_timeline_ = age == 0;
          return step();
        }
        // After catching up, this member has applied every entry that another member of this cluster can have written.
        after_catching_up([this, read = std::make_shared<Tail>(std::move(*tail)), age] { compare(read, age); });
      });
}

void TimelineWriter::compare(const std::shared_ptr<Tail>& tail, size_t age) {
  const Index last = tail->position.last.last;
  if (last > member_.log().last_index() && last <= member_.state().applied) return;  // not stored yet; the next step() retries
  const bool is_in_memory = last + 1 >= member_.log().first_index() + std::min(tail->fingerprint_entries, last.value());
  if (!tail->unreadable.ok() || is_in_memory) return resolve(*tail, age);
  run([tail, wal = wal_](Archive&) { find_in_wal(wal, *tail); }, [this, tail, age] { resolve(*tail, age); });
}

void TimelineWriter::resolve(const Tail& tail, size_t age) {
  if (tail.span.encrypted && io_.key_id() == 0) {
    return record_failure(
        Status(Code::kFailedPrecondition, "the backup is encrypted, and this member has no --backup-key-file"));
  }
  if (age == 0 && tail.unreadable.code() == Code::kDataLoss) return restart_timeline(tail.unreadable);
  const Index applied = member_.state().applied;
  // A timeline under an unknown key may be another cluster's.
  const LogMatch match = tail.unreadable.ok() ? compare_with_log(tail, member_.log(), applied) : LogMatch::kForeign;
  const Header& last = tail.position.last;
  // Continuing a replaced timeline would hide that it had ended before the restore. A new one shows the rewind (lineage.h).
  // New writes in a dismissed timeline would never be reported as lost.
  if (match == LogMatch::kOurs && (tail.replacement || tail.span.is_dismissed) && !foreign_.has_grown()) {
    if (age > 0) return;  // wait_for_foreign() starts it
    const char* reason = tail.replacement ? "the cluster was restored after this member's data was written"
                                          : "the timeline of this member's data was dismissed";
    return restart_timeline(Status(Code::kFailedPrecondition, reason));
  }
  if (match == LogMatch::kOurs) {
    VERIFY(last.last <= applied && last.cluster_id == member_.cluster_id());  // invariant 2
    position_ = tail.position;
    marks_.adopt_loaded();
    foreign_ = {};
    rewind_.reset();
    next_heartbeat_ = {};
    base::log::info("continuing the backup", {{"index", last.last.value()}, {"revision", last.revision}});
    return step();
  }
  if (age == 0 && match == LogMatch::kUnknown) {
    return restart_timeline(Status(Code::kOutOfRange, "the backup ends at entry " + std::to_string(last.last.value()) +
                                                          ", which this member's log no longer has"));
  }
  if (flushing_) {
    overtaken_ = last.last > applied;
    given_up_ = true;
    return;
  }
  const bool is_newly_seen = age > 0 || !foreign_.is_watching(tail.span.id);
  const bool had_grown = foreign_.has_grown();
  if (age == 0) wait_for_foreign(tail);
  const bool has_news = is_newly_seen || (!had_grown && foreign_.has_grown());
  // If another cluster has put its timeline on top of ours, ours is still continued, so that no write is lost.
  if (has_news && tail.has_older && age < kOwnTimelineAgeMax) find_position(age + 1);
}

void TimelineWriter::wait_for_foreign(const Tail& tail) {
  const bool is_abandoned = foreign_.observe(tail.span, member_.loop().clock());
  rewind_.reset();
  if (tail.unreadable.ok() && (is_abandoned || !foreign_.has_grown())) check_for_rewind(tail);
  if (is_abandoned) {
    foreign_ = {};
    const Status restored(Code::kFailedPrecondition,
                          "the backup there is of another history of this cluster, as after a restore");
    return restart_timeline(tail.unreadable.ok() ? restored : tail.unreadable);
  }
  if (foreign_.has_grown()) return record_failure(tail.unreadable.ok() ? second_writer_error() : tail.unreadable);
  failure_ = Status(Code::kUnavailable, "waiting to see whether another cluster still writes the backup at this URL");
  next_step_ = member_.now() + kRetryMin;
}

// Compares the foreign timeline with the one that this member would start now.
void TimelineWriter::check_for_rewind(const Tail& tail) {
  const LocalMemberState state = member_.state();
  if (state.installing) return;
  Span own;
  own.cluster_id = member_.cluster_id();
  own.first_revision = state.revision;
  own.first_index = state.applied;
  own.first_term = state.term;
  own.is_unrelated = true;
  own.provenance = Provenance{member_.identity()};
  if (loses_data(tail.span, own)) rewind_ = Rewind{tail.span, own, tail.is_url_shared};
}

// Everything before the new timeline's start is only in its first full copy.
void TimelineWriter::start_timeline() {
  const LocalMemberState state = member_.state();
  given_up_ = !may_start_timeline_;
  if (given_up_ || state.installing || state.mid_entry) return;
  marks_.discard_loaded();
  marks_.record();
  const auto position = std::make_shared<Position>();
  position->digest.assign(kDigestBytes, '\0');
  position->last.cluster_id = member_.cluster_id();
  position->last.timeline = {state.term, state.applied};
  move_to_applied(*position);
  const auto created = std::make_shared<Status>();
  run([position, created, identity = member_.identity(), is_unrelated = rewind_.has_value()](
          Archive& archive) { *created = create_timeline(archive, *position, identity, is_unrelated); },
      [this, position, created] {
        if (!created->ok()) return record_failure(*created);
        needs_new_timeline_ = false;
        position_ = std::move(*position);
        move_to_applied(*position_);  // earlier entries would only fill a chunk that no restore reads
        next_heartbeat_ = member_.now() + kFirstHeartbeatAfter;
        record_success();
        on_new_timeline_();
      });
}

void TimelineWriter::move_to_applied(Position& position) {
  const LocalMemberState state = member_.state();
  if (state.installing || state.mid_entry) return;
  position.last.last = state.applied;
  position.last.last_term = state.applied_term;
  position.last.revision = state.revision;
  position.last.unix_ms = unix_ms(member_.loop().clock());
}

// --- chunks ---

void TimelineWriter::begin_chunk() {
  const LocalMemberState state = member_.state();
  if (state.installing) return;
  std::vector<Mark> marks = marks_.after(position_->last.last);
  // An entry that a quorum has may be applied before this member's own log has stored it.
  while (!marks.empty() && marks.back().index > member_.log().last_index()) marks.pop_back();
  if (marks.empty()) return;
  chunk_begun_ = member_.now();
  const auto chunk = std::make_shared<LogChunk>(position_->last, position_->digest, state.term, std::move(marks));
  VERIFY(chunk->header.last <= state.applied);  // invariant 1
  collect_entries(chunk, chunk_memory_bytes_);
}

// Takes the entries from memory in bounded turns of the loop. They stay there for as long as the store takes.
void TimelineWriter::collect_entries(const std::shared_ptr<LogChunk>& chunk, uint64_t room_bytes) {
  const raft::Log& log = member_.log();
  const Index next = chunk->header.first + chunk->entries.size();
  if (next < log.first_index()) return begin_chunk_from_wal();
  const Index last = std::min(chunk->header.last, next + (kEntriesPerTurn - 1));
  const size_t before = chunk->entries.size();
  std::ranges::move(log.slice(next, last + 1, room_bytes), std::back_inserter(chunk->entries));
  if (chunk->entries.back().index < last) return begin_chunk_from_wal();
  if (last == chunk->header.last) return submit(chunk);
  for (const raft::Entry& entry : std::span(chunk->entries).subspan(before)) {
    room_bytes -= std::min(room_bytes, raft::encoded_size(entry));
  }
  busy_ = true;
  member_.loop().post([this, chunk, room_bytes, generation = generation_] {
    busy_ = false;
    if (generation == generation_) collect_entries(chunk, room_bytes);
  });
}

void TimelineWriter::begin_chunk_from_wal() {
  const LocalMemberState state = member_.state();
  std::vector<Mark> marks = marks_.after(position_->last.last);
  while (!marks.empty() && (marks.back().index > state.saved || marks.back().term == base::Term(0))) marks.pop_back();
  if (!marks.empty()) submit(std::make_shared<LogChunk>(position_->last, position_->digest, state.term, std::move(marks)));
}

// A chunk without entries is read from the WAL.
void TimelineWriter::submit(const std::shared_ptr<LogChunk>& chunk) {
  const auto digest = std::make_shared<Result<std::string>>(std::string());
  run(
      [chunk, digest, wal = wal_](Archive& archive) {
        if (chunk->entries.empty()) chunk->find_in_wal(wal);
        if (chunk->wal_error.ok()) *digest = chunk->write(archive);
      },
      [this, chunk, digest, wanted_last = chunk->header.last] {
        const Status& error = chunk->wal_error;
        if (error.ok()) return finish_chunk(*chunk, *digest, chunk->header.last < wanted_last);
        if (storage::is_unreadable(error)) member_.on_wal_unreadable();
        // The first full copy must finish first, or a store that is slower than the cluster would never get one.
        if (!position_->copy) return record_failure(error);
        restart_timeline(Status(error.code(), "the storage was unreachable or too slow for longer than the log is kept: " +
                                                  std::string(error.text())));
      });
}

void TimelineWriter::finish_chunk(const LogChunk& chunk, const Result<std::string>& digest, bool is_backlog) {
  if (!digest.ok()) {
    const Code code = digest.status().code();
    if (code == Code::kAlreadyExists || code == Code::kNotFound || code == Code::kDataLoss) drop_position();  // invariant 3
    if (code != Code::kAlreadyExists || ++collisions_ > kCollisionsMax) record_failure(digest.status());
    return;
  }
  VERIFY(chunk.header.first == position_->last.last + 1 && chunk.header.previous == position_->digest);  // invariant 2
  position_->last = chunk.header;
  position_->digest = *digest;
  position_->bytes_since_copy += chunk.bytes;
  if (chunk.in_wal) wal_.cursor = chunk.in_wal->end_cursor();
  collisions_ = 0;
  record_success();
  next_heartbeat_ = member_.now() + kFirstHeartbeatAfter;
  // The next chunk should be stored when the end of this one is kChunkInterval old. A backlog is written without a pause.
  const base::Duration took = member_.now() - chunk_begun_;
  const base::Duration pause = std::max<base::Duration>(kChunkInterval - kMarkInterval - took, kChunkIntervalMin);
  next_step_ = is_backlog ? member_.now() : chunk_begun_ + pause;
  if (is_backlog) step();
}

// --- heartbeats ---

void TimelineWriter::begin_heartbeat() {
  after_catching_up([this, began_ms = unix_ms(member_.loop().clock())] {
    if (member_.state().applied == position_->last.last) submit_heartbeat(began_ms, false);
  });
}

void TimelineWriter::write_last_heartbeat(int64_t unix_ms) { submit_heartbeat(std::max(unix_ms, heartbeat_ms_), true); }

void TimelineWriter::submit_heartbeat(int64_t unix_ms, bool stopped) {
  VERIFY(position_.has_value());
  const Header& last = position_->last;
  const Heartbeat heartbeat{last.cluster_id,           last.timeline, last.last, last.revision, unix_ms, stopped,
                            position_->previous_end_ms};
  const auto written = std::make_shared<Status>();
  run([heartbeat, written](Archive& archive) { *written = write_heartbeat(archive, heartbeat); },
      [this, written, unix_ms, began = member_.now()] {
        if (!written->ok()) return record_failure(*written);
        heartbeat_ms_ = unix_ms;
        next_heartbeat_ = began + kHeartbeatInterval;
        record_success();
      });
}

}  // namespace backup
