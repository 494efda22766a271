// Defragmentation: the engine is rewritten range by range on the helper thread, while requests go on. A commit waits for one
// range at most (kDefragmentSliceBytes), and nobody waits for a commit. Log lines and metrics are etcd's.
// Owner: core loop. Source: etcd storage/backend defrag, v3rpc/maintenance.go.
#pragma once

#include <functional>
#include <memory>
#include <vector>

#include "base/clock.h"
#include "base/status.h"
#include "storage/slices.h"

namespace member {

class Node;

inline constexpr uint64_t kDefragmentSliceBytes = 8u << 20;
// Less than this and a sixteenth of what is in use: there is nothing to give back.
inline constexpr uint64_t kDeadBytesKept = 1u << 20;
inline constexpr uint64_t kDeadBytesMax = 64u << 20;  // more, and more than what is in use, is given back unasked
// Free on the disk, or rows stay where they are. Long values are moved with less.
inline constexpr uint64_t kDefragmentRoomMin = 32u << 20;
// Between two ranges: LevelDB's thread does its own work, and commits have the helper thread.
inline constexpr base::Duration kDefragmentPause = std::chrono::milliseconds(10);
// Requests that wait for the one that runs; more are refused.
inline constexpr size_t kDefragmentsWaitingMax = 64;

class Defragmenter {
 public:
  explicit Defragmenter(Node& node);
  ~Defragmenter();
  Defragmenter(const Defragmenter&) = delete;
  Defragmenter& operator=(const Defragmenter&) = delete;

  // Starts one, or joins the one under way. First what compactions applied so far erase is made durable: then it has
  // something to give back. `done` hears the end; errors: too many requests, server stopped, no room on the disk.
  void run(std::function<void(const base::Status&)> done);
  // After a compaction: starts one if more than half of what is on disk is dead. LevelDB itself gives it back only when it
  // comes to rewrite those files.
  void run_if_worth();
  // --bootstrap-defrag-threshold-megabytes: starts one if it promises to free so much.
  void run_at_start();
  void stop();

 private:
  void begin();
  uint64_t dead_bytes() const;
  void compact(const storage::Slices::Range& range);
  void on_copied();
  void next();
  void on_slice();
  void finish();
  void fail(const base::Status& why);  // nothing was lost: the engine is as it was
  void end(const base::Status& how);

  Node& node_;
  std::vector<std::function<void(const base::Status&)>> waiting_;
  std::unique_ptr<storage::Slices> slices_;  // not null: one is under way
  base::Instant began_{};
  uint64_t size_before_ = 0, in_use_before_ = 0;
  uint64_t dead_left_ = 0;  // by the last one: a view may hold it
  bool more_ = false, lacks_room_ = false;  // the helper thread's answers, and
  base::Status status_;
  bool running_ = false;
  bool stopped_ = false;
};

}  // namespace member
