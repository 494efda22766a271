// Replaces the whole store by a received database. Meanwhile the member keeps serving reads from the old state. The steps run
// one after the other:
//
//   1. wait until no background task and no commit uses the store
//   2. freeze the view that readers see
//   3. write the received rows over the old ones                 commit thread, datadir/snapshot_installer.h
//   4. build the in-memory state: key index, leases, auth        helper thread
//   5. swap that state in and thaw                               the only pause of the core loop
//
// A large key index would take its memory twice in step 4. It is written to files instead, and step 5 frees the old one before
// it loads them.
//
// Invariant: from step 2 to step 5 the engine mixes old and new rows, so nothing else writes to it and readers see only the
// frozen view. Afterwards the store is at the snapshot's index. The database file is removed or renamed last, so that a restart
// can repeat the install. Any error is fatal, because the WAL already starts from this snapshot. Owner: core loop.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "auth/store.h"
#include "base/ids.h"
#include "base/status.h"
#include "datadir/snapshot_installer.h"
#include "lease/lessor.h"
#include "member/environment.h"
#include "mvcc/index/store_image.h"

namespace storage {
class Backend;
class Engine;
class View;
}  // namespace storage

namespace member {

// The in-memory state that is derived from the store's rows.
struct Images {
  std::unique_ptr<mvcc::StoreImage> store;  // null: it is in files
  std::unique_ptr<lease::LessorImage> leases;
  std::unique_ptr<auth::Image> access;
};

// The position of the store after the swap.
struct StorePosition {
  base::Index applied;
  int64_t revision = 0;
};

class SnapshotInstallation {
 public:
  using SaveIndex = std::function<void(const std::shared_ptr<const storage::View>&)>;

  struct Parts {
    storage::Backend& backend;
    storage::Engine& engine;
    const Environment& environment;
    datadir::InstallOptions options;
    // Runs `on_paused` once no background task uses the store. No new task starts until on_installed().
    std::function<void(std::function<void()> on_paused)> pause_tasks;
    std::function<int64_t()> lease_ttl_min_s;
    // See IndexKeeper::begin_replacement().
    std::function<SaveIndex()> begin_index_files;
    // Step 5: swaps the new images in and leaves the old ones in `images`. Fails if rows cannot be read.
    std::function<base::Result<StorePosition>(Images& images)> swap_images;
    // Background tasks may run again.
    std::function<void()> on_installed;
  };

  explicit SnapshotInstallation(Parts parts) : parts_(std::move(parts)) {}
  ~SnapshotInstallation();

  // `path`: the database, as of entry `index`. Runs `done` when the store is that of the snapshot. REQUIRES: !running().
  void start(base::Index index, base::Term term, std::string path, std::function<void()> done);
  bool running() const { return job_ != nullptr; }
  // A commit has finished; step 2 may have been waiting for it.
  void on_commit_finished() { start_if_idle(); }

 private:
  struct Job;
  void start_if_idle();
  void write_rows();
  void read_images();
  void finish();

  const Parts parts_;
  std::shared_ptr<Job> job_;  // null: none is running. Shared, because a step may outlive a stopping member
};

}  // namespace member
