// Decides when the saved key index (index_files.h) is extended, so that a start is fast however the member ended. The work
// runs as background tasks. Owner: core loop.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "base/loop.h"
#include "member/consensus.h"
#include "member/environment.h"
#include "member/maintenance/index_files.h"

namespace mvcc {
class Store;
class Task;
}  // namespace mvcc

namespace member {

class IndexKeeper {
 public:
  struct Parts {
    const Environment& environment;
    const mvcc::Store& store;
    const Consensus& consensus;
    // Queues a task. Tasks and compactions run one at a time.
    std::function<void(std::unique_ptr<mvcc::Task>)> run_task;
    // Requests a commit even if nothing changed, so that the new seal is written.
    std::function<void()> request_commit;
    std::function<bool()> are_watchers_busy;
    // Damaged files have been replaced from the store's rows.
    std::function<void(const base::Status& damage)> on_rebuilt;
  };

  // `dir` holds the files. `key_bytes_max` lowers IndexOptions::run_key_bytes.
  IndexKeeper(Parts parts, std::string dir, size_t key_bytes_max);
  ~IndexKeeper();
  IndexKeeper(const IndexKeeper&) = delete;
  IndexKeeper& operator=(const IndexKeeper&) = delete;

  // Null: the caller must scan the rows.
  std::unique_ptr<mvcc::StoreImage> load();
  // Starts a task if one is due. Call it at the start and after each commit.
  void schedule_work();
  // Replaces the chain, unless the damaged file `number` is no longer part of it.
  void rebuild(uint32_t number, const base::Status& damage);
  // The files name deleted keys too. Calls `done` once they are deleted; a new chain follows. REQUIRES: not is_starting_over().
  void start_over(std::function<void()> done);
  bool is_starting_over() const { return on_started_over_ != nullptr; }
  // Returns the task that must finish before a compaction erases rows, or null. REQUIRES: no task is running.
  std::unique_ptr<mvcc::Task> prepare_compaction();
  // A snapshot has replaced the store. REQUIRES: no task is running.
  void discard();
  // Instead of discard(), so that two large indexes are never in memory at once. The result writes the index of the new rows to
  // files, on any thread; it is null if the present index is small. REQUIRES: no task runs until finish_replacement().
  std::function<void(const std::shared_ptr<const storage::View>&)> begin_replacement();
  // Loads those files. Null: the caller must scan the rows.
  std::unique_ptr<mvcc::StoreImage> finish_replacement();
  // Saves the newest rows at shutdown. Runs on the thread that commits. REQUIRES: the last commit is done and no task runs.
  void finish();

 private:
  class Task;
  struct DamagedFile {
    uint32_t number;
    base::Status damage;
  };
  uint64_t unsaved_rows() const;
  void begin_rows();

  const Parts parts_;
  base::Loop& loop_ = parts_.environment.loop;
  const mvcc::Store& store_ = parts_.store;
  const IndexOptions options_;
  IndexFiles files_;
  std::optional<DamagedFile> reported_damage_;  // by rebuild(), until a task takes it
  std::function<void()> on_started_over_;
  bool must_discard_ = false;             // by start_over(), until a task takes it
  base::Status rebuild_cause_;            // the damage for which the chain was discarded, until it is written again
  base::Status load_damage_;              // until schedule_work() reports it
  bool has_saved_ = false;                // rows were saved since load() or discard()
  uint64_t rows_ = 0;                     // the store's count of written rows at that time
  base::TimerId timer_ = base::kNoTimer;  // ends a postponement
  int postponements_ = 0;                 // postponements in a row
  int tasks_ = 0;                         // and a replacement; they may be using files_ on the helper thread
};

// Applies to members that are opened from now on.
void set_index_options_for_test(const IndexOptions& options);

}  // namespace member
