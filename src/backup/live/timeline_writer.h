// Appends the member's log to a timeline: a chunk each second, or a heartbeat when there is nothing to write. A short chunk
// comes from the log in memory, if that still has it; any other is streamed from the WAL. If the WAL no longer has it either, a
// new timeline starts. One operation runs at a time. Owner: core loop.
//
// Fencing. Several members may write at once: a deposed leader, a follower that has taken over, or members that flush as they
// stop. The timeline still never forks, because of these invariants:
//   1. Only applied entries are written. They are committed, so all members have the same ones.
//   2. A member appends only at a position that it has read from the store and found in its own log, or that it wrote itself.
//   3. A chunk is named after its first entry, and the store refuses an existing name. Of two members at the same position one
//      succeeds; the other drops its position and reads the end again.
//   4. A new timeline gets a greater id than all others in the store. It supersedes a foreign one only if that is abandoned.
// A store that cannot refuse a name breaks 3. The chain of digests then shows the fork, and the auditor has it repaired.
#pragma once

#include <memory>
#include <optional>

#include "backup/ancestry.h"
#include "backup/live/foreign_timeline.h"
#include "backup/live/io_worker.h"
#include "backup/live/local_member.h"
#include "backup/live/marks.h"
#include "backup/live/tail.h"
#include "backup/time_text.h"
#include "base/metrics.h"

namespace backup {

inline constexpr auto kChunkInterval = std::chrono::seconds(1);  // from the start of one chunk to the end of the next
inline constexpr auto kChunkIntervalMin = std::chrono::milliseconds(250);
inline constexpr auto kFirstHeartbeatAfter = std::chrono::seconds(2);  // after the last chunk
inline constexpr auto kRetryMin = std::chrono::seconds(1), kRetryMax = std::chrono::seconds(5);
// Bad states, for the brief log: a chunk cannot be written; a full copy is missing.
inline constexpr const char* kWriteState = "backup write";
inline constexpr const char* kCopyState = "backup copy";

class TimelineWriter {
 public:
  // `on_new_timeline` is called when a timeline has been started, and so needs a full copy.
  TimelineWriter(LocalMember& member, IoWorker& io, Marks& marks, WalLocation wal, uint64_t chunk_memory_bytes,
                 base::metrics::Counter& failures, std::function<void()> on_new_timeline)
      : member_(member),
        io_(io),
        marks_(marks),
        wal_(std::move(wal)),
        chunk_memory_bytes_(chunk_memory_bytes),
        failures_(failures),
        on_new_timeline_(std::move(on_new_timeline)),
        created_ms_(unix_ms(member.loop().clock())) {}

  // Starts the next operation if one is due. Call regularly while this member is the writer.
  void step();
  // Drops the position, so that the next step() reads the end of the backup again.
  void drop_position();
  // The same when this member is no longer the writer; also forgets errors.
  void release();
  // Gives up the current timeline; the next step() starts a new one.
  void restart_timeline(const base::Status& reason);

  // Null while it is unknown where the backup ends.
  const Position* position() const { return position_ ? &*position_ : nullptr; }
  // nullopt: the timeline has no usable full copy. REQUIRES: a position.
  void set_copy(const std::optional<CopyInfo>& copy);
  bool is_busy() const { return busy_; }
  // Why the last operation failed, or what the writer waits for; ok after a success.
  const base::Status& failure() const { return failure_; }

  // Set if the backup ends with data that this cluster has lost. An audit can see that only once the new timeline exists.
  const std::optional<Rewind>& rewind() const { return rewind_; }
  void forget_rewind() { rewind_.reset(); }

  // --- shutdown: there is no quorum to ask any more ---
  // From now on, step() writes without pauses. It starts a new timeline only with `may_start_timeline`.
  void begin_flush(bool may_start_timeline);
  bool has_given_up() const { return given_up_; }
  // True if it gave up because the backup goes beyond this member's log, as it does when the other members keep running.
  bool is_overtaken() const { return overtaken_; }
  // Records that the cluster had committed nothing after the position by `unix_ms`. REQUIRES: a position, and !is_busy().
  void write_last_heartbeat(int64_t unix_ms);

 private:
  void run(std::function<void(Archive&)> work, std::function<void()> done);
  void after_catching_up(std::function<void()> then);
  void record_success();
  void record_failure(const base::Status& reason);

  void find_position(size_t age);
  void compare(const std::shared_ptr<Tail>& tail, size_t age);
  void resolve(const Tail& tail, size_t age);
  void wait_for_foreign(const Tail& tail);
  void check_for_rewind(const Tail& tail);
  void start_timeline();
  void move_to_applied(Position& position);

  void begin_chunk();
  void collect_entries(const std::shared_ptr<LogChunk>& chunk, uint64_t room_bytes);
  void begin_chunk_from_wal();
  void submit(const std::shared_ptr<LogChunk>& chunk);
  void finish_chunk(const LogChunk& chunk, const base::Result<std::string>& digest, bool is_backlog);
  void begin_heartbeat();
  void submit_heartbeat(int64_t unix_ms, bool stopped);

  LocalMember& member_;
  IoWorker& io_;
  Marks& marks_;
  WalLocation wal_;
  const uint64_t chunk_memory_bytes_;
  base::metrics::Counter& failures_;
  const std::function<void()> on_new_timeline_;
  const int64_t created_ms_;

  std::optional<Position> position_;
  uint64_t generation_ = 0;  // rises when the position is dropped; results of earlier operations are ignored
  bool busy_ = false;
  bool catching_up_ = false;
  bool needs_new_timeline_ = false;
  ForeignTimeline foreign_;
  std::optional<Rewind> rewind_;
  int collisions_ = 0;  // consecutive chunks that another member had written first
  int64_t heartbeat_ms_ = 0;
  base::Instant chunk_begun_{}, next_step_{}, next_heartbeat_{}, failure_logged_{};
  base::Duration retry_{kRetryMin};
  base::Status failure_;

  bool flushing_ = false, may_start_timeline_ = true, given_up_ = false, overtaken_ = false;
  int flush_failures_ = 0;
};

}  // namespace backup
