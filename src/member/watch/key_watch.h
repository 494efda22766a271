// A watch that this member keeps for itself, without a stream to a client: what its lock and election services wait by. It
// begins where the store is, so who reads and watches in one step of the core loop misses nothing. Owner: core loop.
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
  // Events that wait for take(); the hub keeps a place for what comes on top.
  static constexpr size_t kEventsKeptMax = 64;

  struct Events {
    int64_t watch_id;
    int64_t revision;      // of the store when they happened
    mvcc::WatchBody body;  // null: the watch has ended, what it had to tell is compacted
  };

  // `changed` runs from inside the store's commit: it may only make a note, as waking a coroutine.
  KeyWatch(Watchers& watchers, std::function<void()> changed);
  ~KeyWatch() override;
  KeyWatch(const KeyWatch&) = delete;
  KeyWatch& operator=(const KeyWatch&) = delete;

  // The id. Errors: too many watches; the member stops.
  base::Result<int64_t> add(const mvcc::WatchRequest& request);
  void remove(int64_t watch_id);
  // What came first and was not taken yet; nullopt: nothing.
  std::optional<Events> take();
  // By Watchers when the member stops: no more events.
  void close();

  bool full() const override { return events_.size() >= kEventsKeptMax; }
  void events(const mvcc::WatchEvents& events) override;
  void progress(int64_t, int64_t) override {}
  void compacted(int64_t watch_id, int64_t compact_revision) override;

 private:
  void keep(Events events);

  Watchers& watchers_;
  const std::function<void()> changed_;
  mvcc::WatchStream* stream_;  // null: closed
  std::deque<Events> events_;
};

}  // namespace member
