// An internal watch without a client stream, which the lock and election services wait on. It starts at the store's current
// revision, so a caller that reads and then watches in one turn of the core loop misses no event. Owner: core loop.
#pragma once

#include <cstddef>
#include <deque>
#include <functional>

#include "base/status.h"
#include "mvcc/watch/watch_hub.h"

namespace member {

class Watchers;

class KeyWatch final : public mvcc::WatchSink {
 public:
  // Bound on events that wait for take(). Beyond it the hub remembers the position and resumes later.
  static constexpr size_t kQueuedEventsMax = 64, kQueuedBytesMax = 64 << 10;

  struct Events {
    int64_t watch_id;
    int64_t revision;      // of the store when they happened
    mvcc::WatchBody body;  // null: the watch has ended because its next events were compacted or cannot be read
  };

  // `on_events` runs from inside the store's commit: it may only set a flag or wake a coroutine.
  KeyWatch(Watchers& watchers, std::function<void()> on_events);
  ~KeyWatch() override;
  KeyWatch(const KeyWatch&) = delete;
  KeyWatch& operator=(const KeyWatch&) = delete;

  // Returns the watch id. Fails if there are too many watches or the member is stopping.
  base::Result<int64_t> add(const mvcc::WatchRequest& request);
  void remove(int64_t watch_id);
  // The oldest pending events, or nullopt.
  std::optional<Events> take();
  // Cancels all watches. Watchers calls it when the member stops.
  void close();

  bool full() const override;
  // Long events are taken only while the owner waits for some, because it may be writing to a client that does not read.
  bool accepts(const mvcc::WatchBody& body) override;
  void events(const mvcc::WatchEvents& events) override;
  void progress(int64_t, int64_t) override {}
  void compacted(int64_t watch_id, int64_t compact_revision) override;
  void failed(int64_t watch_id, const base::Status&) override { enqueue({watch_id, 0, nullptr}); }

 private:
  void enqueue(Events events);

  Watchers& watchers_;
  const std::function<void()> on_events_;
  mvcc::WatchStream* stream_;  // null: closed
  std::deque<Events> events_;
  bool is_awaited_ = false;  // the last take() found nothing
  bool has_declined_ = false;
};

}  // namespace member
