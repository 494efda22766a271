// Brings watchers that are behind up to the present: reads the rows from their revision on in a pinned view, on another thread,
// a chunk at a time, and hands out what is for them; then what was committed meanwhile, of which it keeps a bounded tail; then
// the watchers are synced. A chunk holds each event once. A response is encoded only for a stream that has room, and
// watchers that get the same events share it. A revision that fits in no chunk is measured, and its events are made as the
// streams take them (watch_pages.h). Memory: a chunk and the tail. Source of behaviour: etcd mvcc/watchable_store.go,
// syncWatchers.
//
// Only read() may run on another thread (task.h).
#pragma once

#include <absl/container/flat_hash_map.h>

#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <span>
#include <string>
#include <tuple>
#include <vector>

#include "mvcc/range_map.h"
#include "mvcc/store.h"
#include "mvcc/task.h"
#include "mvcc/watch/watcher.h"

namespace storage {
class EngineIterator;
class View;
}  // namespace storage
namespace wire {
struct KeyValue;
}

namespace mvcc {

class LongRevision;
class WatchHub;
class WatchPages;
struct WatchLimits;

class WatchCatchUp final : public Task {
 public:
  ~WatchCatchUp() override;
  bool wants_read() const override;
  void read() override;
  bool step() override;
  // Not ok: a row could not be read. The watchers that need it have ended, and the others wait for the next catch-up.
  const base::Status& status() const override { return read_status_; }

 private:
  friend class WatchHub;

  // Watchers that get the same bytes.
  struct Interest {
    uint8_t variant;
    int64_t next_revision;  // the first they have not got
    WatchLink watchers;     // the core loop's
    bool idle = false;      // nobody is left
    std::vector<uint32_t> events;  // collected and not handed out: positions in chunk_
    base::Status error;            // of a row that they need
  };
  struct ChunkEvent {
    int64_t main = 0;
    bool is_delete = false;
    bool is_create = false;
    std::string_view key;  // inside pair
    PairBytes pair;
    Revision prev;            // main 0: none
    PairBytes prev_pair;      // null: none, or not read
    bool wants_prev = false;  // a watcher gets it with the previous pair
  };
  enum class Phase { kRows, kPrevLookup, kPrevRows, kDeliver, kLong, kTail, kDone };

  explicit WatchCatchUp(WatchHub& hub);
  void add(Watcher& watcher);
  bool empty() const { return interests_.empty(); }
  void start();
  void record(int64_t main, std::span<const Event> events);
  // What follows the view is in the store, and nobody recorded it.
  void lose_tail();

  void take_view();
  bool read_chunk();
  void read_prev_rows();
  void stop_before(int64_t main, bool is_long);
  void fail_walk(const base::Status& cause);
  bool match_row(const Revision& revision, bool tombstone);
  PairBytes pair_for_watchers(const Revision& revision, bool tombstone, const wire::KeyValue& outline);
  static bool passes(const Interest& interest, int64_t main, bool is_delete);
  bool match(std::string_view key, int64_t main, bool is_delete);
  bool is_full_before(int64_t main) const;
  ChunkEvent& collect(ChunkEvent event);
  void clear_chunk();
  void lookup_prevs();
  std::shared_ptr<const std::string> encode(std::span<const uint32_t> events, bool with_prevs) const;
  size_t end_of_response(size_t begin) const;
  void deliver(int64_t next_revision);
  void deliver_part(size_t begin, size_t end, int64_t next_revision);
  void after_chunk();
  void go_on();
  void begin_long();
  void step_long();
  void deliver_long();
  void step_tail();
  void end_failed_watchers();
  void hand_back();
  void finish();

  WatchHub& hub_;
  const WatchLimits& limits_;
  bool has_owed_ = false;  // one of the watchers was owed its events at the start
  Phase phase_ = Phase::kRows;
  std::deque<Interest> interests_;
  RangeMap<std::vector<uint32_t>> matcher_;
  // While watchers are added: range, variant and revision to interest.
  using Same = std::tuple<const void*, uint8_t, int64_t>;
  absl::flat_hash_map<Same, uint32_t> same_;

  std::shared_ptr<const storage::View> view_;
  std::unique_ptr<storage::EngineIterator> rows_;
  int64_t begin_ = 0;  // everything below was handed out
  int64_t end_ = 0;    // first revision the view does not hold
  // Where the walk over the view stops on its way, and whether that revision fits in no chunk.
  static constexpr int64_t kNoStop = INT64_MAX;
  int64_t stop_ = kNoStop;
  bool stops_at_long_ = false;
  bool rows_done_ = false;
  base::Status read_status_;
  int64_t chunk_end_ = 0;  // what the chunk collected is complete below it
  std::vector<ChunkEvent> chunk_;
  size_t chunk_bytes_ = 0;
  bool chunk_has_prevs_ = false;  // a watcher wants a previous pair
  bool chunk_has_room_ = false;   // the last read() ended only because it had looked at enough rows
  size_t chunks_ = 0;
  size_t encoded_bytes_ = 0;       // of the chunk's responses
  std::vector<uint32_t> matches_;  // the interests that the last match() found
  size_t prev_at_ = 0;
  size_t prev_bytes_ = 0, prev_bytes_of_main_ = 0;  // of previous pairs found so far; of the last revision among them
  int64_t prev_main_ = -1;                          // that revision

  std::shared_ptr<LongRevision> long_;  // the one under way
  std::vector<std::shared_ptr<WatchPages>> pages_;  // by interest; null: nothing yet

  std::deque<ChunkEvent> tail_;
  size_t tail_bytes_ = 0;
  bool tail_lost_ = false;
};

}  // namespace mvcc
