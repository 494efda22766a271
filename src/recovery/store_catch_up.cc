#include "recovery/store_catch_up.h"

#include <algorithm>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <utility>

#include "base/log.h"
#include "datadir/data_dir.h"
#include "datadir/verdict.h"
#include "io/mem_disk.h"
#include "member/metrics.h"
#include "member/replication/log_entries.h"
#include "recovery/detached_node.h"

namespace recovery {
namespace {

// The loop and all workers of a node on the calling thread, so that a repair takes the same steps in each simulated run.
class InlineLoop final : public base::Loop, public base::Worker {
 public:
  explicit InlineLoop(const base::Clock& clock) : clock_(clock) {}

  void post(std::function<void()> task) override { tasks_.push_back(std::move(task)); }
  base::TimerId at(base::Instant when, std::function<void()> task) override {
    timers_.emplace(++last_timer_, std::pair(when, std::move(task)));
    return last_timer_;
  }
  void cancel(base::TimerId id) override { timers_.erase(id); }
  const base::Clock& clock() const override { return clock_; }
  void submit(std::function<void()> work, std::function<void()> done) override {
    post(std::move(work));
    post(std::move(done));
  }

  // Runs a timer that is due, and tasks until there are none.
  void run() {
    const auto is_due = [now = clock_.now()](const auto& timer) { return timer.second.first <= now; };
    if (const auto due = std::ranges::find_if(timers_, is_due); due != timers_.end()) {
      post(std::move(due->second.second));
      timers_.erase(due);
    }
    while (!tasks_.empty()) {
      const std::function<void()> task = std::move(tasks_.front());
      tasks_.pop_front();
      if (task) task();
    }
  }
  // They may refer to the node.
  void drop_timers() { std::exchange(timers_, {}).clear(); }

 private:
  const base::Clock& clock_;
  std::deque<std::function<void()>> tasks_;
  std::map<base::TimerId, std::pair<base::Instant, std::function<void()>>> timers_;
  base::TimerId last_timer_ = base::kNoTimer;
};

// Any write does that (storage/leveldb/seal.h). The seal names the files of a saved index, and the node has its own in memory.
base::Status erase_seal(storage::Engine& store) { return store.write(storage::WriteBatch(), /*sync=*/true); }

}  // namespace

base::Status catch_up_store(const cluster::Config& config, io::Disk& disk, const base::Clock& clock, uint64_t cluster_id,
                            const std::string& store_dir, const datadir::OlderEntries& entries) {
  const storage::WalSnapshot start = entries.start();
  base::log::info("applying older entries of the log to the store",
                  {{"path", store_dir}, {"after-index", start.index.value()}, base::log::shown()});
  auto engine = storage::LevelDbEngine::open(disk, store_dir, datadir::store_options(config));
  if (!engine.ok()) return engine.status();
  storage::Engine& store = **engine;
  // Applying an entry again need not give the result of the first time, so the store is no witness until it was compared.
  base::Status done = datadir::mark_store_as_copy(disk, store_dir);
  if (done.ok()) done = erase_seal(store);
  if (!done.ok()) return done;

  const cluster::Config detached_config = DetachedNode::config_for(config, "/catch-up");
  io::MemDisk scratch;
  InlineLoop loop(clock);
  member::Metrics metrics(detached_config);
  const member::Environment environment{loop, loop, loop, scratch, 1, metrics, nullptr, nullptr, {}, {}, nullptr};
  const auto detached =
      DetachedNode::open(detached_config, environment, std::move(*engine), cluster_id, {start.term, start.index});
  if (!detached.ok()) return detached.status();
  member::EngineCommits& commits = (*detached)->node().components().commits;
  done = entries.for_each([&](const storage::WalEntry& entry) {
    (*detached)->apply(member::to_raft(entry));
    commits.schedule();
    loop.run();
  });
  if (commits.begin()) loop.run();
  loop.drop_timers();
  return done.ok() ? erase_seal(store) : done;
}

}  // namespace recovery
