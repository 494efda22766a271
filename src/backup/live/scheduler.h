// Keeps the backup of a running member up to date while it leads: each second a piece with what was applied since the last one,
// now and then a base. A new leader reads where the old one stopped and goes on there; two can never write the same piece. The
// member never waits: entries are taken from the log in memory, in bounded turns, files are written at two desks: pieces at
// one, at the other what takes long (bases, merging, clearing). What the place was too slow for, or away, is read from the log
// on the disk, which keeps it up to a bound; past that a new line begins, with a new base. The leader tells the others how far
// the backup reaches, so that their logs have what is behind it when one of them leads. Owner: core loop.
#pragma once

#include <atomic>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "backup/live/copy_orders.h"
#include "backup/live/io_worker.h"
#include "backup/live/mark_file.h"
#include "backup/live/merger.h"
#include "backup/records.h"
#include "base/loop.h"
#include "member/backup_duty.h"
#include "member/metrics.h"

namespace backup {

inline constexpr auto kPieceInterval = std::chrono::seconds(1);  // from the begin of one to the end of the next, if possible
inline constexpr auto kPieceIntervalMin = std::chrono::milliseconds(250);
inline constexpr auto kMarkInterval = std::chrono::milliseconds(100);  // how exact the times are that --at can ask for
// How often the leader tells the others how far the backup reaches. One that does not, as it is older or keeps none, is waited
// for so long; then a follower keeps what was applied in the last seconds.
inline constexpr auto kTellReachInterval = std::chrono::seconds(5);
inline constexpr auto kUntoldMax = std::chrono::minutes(1);
inline constexpr auto kFollowerLog = std::chrono::seconds(10);
// When entries were applied is kept for longer, as the log often reaches back further.
inline constexpr auto kFollowerMarks = std::chrono::minutes(30);
inline constexpr auto kRetryMin = std::chrono::seconds(1), kRetryMax = std::chrono::seconds(5);
// A new base when this much time has passed, or when more has been written since than the last one's size, and this at least.
inline constexpr auto kBaseInterval = std::chrono::hours(24);
inline constexpr uint64_t kBytesBetweenBasesMin = 512u << 20;
// Entries that are read from the disk for a piece: it ends at the first mark behind so many bytes. More than that between two
// marks, as when a member was restarted while the place was away, are not read.
inline constexpr uint64_t kReadBytes = 32u << 20, kReadBytesMax = 512u << 20;
// The log says that the backup is behind when it is so far; again each time that has doubled.
inline constexpr auto kBehindAlarm = std::chrono::seconds(10);
// How long a stopping member waits for the place.
inline constexpr auto kLastWordsMax = std::chrono::seconds(2);
// A backup of another history of this cluster id that grows meanwhile is somebody else's; else it is one from before a restore.
inline constexpr auto kStrangerWait = std::chrono::seconds(5);
// The clock was set: for so long it is not relied on to say what is old.
inline constexpr auto kClockStep = std::chrono::seconds(5);
inline constexpr auto kNoPruningAfterStep = std::chrono::hours(1);

class BackupScheduler final : public member::BackupDuty {
 public:
  // `keep` 0: everything stays.
  BackupScheduler(member::Node& node, std::unique_ptr<IoWorker> chunks, std::unique_ptr<IoWorker> rest, base::Duration keep);
  ~BackupScheduler() override;
  BackupScheduler(const BackupScheduler&) = delete;
  BackupScheduler& operator=(const BackupScheduler&) = delete;

  void start();
  // Writes what is left, if this member leads and the place takes it within kLastWordsMax, then runs `done`. Once.
  void stop(std::function<void()> done);
  // After stop(): a thread still waits for the place, and nobody knows for how long.
  bool is_stuck() const { return !pieces_->idle() || !rest_->idle(); }

  std::optional<browsepb::BackupState> state() override;
  base::Result<std::string> answer(std::string_view question) override;

 private:
  struct End;              // of what is written
  struct LogChunk;         // on its way
  struct Position;         // as a new leader finds it
  struct ForeignTimeline;  // a backup with another history

  bool leads() const;
  void tick();
  void mark();
  void note_marks();
  void recall_marks();
  void update_reach(int64_t now_unix_ms);
  void tell_reach();
  void look_at_clock(int64_t unix_ms);
  void tell_delay();
  void refresh_metrics();
  void roll_forward();
  void find_end();
  void forget_end();
  void begin_unsafe();
  int64_t unwritten_ms() const;
  void resolve(const Position& found);
  void meet_stranger(const End& end);
  void begin_line();
  void begin_anew();
  void begin_piece();
  void gather(const std::shared_ptr<LogChunk>& chunk);
  void read_back(const std::shared_ptr<LogChunk>& chunk);
  void submit(const std::shared_ptr<LogChunk>& chunk);
  void finish_piece(const LogChunk& chunk);
  bool is_base_due() const;
  void begin_base();
  void finish_base(const base::Result<WrittenBase>& written);
  void merge();
  void prune();
  void fail(const base::Status& why);
  void finish_stop();
  void end_when_idle();
  void end_stop();

  member::Node& node_;
  const std::unique_ptr<IoWorker> pieces_, rest_;
  const base::Duration keep_;
  base::TimerId timer_ = base::kNoTimer;
  std::deque<Mark> marks_;           // of what is not written yet, or may not be
  std::vector<Mark> earlier_marks_;  // from before this start, until it is known where the backup ends
  std::shared_ptr<MarkFile> mark_file_;
  size_t marks_in_file_ = 0;
  base::Index noted_;  // the last one there
  base::Instant next_note_{};
  std::optional<base::Index> reach_;  // the backup has all up to here, as far as this member knows
  base::Instant reach_until_{}, next_telling_{};
  std::unique_ptr<End> end_;                   // null: to be found
  std::optional<base::Instant> unsafe_since_;  // nothing can be restored from here on: the end is unknown, or a base is missing
  std::optional<TimelineId> newest_line_;          // at the place
  std::unique_ptr<ForeignTimeline> stranger_;  // null: none was met
  bool busy_ = false;                          // the desk has a piece, or looks for the end
  BaseOrders orders_;
  std::shared_ptr<Merger> merger_;  // the desk's; null: none of this line yet
  std::shared_ptr<std::atomic<bool>> merging_ = std::make_shared<std::atomic<bool>>(false);  // false: it ends soon
  size_t pieces_to_merge_ = 0;                                                               // since the last round
  size_t merge_at_ = kMergedFiles;                                                           // so many
  base::Instant next_piece_{}, next_base_{}, next_pruning_{};                                // not before
  base::Duration retry_{kRetryMin};
  base::Instant told_{};                                                // when a failure was last logged
  base::Status failure_;                                                // the last; ok: none since the last piece
  int64_t alarm_ms_ = std::chrono::milliseconds(kBehindAlarm).count();  // what is logged next
  std::optional<int64_t> clock_offset_ms_;                              // from the monotonic clock to the time of day
  int64_t newest_unix_ms_ = 0;                                          // of the newest write in the backup; 0: not known
  std::function<void()> on_stopped_;
  bool stopping_ = false, last_piece_ = false;

  member::Metrics::Gauge behind_;
  member::Metrics::Gauge newest_;
  member::Metrics::Counter failures_;
};

}  // namespace backup
