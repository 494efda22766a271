// The watches of a member: the hub, the scheduling of its background work, and the open streams. Owner: core loop.
#pragma once

#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <vector>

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

// Bytes queued for one stream before its watchers have to wait; a response is queued whole. REQUIRES: above
// rpc::kStreamQueuedBytesMax, so that the stream says when it has drained.
inline constexpr size_t kWatchQueuedBytesMax = 1u << 20;
// Bytes queued for all watch streams, with the largest default memory budget. Above the watches' share of the budget, each
// stream is throttled to the second value...
inline constexpr size_t kWatchQueuedBytesTotalMax = rpc::kMemoryBudgetDefaultMax / 4;
inline constexpr size_t kWatchQueuedBytesShort = 16u << 10;
// ... and is polled at this interval.
inline constexpr auto kWatchReliefInterval = std::chrono::milliseconds(100);
// A long revision (mvcc/watch/watch_pages.h) releases its view of the store when no page was read for this long.
inline constexpr auto kLongRevisionRest = std::chrono::seconds(10);
// The interval of mvcc::WatchHub::charge_late_streams(). A client that does not read delays a compaction by about 30 s.
inline constexpr auto kLateStreamInterval = std::chrono::seconds(1);

class Watchers final : public mvcc::Observer {
 public:
  Watchers(const Environment& environment, const cluster::Config& config, mvcc::Store& store, ReadPool& read_pool,
           size_t queued_bytes_max);
  ~Watchers() override;
  Watchers(const Watchers&) = delete;
  Watchers& operator=(const Watchers&) = delete;

  void on_commit(int64_t main, std::span<const mvcc::Event> events) override;
  void on_compact(int64_t revision) override { hub_.on_compact(revision); }
  void on_restart(int64_t revision_before) { hub_.on_restart(revision_before); }
  // Ends all events and detaches the remaining sessions from the hub.
  void stop();

  mvcc::WatchHub& hub() { return hub_; }
  void refresh_metrics();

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
  size_t queue_limit() const {
    return throttled_ ? kWatchQueuedBytesShort : hub_.delays_compaction() ? queued_bytes_max_ : kWatchQueuedBytesMax;
  }
  // A stream has queued `bytes`, which include `body` unless that is null.
  void queued(size_t bytes, const mvcc::WatchBody& body);
  // While the queues are over their share, watchers that catch up one after the other must not each hold a copy of a long body.
  // Null: queue the body as it is.
  std::unique_ptr<rpc::PartSource> share(const rpc::MemoryAccount* account, const mvcc::WatchBody& body);
  // Call after long revisions were handed to a stream.
  void arm_long_revision_timer();

 private:
  void schedule();
  void work();
  void resume();
  void step();
  void relieve();
  void arm_late_stream_timer();
  size_t count_queued() const;
  void note_body(const mvcc::WatchBody& body);
  size_t count_held() const;

  Environment environment_;
  ReadPool& read_pool_;
  mvcc::WatchHub hub_;
  base::Rng rng_;
  const base::Duration progress_interval_;
  const size_t queued_bytes_max_;               // of all streams
  std::map<uint64_t, WatchSession*> sessions_;  // in order of creation
  uint64_t last_session_ = 0;
  std::set<KeyWatch*> own_;
  std::unique_ptr<mvcc::Task> catch_up_;
  bool scheduled_ = false;
  bool stopped_ = false;
  size_t queued_bytes_ = 0;  // an upper bound; recounted when it exceeds the limit
  bool throttled_ = false;
  using WeakBody = std::weak_ptr<const std::string>;
  std::vector<WeakBody> bodies_;  // that streams have queued; with repetitions and expired ones
  size_t prune_bodies_at_ = 0;
  // And its blocks, until the next poll. A weak pointer would not keep the buffer of a page from being reused for another.
  mvcc::WatchBody last_shared_body_;
  std::unique_ptr<rpc::SharedResponse> last_shared_;
  base::TimerId relief_timer_ = base::kNoTimer;
  base::TimerId rest_timer_ = base::kNoTimer;  // for long revisions
  base::TimerId late_timer_ = base::kNoTimer;  // for late streams
};

}  // namespace member
