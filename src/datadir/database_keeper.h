// Keeps member/snap/db current or absent. It passes each commit of the store on to the file, writes a new file in steps beside
// it, and deletes a file that it cannot keep current. No error of the file stops the member. Blocking; the thread that writes
// to the store. member/maintenance/database_mirror.h decides when each thing happens.
//
// Invariants:
// - The file holds a state that the store has held durably, so it is never ahead of the store or the log.
// - A file that is replaced or deleted is not changed, so a copy that has begun stays whole.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "base/status.h"
#include "datadir/database_follower.h"
#include "datadir/member_database.h"
#include "storage/backend.h"

namespace datadir {

class DatabaseKeeper {
 public:
  struct State {
    bool has_file = false, is_rewriting = false;
    bool has_old_file = false;                 // one that is not followed, and could not or must not be deleted
    bool is_disk_short = false;                // a second file of this size would not fit
    uint64_t file_bytes = 0, other_bytes = 0;  // see DatabaseFollower
    base::Status error;                        // why there is no file, or why the last rewrite has failed
  };

  // REQUIRES: `mode` is not kOff. `store` outlives this.
  DatabaseKeeper(io::Disk& disk, const std::string& member_dir, ExportMode mode, const storage::Engine& store);
  State state() const;

  // Afterwards the file is current or absent. It continues the file, or else writes a new one; if there was none, only if
  // that takes little time. The exception is a store that cannot be read: the old file stays, because a repair may need it.
  // `live_bytes`, here and below: about the size of a new file. REQUIRES: MemberDatabase::settle().
  void open(uint64_t live_bytes);
  // The store has taken `commit`. Readers of the file see it after publish().
  void follow(const storage::Commit& commit);
  // Also notices a file that was deleted or replaced.
  void publish();

  // REQUIRES, until the rewrite ends: the store erases no revision that is newer than those that it has now.
  void begin_rewrite(uint64_t live_bytes);
  // The same, unless nothing was dropped from the store since the last one began. A file that gives way does so if there is no
  // room for two.
  void begin_erasing_rewrite(uint64_t live_bytes);
  // Copies about `bytes`, and twice what the store has taken since the last step, so that it ends under any load.
  // The last step returns the replaced file, unless the disk is short. Closing it frees its space: half a second per gigabyte.
  std::unique_ptr<io::File> step_rewrite(uint64_t bytes);

  // Deletes the file, and ends a rewrite.
  void remove(base::Status why);
  // The disk space that remove() would free for the store; 0 if the file does not give way.
  uint64_t releasable_bytes() const;
  // Lets go of the file, because a received snapshot replaces the store. Returns whether that database, which has `bytes`, can
  // become the file. If not, the file is deleted. Then open() comes next.
  bool make_way_for_snapshot(uint64_t bytes);
  // For a member that stops.
  void close();

 private:
  void check(const base::Status& status);
  bool has_old_file() const;
  void end_rewrite(base::Status status);
  base::Status finish_rewrite();

  io::Disk& disk_;
  const MemberDatabase database_;
  const std::string probe_;
  const ExportMode mode_;
  const storage::Engine& store_;
  std::unique_ptr<DatabaseFollower> file_, next_;  // null: there is none
  bool file_has_dropped_rows_ = false, next_has_dropped_rows_ = false;
  bool is_mid_entry_ = false;  // the store has rows that were written ahead of their commit
  uint64_t bytes_since_step_ = 0;
  base::Status error_;
};

}  // namespace datadir
