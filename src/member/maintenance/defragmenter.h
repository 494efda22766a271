// Online defragmentation: rewrites the engine range by range on the commit thread while requests continue. A commit waits for
// at most one range (kDefragmentSliceBytes), and requests do not wait for commits. Log lines and metrics are etcd's.
//
// A requested one also leaves no compacted value in any file outside the WAL, however little space that frees:
//   1. it has member/snap/db rewritten
//   2. it rewrites all tables, and each value file that has a dead record
//   3. it deletes the old files; those that a long read still needs go when that ends, and the request fails
//   4. it has the saved index and the member's old copies erased
// It rewrites nothing if nothing was dropped since the last one.
// Owner: core loop. Source: etcd storage/backend defrag, v3rpc/maintenance.go.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "base/clock.h"
#include "base/status.h"
#include "cluster/config.h"
#include "member/environment.h"
#include "storage/slices.h"

namespace member {

inline constexpr uint64_t kDefragmentSliceBytes = 8u << 20;
// On a short disk, this plus a sixteenth of the space in use is reclaimed automatically.
inline constexpr uint64_t kDeadBytesMin = 1u << 20;
// Dead space above both this and the space in use is reclaimed automatically.
inline constexpr uint64_t kDeadBytesMax = 64u << 20;
// With less free disk space, rows are not rewritten. Long values are still moved.
inline constexpr uint64_t kDefragmentFreeBytesMin = 32u << 20;
// The pause between two ranges, for LevelDB's own compactions and for commits.
inline constexpr base::Duration kDefragmentPause = std::chrono::milliseconds(10);
// A request waits this long for reads that keep old files, because no client may hold up maintenance.
inline constexpr base::Duration kOldReadersPatience = std::chrono::seconds(2);
// Requests that may wait for the running defragmentation; more are refused.
inline constexpr size_t kDefragmentsWaitingMax = 10'000;

class Defragmenter {
 public:
  using Done = std::function<void(const base::Status&)>;
  using Step = std::function<void(std::function<void()> done)>;
  struct Parts {
    const cluster::Config& config;
    const Environment& environment;
    storage::Engine& engine;
    std::function<uint64_t()> size_bytes;    // of the database, as reported to clients
    std::function<uint64_t()> in_use_bytes;  // likewise
    // Calls its argument once all compactions applied so far are durable.
    std::function<void(Done)> when_compacted;
    std::function<uint64_t()> drops = [] { return uint64_t{0}; };  // see storage::Backend
    std::function<bool()> has_damage = [] { return false; };       // a value file with a damaged value cannot be rewritten
    std::function<void(Done)> erase_from_database = [](const Done& done) { done({}); };
    Step erase_from_index = [](const std::function<void()>& done) { done(); };
    Step erase_copies = [](const std::function<void()>& done) { done(); };
  };

  explicit Defragmenter(Parts parts);
  ~Defragmenter();
  Defragmenter(const Defragmenter&) = delete;
  Defragmenter& operator=(const Defragmenter&) = delete;

  // Starts a defragmentation, after the running one, which may have passed rows that were compacted since. It first waits for
  // pending compactions. Errors: too many requests, server stopped, no disk space, and those of a compaction.
  void run(Done done);
  bool is_running() const { return running_; }
  // Starts one if more than half of the store is dead space, which LevelDB reclaims only when it happens to rewrite those
  // files. On a short disk, much less is enough. Call it after a compaction.
  void run_if_worthwhile(bool is_disk_short);
  // Starts one if it can free --bootstrap-defrag-threshold-megabytes.
  void run_at_start();
  void stop();

 private:
  void start();
  void begin();
  uint64_t dead_bytes() const;
  void compact(const storage::Slices::Range& range);
  void on_copied();
  void next();
  void on_slice();
  void remove_old_files(base::Instant patience_until, std::function<void()> done);
  void erase_copies();
  bool has_dropped_rows() const { return erased_drops_ != drops_; }
  void finish();
  void fail(const base::Status& error);  // the engine's contents are unchanged
  void notify_waiters(const base::Status& status);

  const Parts parts_;
  const Environment& environment_ = parts_.environment;
  const cluster::Config& config_ = parts_.config;
  storage::Engine& engine_ = parts_.engine;
  std::vector<Done> served_;              // by the running one; none if that is automatic
  std::vector<Done> waiting_;             // for the next one
  base::Status erased_;                   // why the running one leaves a compacted value
  uint64_t drops_ = 0;                    // when it began
  std::optional<uint64_t> erased_drops_;  // of the last one that has left none
  base::TimerId readers_timer_ = base::kNoTimer;
  std::unique_ptr<storage::Slices> slices_;  // not null while ranges are being rewritten
  base::Instant began_{};
  uint64_t size_before_ = 0, in_use_before_ = 0;
  uint64_t unreclaimed_bytes_ = 0;  // dead space that the last run could not free, as when a view held it
  // Results of the commit thread's last step.
  bool more_ = false, lacks_space_ = false;
  base::Status status_;
  bool running_ = false;
  bool stopped_ = false;
};

}  // namespace member
