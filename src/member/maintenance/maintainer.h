// Runs the store's background tasks: physical compactions, hashes and index files. One task runs at a time, in bounded steps:
// the helper thread reads rows from a view, and the core loop acts on the result. Owner: core loop. Source: etcd mvcc
// compaction and hash; wire-and-disk 6.6-6.8.
//
// A hash reads every value, which may take long. So once it needs only its view, it makes way for the next task and continues
// on a thread of its own. Only other hashes wait for it.
#pragma once

#include <cstdint>
#include <atomic>
#include <deque>
#include <functional>
#include <memory>
#include <vector>

#include "base/status.h"
#include "member/consensus.h"
#include "member/environment.h"
#include "member/maintenance/pacer.h"

namespace base::metrics {
class Histogram;
}

namespace cluster {
struct Config;
}

namespace mvcc {
class Store;
class Task;
}  // namespace mvcc

namespace member {

class BackupService;
class DatabaseExport;
class EngineCommits;

struct HashAnswer {
  uint32_t hash = 0;
  int64_t compact_revision = 0;
  int64_t revision = 0;          // what was hashed up to
  int64_t current_revision = 0;  // of the store when it was asked
};

struct DatabaseHashAnswer {
  uint32_t hash = 0;
  int64_t current_revision = 0;
};

// HashKV and Hash requests that wait; more are refused.
inline constexpr size_t kHashesWaitingMax = 10'000;
// Snapshots streamed at once; more are refused. Each one keeps compacted data on disk.
inline constexpr size_t kExportsMax = 8;

class Maintainer {
 public:
  struct Parts {
    const cluster::Config& config;
    const Environment& environment;
    mvcc::Store& store;
    EngineCommits& commits;
    const Consensus& consensus;
    // A task that must run before the next physical compaction; null: none.
    std::function<std::unique_ptr<mvcc::Task>()> prepare_compaction;
    // A physical compaction has finished.
    std::function<void()> on_compacted;
    std::function<uint64_t()> db_size_bytes;
    std::function<uint64_t()> db_size_in_use_bytes;
    // Whether the compaction in that entry may erase rows now. If not, it asks again.
    std::function<bool(base::Index)> may_erase = [](base::Index) { return true; };
  };

  explicit Maintainer(Parts parts);
  ~Maintainer();
  Maintainer(const Maintainer&) = delete;
  Maintainer& operator=(const Maintainer&) = delete;

  void start();  // resumes a compaction that a restart interrupted
  void stop();
  // Pauses between two steps, then calls `held`; a hash may still be reading its view. Tasks that are submitted meanwhile are
  // queued.
  void hold(std::function<void()> held);
  // Aborts the running task and the queued ones; hashes fail. REQUIRES: held.
  void give_up();
  // Ends hold(), and starts a pending compaction.
  void resume();

  // A compaction was applied: its physical part is due.
  void on_compaction();
  // Runs `done` when every compaction applied so far is physically done and durable.
  void when_compacted(std::function<void(const base::Status&)> done);
  // Queues `task`. It is destroyed unfinished if a snapshot replaces the store or the member stops.
  void run(std::unique_ptr<mvcc::Task> task);
  void hash_kv(int64_t revision, std::function<void(const base::Result<HashAnswer>&)> done);
  // Over everything in the store (Maintenance.Hash).
  void hash_database(std::function<void(const base::Result<DatabaseHashAnswer>&)> done);
  // A snapshot of the store, to be read in steps on the helper thread. Errors: too many requests, server stopped, and
  // kUnavailable while an entry is partly applied.
  base::Result<std::shared_ptr<DatabaseExport>> open_export();
  bool has_room_for_export();
  // The engine has taken a commit.
  void on_commit();
  // A request waits for the next commit, so that commit should not be delayed.
  bool awaits_commit() const;

  // Null: this member makes no backups. `backup` outlives this, or is reset first.
  void set_backup(BackupService* backup) { backup_ = backup; }
  BackupService* backup() const { return backup_; }

 private:
  struct Work;
  struct Waiting {
    int64_t revision;
    int commits_left;  // 0: its compaction is not finished
    std::function<void(const base::Status&)> done;
  };
  void next();
  void go_on();
  void step();
  void fail_waiters(const base::Status& why);
  base::Duration compaction_pause();
  void finish();
  void read_hash();
  void on_hash_read();
  void report(Work& work);
  void abandon_hash(const base::Status& why);
  void settle();
  void submit(std::unique_ptr<Work> work);

  const Parts parts_;
  const cluster::Config& config_ = parts_.config;
  const Environment& environment_ = parts_.environment;
  mvcc::Store& store_ = parts_.store;
  EngineCommits& commits_ = parts_.commits;
  BackupService* backup_ = nullptr;
  std::deque<std::unique_ptr<Work>> queue_;
  std::unique_ptr<Work> running_;
  std::unique_ptr<Work> hashing_;  // hash_worker_ has its task
  base::Worker* hash_worker_ = nullptr;
  std::vector<Waiting> waiting_;
  std::vector<std::weak_ptr<DatabaseExport>> exports_;
  // An export has found more rows than the index counts, so later ones measure the store.
  const std::shared_ptr<std::atomic<bool>> totals_were_low_ = std::make_shared<std::atomic<bool>>(false);
  Pacer pacer_;
  base::Index compaction_index_;  // the entry of the newest compaction, or a later one
  bool reading_ = false;  // the helper thread has running_'s task
  bool stopped_ = false;
  bool holding_ = false;
  uint64_t generation_ = 0;  // of the store: invalidates the steps posted before a snapshot replaced it
  std::function<void()> held_;
};

}  // namespace member
