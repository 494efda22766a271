// The watches of a member: the hub, the scheduling of its background work, and the open streams. Owner: core loop.
#pragma once

#include <array>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <utility>

#include "base/loop.h"
#include "base/rng.h"
#include "member/environment.h"
#include "mvcc/task.h"
#include "mvcc/watch/watch_hub.h"
#include "rpc/memory_budget.h"
#include "rpc/shared_response.h"

namespace cluster {
struct Config;
}  // namespace cluster

namespace member {

class KeyWatch;
class ReadPool;
class WatchSession;

// A stream may always queue this much, and one response more. Beyond it, the stream reports when it has drained.
inline constexpr size_t kWatchQueuedBytesMin = rpc::kChunkBytesMin;
// A long revision (mvcc/watch/watch_pages.h) releases its view of the store when no page was read for this long.
inline constexpr auto kLongRevisionRest = std::chrono::seconds(10);
// How long the physical part of a compaction waits for watchers that are behind it.
inline constexpr auto kCompactionDelayMax = std::chrono::seconds(2);

class Watchers final : public mvcc::Observer {
 public:
  Watchers(const Environment& environment, const cluster::Config& config, mvcc::Store& store, ReadPool& read_pool,
           std::shared_ptr<const rpc::MemoryBudget> budget);
  ~Watchers() override;
  Watchers(const Watchers&) = delete;
  Watchers& operator=(const Watchers&) = delete;

  void on_commit(int64_t main, std::span<const mvcc::Event> events) override;
  void on_compact(int64_t revision) override;
  void on_restart(int64_t revision_before) { hub_.on_restart(revision_before); }
  // Ends all events and detaches the remaining sessions from the hub.
  void stop();

  mvcc::WatchHub& hub() { return hub_; }
  void refresh_metrics();
  const std::map<uint64_t, WatchSession*>& sessions() const { return sessions_; }

  // --- for WatchSession ---
  uint64_t add(WatchSession* session) {
    sessions_.emplace(++last_session_, session);
    return last_session_;
  }
  void remove(uint64_t session) { sessions_.erase(session); }
  ReadPool& read_pool() { return read_pool_; }
  // --- for KeyWatch ---
  void add(KeyWatch* watch) { own_.insert(watch); }
  void remove(KeyWatch* watch) { own_.erase(watch); }

  bool stopped() const { return stopped_; }
  // Some watchers are catching up, or are receiving a revision that is too large to hold in memory.
  bool is_busy() const { return catch_up_ != nullptr || hub_.sends_long_revisions(); }
  // --watch-progress-notify-interval and up to a tenth more.
  base::Duration next_progress_interval();
  const std::shared_ptr<const rpc::MemoryBudget>& budget() const { return budget_; }
  // Bytes that a stream may have queued before its watchers fall behind.
  size_t queue_limit() const;
  // Whether a long body may be queued as it is. Otherwise it becomes a shared response, and waits for room as those do.
  bool has_plenty_of_room() const;
  // The same body, counted in the budget once for all streams until the last of them has sent it.
  mvcc::WatchBody charge(const mvcc::WatchBody& body);
  // Without plenty of room, watchers that catch up one after the other must not each hold a copy of a long body. Null: queue
  // the body as it is.
  std::unique_ptr<rpc::Source> share(const rpc::MemoryAccount* account, const mvcc::WatchBody& body);
  // Call after long revisions were handed to a stream.
  void arm_long_revision_timer();

 private:
  void schedule();
  void work();
  void resume();
  void step();
  void refill_queues();

  Environment environment_;
  ReadPool& read_pool_;
  mvcc::WatchHub hub_;
  base::Rng rng_;
  const base::Duration progress_interval_;
  const std::shared_ptr<const rpc::MemoryBudget> budget_;
  std::map<uint64_t, WatchSession*> sessions_;  // in order of creation
  uint64_t last_session_ = 0;
  std::set<KeyWatch*> own_;
  std::unique_ptr<mvcc::Task> catch_up_;
  bool scheduled_ = false;
  bool stopped_ = false;
  // The latest results of charge(), one for each variant of a revision's events.
  std::array<std::pair<const std::string*, std::weak_ptr<const std::string>>, mvcc::Watcher::kVariant + 1> charged_;
  size_t next_charged_ = 0;
  // Kept for a short while. A weak pointer would not keep the buffer of a page from being reused for another.
  mvcc::WatchBody last_shared_body_;
  std::unique_ptr<rpc::SharedResponse> last_shared_;
  base::TimerId share_timer_ = base::kNoTimer;  // for those two
  base::TimerId rest_timer_ = base::kNoTimer;   // for long revisions
  // By the revision of the compaction that each one releases.
  std::map<int64_t, base::TimerId> compaction_timers_;
};

}  // namespace member
