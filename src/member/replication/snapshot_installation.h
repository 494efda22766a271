// A database from another member takes the place of everything in the store, while the member goes on to answer reads as of
// before. Steps, each begun when the one before is done:
//
//   1. wait until nothing else works on the store: no task, no commit
//   2. freeze what readers see
//   3. write the rows of the received database over the old ones        helper thread, datadir/snapshot_installer.h
//   4. read what a member keeps in memory: index, leases, users         helper thread
//   5. exchange that for what was in memory, thaw                       the only pause of the core loop
//
// Damage is fatal: the log already begins with this snapshot. Owner: core loop.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "auth/store.h"
#include "base/ids.h"
#include "base/status.h"
#include "lease/lessor.h"
#include "member/environment.h"
#include "mvcc/index/store_image.h"

namespace storage {
class Backend;
class Engine;
}  // namespace storage

namespace member {

// What a member keeps in memory of its store.
struct Images {
  std::unique_ptr<mvcc::StoreImage> store;
  std::unique_ptr<lease::LessorImage> leases;
  std::unique_ptr<auth::Image> access;
};

// Where the store stands after that.
struct Exchanged {
  base::Index applied;
  int64_t revision = 0;
};

class SnapshotInstallation {
 public:
  class Owner {
   public:
    // Runs `held` once no task works on the store in the background; none begins until the exchange is over.
    virtual void hold_tasks(std::function<void()> held) = 0;
    virtual int64_t lease_ttl_min_s() const = 0;
    // Step 5: takes the new images and gives back the old ones. Fails if rows cannot be read.
    virtual base::Result<Exchanged> exchange(Images& images) = 0;
    // Tasks may work again.
    virtual void on_installed() = 0;

   protected:
    ~Owner() = default;
  };

  SnapshotInstallation(storage::Backend& backend, storage::Engine& engine, const Environment& environment, Owner& owner)
      : backend_(backend), engine_(engine), environment_(environment), owner_(owner) {}
  ~SnapshotInstallation();

  // `path`: the database, as of entry `index`. Runs `done` when the store is that of the snapshot. REQUIRES: !running().
  void start(base::Index index, base::Term term, std::string path, std::function<void()> done);
  bool running() const { return job_ != nullptr; }
  // The database of this index is being installed, or about to be.
  bool installs(base::Index index) const;
  // A commit is over: step 2 may have waited for it.
  void go_on();

 private:
  struct Job;
  void write_rows();
  void read_images();
  void finish();

  storage::Backend& backend_;
  storage::Engine& engine_;
  const Environment& environment_;
  Owner& owner_;
  std::shared_ptr<Job> job_;  // null: none under way. Shared: when the member stops meanwhile, a step ends without us
};

}  // namespace member
