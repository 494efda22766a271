// Watches: who wants to know of which keys, and what each still has to hear. Pure: no sockets, no clock, no threads; the owner
// (core loop) passes on what the sinks get, and runs the catch-ups (watch_catch_up.h). Semantics: etcd mvcc/watchable_store.go,
// feature map 3.7.
//
// A watcher is synced (gets events as they are committed), or behind: because it began at an old revision, or because its
// stream was full. Who is behind keeps nothing but a revision: events are read back from the store when there is room. A body
// of events is encoded once and shared by all watchers it goes to.
//
// Promises to each watcher: its events are ordered by revision and place, each comes once, all of a revision come in one
// response, none is left out; or it is told that a compaction took them. The revision of a response is one up to which the
// watcher now has all its events, so a client may resume from the next one.
//
// That a watcher falls behind is the member's choice: its stream is full, a previous pair needs the disk, a revision has too
// many events or watchers. etcd would have queued those events, so they are owed: the physical part of a compaction waits until
// the watcher has them. So it does for a watcher that began in the past. The owner ends that wait after a short time
// (release_compaction()).
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/status.h"
#include "mvcc/range_map.h"
#include "mvcc/store.h"
#include "mvcc/watch/watch_pages.h"
#include "mvcc/watch/watcher.h"

namespace mvcc {

class WatchCatchUp;

struct WatchEvents {
  int64_t watch_id;
  int64_t revision;  // for the response's header; the watcher's events are complete up to it
  const WatchBody& body;
  size_t count;
  bool fragment;  // the watcher takes a big response in pieces
};

// The same, of a revision with more events than may be held.
struct LongWatchEvents {
  int64_t watch_id;
  int64_t revision;
  const std::shared_ptr<const WatchPages>& pages;
  bool fragment;
};

// Where the watchers of a stream send to. Called from inside the hub: must not call back into it.
class WatchSink {
 public:
  virtual ~WatchSink() = default;
  // No more now. Who says so tells the hub by drained() when that has changed.
  virtual bool full() const = 0;
  // Asked before events(). False: the watcher falls behind, and waits for drained() as if the sink were full.
  virtual bool accepts(const WatchBody& /*body*/) { return true; }
  virtual void events(const WatchEvents& events) = 0;
  // By default all are made at once and go to events().
  virtual void long_events(const LongWatchEvents& events);
  // No event up to `revision` is outstanding. `watch_id` -1: for all watchers of the stream.
  virtual void progress(int64_t watch_id, int64_t revision) = 0;
  // The watcher has ended: what it had to hear is gone.
  virtual void compacted(int64_t watch_id, int64_t compact_revision) = 0;
  // The watcher has ended: its next events cannot be read on this member.
  virtual void failed(int64_t watch_id, const base::Status& error) = 0;
};

struct WatchRequest {
  RangeKey range;              // REQUIRES: begin is not empty
  int64_t start_revision = 0;  // 0: what happens from now on. REQUIRES: >= 0
  int64_t watch_id = 0;        // 0: the hub chooses
  bool prev_kv = false;
  bool no_put = false;
  bool no_delete = false;
  bool fragment = false;
  bool progress_notify = false;
};

// Every bound of this part. Tests use small ones.
struct WatchLimits {
  size_t bytes_max = 512u << 20;  // of all watchers and their keys
  size_t close_step = 4096;       // watchers of closed streams freed at a time
  // --- while a commit is delivered; who needs more than that is caught up afterwards
  size_t live_prev_loads_max = 64;   // previous pairs read from the engine
  size_t live_matches_max = 65'536;  // events times ranges that hold them
  size_t live_sends_max = 16'384;    // watchers
  // --- of one catch-up
  size_t watchers_max = 8192;
  int64_t near_revisions = 16384;        // watchers so near to each other are caught up together
  size_t chunk_rows = 8192;              // rows looked at in one read(), and events collected in a chunk
  size_t chunk_bytes = 1u << 20;         // of events collected in a chunk; the revision under way is finished
  size_t response_bytes = 2u << 20;      // revisions are joined up to this size; gRPC clients accept 4 MiB by default
  size_t delivery_bytes = 16u << 20;     // of different responses made of one chunk; other watchers wait for the next catch-up
  size_t chunks_max = 64;                // calls of read(); then the others get their turn
  size_t prev_step = 1024;               // previous versions looked up in one step()
  size_t prev_bytes = 8u << 20;          // of previous pairs in a chunk
  size_t long_rows = Store::kEventsMax;  // a revision with more rows, or more bytes of previous pairs, is made in pages
  size_t long_step = 1024;               // its rows looked at in one step()
  size_t page_bytes = 126u << 10;        // with the event that goes over it, mostly below what the allocator keeps in stock
  size_t pages_bytes = 88u << 20;        // of all pages that are made at a time
  size_t tail_events_max = 16384;        // committed since the view was taken
  size_t tail_bytes_max = 8u << 20;
  size_t tail_step = 1024;  // events of the tail handed out in one step()
};

class WatchHub final : public Observer {
 public:
  static constexpr int64_t kAllWatchers = -1;

  // `store` outlives this. `seed`: for the shape of trees.
  WatchHub(Store& store, uint64_t seed, const WatchLimits& limits = {});
  ~WatchHub() override;
  WatchHub(const WatchHub&) = delete;
  WatchHub& operator=(const WatchHub&) = delete;

  // `wake` is called when has_work() turns true; it may only make a note of it.
  void set_wake(std::function<void()> wake) { wake_ = std::move(wake); }

  // --- from the store ---
  void on_commit(int64_t main, std::span<const Event> events) override;
  void on_compact(int64_t revision) override;

  // A snapshot has replaced the store. Watchers catch up with what it has after `revision_before`.
  void on_restart(int64_t revision_before);

  // --- from the clients ---
  // `sink` lives until close().
  WatchStream* open(WatchSink& sink);
  // Frees the stream and its watchers, by and by.
  void close(WatchStream* stream);
  // The id. Nothing is sent from within. Errors, texts as etcd's cancel reasons: an empty range, a duplicate id; too many.
  base::Result<int64_t> watch(WatchStream* stream, const WatchRequest& request);
  // False: no such watcher.
  bool cancel(WatchStream* stream, int64_t id);
  // The watchers that may still hear something. `visit` must not call back into the hub.
  void for_each(const WatchStream* stream, const std::function<void(int64_t id, const RangeKey& range)>& visit) const;
  // nullopt: no such watcher. From inside of a sink, too.
  std::optional<RangeKey> range_of(const WatchStream* stream, int64_t id) const;
  // Answers progress(-1) if all watchers of the stream are synced and there is one; else not at all.
  void request_progress(WatchStream* stream);
  // A progress interval of the stream has passed: whoever asked for it, is synced and got no event in it hears progress().
  void tick_progress(WatchStream* stream);
  bool wants_ticks(const WatchStream* stream) const;
  // The sink takes more. May send to it.
  void drained(WatchStream* stream);

  // Whether the latest compaction waits for events that are owed.
  bool delays_compaction() const;
  // Compactions up to `revision` wait no longer. Watchers that are behind it are cancelled once their streams have room.
  void release_compaction(int64_t revision);

  // A while has passed, as some ten seconds: long revisions of which nobody took a page in it give back what they hold. False:
  // there are none.
  bool rest_long_revisions();
  // Somebody still gets events of one.
  bool sends_long_revisions() const;

  // --- work in the background ---
  bool has_work() const { return !closing_.empty() || (catch_up_ == nullptr && !ready_.empty()); }
  // A bounded part of it. A catch-up, if there is one, is run as task.h says and destroyed when step() says so; null: there is
  // none now, or one is under way.
  std::unique_ptr<WatchCatchUp> work();

  struct Statistics {
    size_t streams = 0;
    size_t watchers = 0;
    size_t slow_watchers = 0;  // behind
    uint64_t responses = 0;    // with events
    uint64_t events = 0;       // in them
    size_t bytes = 0;          // of watchers and keys
  };
  const Statistics& statistics() const { return statistics_; }

 private:
  friend class WatchCatchUp;
  struct Commit;

  void wake() {
    if (wake_) wake_();
  }
  void deliver(WatchedRange& range, Commit& commit, std::span<const uint32_t> selected);
  void send(Watcher& watcher, int64_t revision, const WatchBody& body, size_t count);
  void send(Watcher& watcher, int64_t revision, const std::shared_ptr<const WatchPages>& pages);
  // Moves the watcher to where it belongs, from any state but kCompacted.
  void leave(Watcher& watcher);
  void make_synced(Watcher& watcher);
  void make_ready(Watcher& watcher, int64_t next_revision);
  void make_blocked(Watcher& watcher, int64_t next_revision);
  void make_compacted(Watcher& watcher);
  void fall_behind(Watcher& watcher, Watcher::State state, int64_t next_revision);
  void set_owed(Watcher& watcher, bool is_owed);
  void update_hold();
  void restart_watchers(int64_t revision_before, bool is_owed);
  // A watcher that is behind this revision has lost events.
  int64_t oldest_revision(bool is_owed) const {
    return is_owed ? std::max(store_.trimmed_revision(), released_) : store_.compact_revision();
  }
  // What a watcher gets as prev_kv of an event of revision `main`: the version before that revision, also if the transaction
  // wrote the key twice. `pair` may be null although there is a version.
  struct Previous {
    Revision revision;  // main 0: none
    PairBytes pair;
  };
  Previous previous_of(int64_t main, const Event& event) const;
  void free(Watcher* watcher);
  void close_some();
  std::unique_ptr<WatchCatchUp> choose();
  static size_t watcher_bytes() { return sizeof(Watcher) + 8 + 20; }  // malloc's header; its share of the stream's set

  Store& store_;
  const WatchLimits limits_;
  WatchIndex index_;
  std::function<void()> wake_;
  Statistics statistics_;
  size_t synced_ = 0;
  std::map<int64_t, WatchLink> ready_;  // by next_revision; rings may be empty
  bool newest_first_ = false;           // which end of ready_ comes next
  std::deque<WatchStream*> closing_;
  WatchCatchUp* catch_up_ = nullptr;                         // the one under way
  int64_t long_main_ = 0;                                    // the last revision that came without its events
  std::vector<std::weak_ptr<LongRevision>> long_revisions_;  // that were handed out
  const std::shared_ptr<PageBudget> page_budget_;

  std::map<int64_t, size_t> owed_;  // the number of owed watchers, by next_revision
  int64_t released_ = -1;           // the highest revision given to release_compaction()
  // For the first revision in owed_ after released_. It holds the one before, for the previous pairs.
  std::unique_ptr<Store::Hold> hold_;

  struct Touched {
    WatchedRange* range = nullptr;
    std::vector<uint32_t> events;
  };
  std::vector<Touched> touched_;  // scratch of on_commit; the vectors keep their room
};

}  // namespace mvcc
