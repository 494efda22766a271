// The writer's background work on existing files: merging small chunks, and pruning by --backup-keep. Owner: core loop.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <optional>

#include "backup/live/io_worker.h"
#include "backup/live/local_member.h"
#include "backup/live/merger.h"

namespace backup {

// After a step of the system clock, it is not trusted for a while to say which files are old.
inline constexpr auto kClockStep = std::chrono::seconds(5);
inline constexpr auto kNoPruningAfterStep = std::chrono::hours(1);

class Housekeeper {
 public:
  // A `keep` of 0 keeps everything. `on_damage` is called when a merge meets a damaged file.
  Housekeeper(LocalMember& member, IoWorker& io, base::Duration keep, std::function<void()> on_damage)
      : member_(member), io_(io), keep_(keep), on_damage_(std::move(on_damage)) {}

  // Call regularly.
  void watch_clock();
  // Call regularly on the writer with the header of its last chunk. Merges when enough chunks were added.
  void merge_if_due(const Header& last);
  void cancel_merge();
  // Call after a new full copy was read back.
  void prune();

 private:
  void merge(const TimelineId& timeline);

  LocalMember& member_;
  IoWorker& io_;
  const base::Duration keep_;
  const std::function<void()> on_damage_;
  const std::shared_ptr<Merger> merger_ = std::make_shared<Merger>();                        // used on the worker's thread
  std::shared_ptr<std::atomic<bool>> merging_ = std::make_shared<std::atomic<bool>>(false);  // false ends a merge
  std::optional<base::Index> last_chunk_;  // nullopt: another member wrote last, and may have left many chunks
  size_t new_chunks_ = 0, merge_at_ = kMergedFiles;
  std::optional<int64_t> clock_offset_ms_;  // the system clock minus the monotonic clock
  base::Instant no_pruning_until_{};
  base::Instant steady_since_{};  // the first look at the clock, or its last step
};

}  // namespace backup
