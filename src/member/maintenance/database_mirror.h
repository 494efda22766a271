// Decides when member/snap/db is updated and rewritten, and has datadir::DatabaseKeeper do that on the commit thread. A slow
// disk therefore delays the store's commits, and with them the writes. Owner: core loop, except where a function says
// otherwise.
//
// Invariants, while there is a file:
// - It is published after each commit of the store, or at most one pause later.
// - The Raft log records no snapshot that is ahead of it, so Go etcd can always start on the two.
// - A compaction erases no revision that it, or the file that is being written, has not got (datadir/database_follower.h).
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "cluster/config.h"
#include "datadir/database_keeper.h"
#include "member/consensus.h"
#include "member/environment.h"
#include "member/maintenance/pacer.h"
#include "member/observe/health.h"

namespace member {

class EngineCommits;

// Whether a file of `file_bytes` is to be rewritten, if a new one has about `live_bytes`. Half of it may be garbage, and
// less near the quota, which Go etcd applies to the whole file.
bool has_too_much_garbage(uint64_t file_bytes, uint64_t live_bytes, uint64_t quota_bytes);

class DatabaseMirror {
 public:
  using Done = std::function<void(const base::Status&)>;
  struct Parts {
    const cluster::Config& config;
    const Environment& environment;
    const Consensus& consensus;
    const storage::Engine& engine;
    EngineCommits& commits;
    Health& health;
    // What the revisions and the leases take in a new file. The size of the store would not do, because it compresses them.
    std::function<uint64_t()> row_bytes;
    std::function<bool()> is_compacting;
    // Calls its argument once all compactions applied so far are durable.
    std::function<void(Done)> when_compacted;
    // Go etcd does not know that mark, and would serve the file.
    std::function<bool()> has_diverged;
    // A new file would hold a view of the store, and so keep the files that a defragmentation must delete.
    std::function<bool()> is_defragmenting;
    std::function<bool()> is_snapshot_due;
    // The store and the file, if any, durably hold everything up to `index`.
    std::function<void(base::Index index, base::Term term)> on_durable;
  };

  explicit DatabaseMirror(Parts parts);

  // Afterwards the file is current or absent. Blocking, before the loops run. `is_imported`: the store was made of it.
  void open(bool is_imported);
  // Does what is due. Call it at the start, and when the store has diverged.
  void schedule();
  void stop();

  void on_committed(base::Index index, base::Term term);
  void on_compacted() { consider_rewrite(); }
  // A received snapshot has replaced the store.
  void on_installed();
  // The file does not match its seal, and must be rewritten. False: that was known, or there is no file.
  bool on_damaged();
  // The keeper has deleted the file for its room.
  void on_released();
  // Whether the compaction in entry `index` may erase revisions. If not, that is hurried.
  bool may_erase(base::Index index);
  bool awaits_commit() const;
  // Runs `done` once the file has no row that the store has dropped so far, or with the reason why it still has.
  // REQUIRES: all compactions are durable.
  void erase_dropped_rows(Done done);

  // For the commit thread. Null: this member keeps no file.
  datadir::DatabaseKeeper* keeper() const { return keeper_.get(); }

 private:
  struct Position {
    base::Index index;
    base::Term term;
  };

  void submit(std::function<void()> work, std::function<void()> done = nullptr);
  void on_state(datadir::DatabaseKeeper::State state);
  void consider_rewrite();
  void begin_rewrite(bool is_erasing);
  void publish();
  void step_rewrite();
  bool is_awaited() const;
  uint64_t live_bytes() const { return parts_.row_bytes() + state_.other_bytes; }
  base::Instant now() const { return parts_.environment.loop.clock().now(); }

  const Parts parts_;
  const base::Duration pause_;
  std::unique_ptr<datadir::DatabaseKeeper> keeper_;
  datadir::DatabaseKeeper::State state_;  // after the last job
  size_t jobs_ = 0;                       // on the commit thread
  base::TimerId timer_ = base::kNoTimer;
  bool is_stopped_ = false;

  std::optional<Position> unpublished_;  // the store's last commit
  base::Index published_, wanted_;       // the second by a compaction
  base::Instant publish_at_{}, check_at_{};

  bool is_rotted_ = false, awaits_compaction_ = false;
  std::optional<base::Index> rewrite_from_;  // the store's durable index when the running rewrite began
  base::Instant rewrite_began_{}, step_at_{}, retry_at_{};
  Pacer pacer_;
  std::vector<Done> erasers_;  // wait for the end of the rewrite
};

}  // namespace member
