// Streams the events of a revision that is too large to hold in memory, such as a transaction that deletes a million keys. One
// scan of its rows computes the sizes. The events are then encoded on demand, in windows of many pages, which all watchers of
// the same range share. This costs a few bytes per row and a bounded number of pages, however many or slow the watchers are. No
// view of the store is held while no stream reads, unless the revision has been compacted. Owner: core loop.
//
// The rows are read on other threads, one job per revision at a time. That job alone uses the revision's view and iterators,
// and the encoding state of one window; meanwhile no window is begun or released.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "mvcc/range_map.h"
#include "mvcc/revision.h"

namespace storage {
class EngineIterator;
class View;
}  // namespace storage

namespace mvcc {

struct KeyRecord;
class PageReader;
class PairReader;
class Store;
class WatchPages;

// Concatenated encoded events (wire/watch.h).
using WatchBody = std::shared_ptr<const std::string>;

// The memory budget for the pages of all long revisions of a hub.
struct PageBudget {
  size_t bytes_max;
  size_t used = 0;
  // Buffers of fully delivered pages, which the next window reuses.
  std::vector<std::shared_ptr<std::string>> spare;
  size_t left() const { return bytes_max - std::min(used, bytes_max); }
};

// One large revision, shared by all its watchers.
class LongRevision {
 public:
  // The position of a row, and of its entry in notes_.
  struct Position {
    int64_t sub = 0;
    size_t note = 0;
    int64_t prev_main = 0;  // of the previous note
  };
  struct Row {
    Position position;
    std::string_view key;
    bool is_delete = false;
    size_t pair_bytes = 0;  // as sent to a watcher
    size_t prev_bytes = 0;  // 0: there is no previous pair, or it is compacted
  };

  // `view` has the rows of `main`. `with_prevs`: a watcher asked for prev_kv. `is_owed`: see watch_hub.h. `store` outlives
  // this object.
  LongRevision(const Store& store, std::shared_ptr<const storage::View> view, int64_t main, bool with_prevs, bool is_owed,
               std::shared_ptr<PageBudget> budget);
  ~LongRevision();
  LongRevision(const LongRevision&) = delete;
  LongRevision& operator=(const LongRevision&) = delete;

  int64_t main() const { return main_; }
  // Visits up to `rows_max` more rows; false at the end. Reads nothing: it stops early if it wants_read().
  bool walk(size_t rows_max, const std::function<void(const Row&)>& visit);
  bool wants_read() const { return wants_read_; }
  // Reads up to `rows_max` rows for walk(). Any thread. kDataLoss: a row is corrupt.
  base::Status read_ahead(size_t rows_max);
  // Call periodically. If no page was read since the last call, releases what can be recreated.
  void release_if_idle();
  // Call when a compaction is scheduled. If it reaches the revision, a view of the rows is kept from then on.
  void keep_rows();

 private:
  friend class PageReader;
  friend class WatchPages;
  // The version that a row replaced; main is 0 if there was none.
  struct Prev {
    Revision revision;
    size_t bytes = 0;
    size_t deleted_key_bytes = 0;  // 0: the row is a put
  };

  struct StoredRow {
    int64_t sub;
    std::string key;
    bool is_delete;
    size_t pair_bytes;
  };
  using Waiters = std::vector<std::function<void()>>;

  base::Status open();
  storage::EngineIterator& rows_at(int64_t sub);
  bool at_row() const;
  void visit_row(Row row, const KeyRecord* record, const std::function<void(const Row&)>& visit);
  void append_note(const Prev& prev);
  Prev take_note(Position* position) const;

  const Store& store_;
  const int64_t main_;
  const bool with_prevs_, is_owed_;
  const std::shared_ptr<PageBudget> budget_;
  // For each row, the version that it replaced, as varints: 0 for none, or the distance from the previous note's main (zigzag,
  // plus 1), the sub, the size, and the key's size if the row is a delete.
  std::string notes_;
  Position end_;          // where walk() continues
  std::string last_key_;  // of the last visited row
  std::deque<StoredRow> ahead_;
  bool wants_read_ = false, has_read_all_ = false;
  std::weak_ptr<Waiters> encoding_;  // not expired: another thread encodes a window, and these wait for it

  std::shared_ptr<const storage::View> view_;  // null: released
  std::unique_ptr<storage::EngineIterator> rows_;
  int64_t rows_sub_ = -1;  // rows_ is at the first row with at least this sub
  std::unique_ptr<PairReader> prevs_;
  size_t open_calls_ = 0;
  bool used_ = true;  // since the last release_if_idle()
  std::vector<const WatchPages*> pages_;
};

// The events of a long revision for all watchers that receive identical bytes.
class WatchPages {
 public:
  // `variant`: see Watcher::kVariant. A page ends with the event that reaches `page_bytes`.
  WatchPages(std::shared_ptr<LongRevision> revision, const RangeKey& range, uint8_t variant, size_t page_bytes);
  ~WatchPages();
  WatchPages(const WatchPages&) = delete;
  WatchPages& operator=(const WatchPages&) = delete;

  // Adds the next matching row. REQUIRES: no reader has started.
  void add(const LongRevision::Row& row);

  uint64_t bytes() const { return bytes_; }
  size_t count() const { return count_; }  // events
  size_t pages() const { return pages_.size(); }
  size_t page_bytes(size_t page) const { return pages_[page].bytes; }

 private:
  friend class LongRevision;
  friend class PageReader;
  struct Page {
    LongRevision::Position begin;
    size_t bytes = 0;
    size_t count = 0;
    // All events are deletes of consecutive rows, so the notes and previous pairs suffice to encode them.
    bool needs_no_rows = true;
  };
  // A place in a page that a previous pair must fill.
  struct Gap {
    int64_t main;
    uint32_t sub;
    uint32_t page;  // within the window
    uint32_t at, bytes;
    uint32_t deleted_key_bytes;  // 0: the rest of the event is already encoded
    bool operator<(const Gap& other) const { return main != other.main ? main < other.main : sub < other.sub; }
  };
  // Pages [begin, end), which are encoded together. Their previous pairs are read in revision order, not key order, so a larger
  // window makes the reads more sequential.
  struct Window {
    size_t begin, end;
    std::vector<std::shared_ptr<std::string>> bodies;  // null: not started, or released
    bool is_encoded = false;
    size_t idle_windows = 0;  // windows started since a page of this one was requested
    // State while the window is being encoded:
    size_t page = 0, events = 0;  // the current page, and its events so far
    LongRevision::Position position;
    std::vector<Gap> gaps;
    struct Run {
      uint32_t at, end;
    };
    std::vector<Run> runs;  // sorted runs of gaps; later a min-heap that merges them
  };
  using Windows = std::vector<std::unique_ptr<Window>>;

  bool matches(std::string_view key, bool is_delete) const;
  Window* window_of(size_t page) const;
  std::shared_ptr<std::string> take_body(const Page& page) const;
  Window* begin_window(size_t page, bool may_wait) const;
  base::Status encode(Window& window, size_t steps_max) const;
  base::Status after_encoding(Window& window, const base::Status& status) const;
  base::Status encode_events(Window& window) const;
  void lay_out_deletes(Window& window) const;
  static const Gap& take_gap(Window& window);
  base::Status fill_gaps(Window& window) const;
  void release(Window& window, size_t page) const;
  void release(const Window* window) const;
  void release_unneeded(size_t page) const;

  const std::shared_ptr<LongRevision> revision_;
  const std::string begin_, range_end_;
  const uint8_t variant_;
  const size_t page_bytes_;
  std::vector<Page> pages_;
  uint64_t bytes_ = 0;
  size_t count_ = 0;
  // State that readers change.
  mutable std::vector<const PageReader*> readers_;
  mutable Windows windows_;
};

// One stream's position in pages [begin, end).
class PageReader {
 public:
  PageReader(std::shared_ptr<const WatchPages> pages, size_t begin, size_t end);
  PageReader(PageReader&& other) noexcept;  // REQUIRES: next() was not called yet
  ~PageReader();
  PageReader& operator=(PageReader&&) = delete;

  uint64_t bytes() const { return bytes_; }  // of all its pages
  bool at_end() const { return at_ == end_; }
  // Another reader of the pages that are left.
  PageReader copy() const { return PageReader(pages_, at_, end_); }
  // Runs `work` on another thread, and then `done` on this one.
  using Offload = std::function<void(std::function<void()> work, std::function<void()> done)>;
  using Done = std::function<void(base::Result<WatchBody>)>;
  // Passes the next page to `done`, at once or later. Null: a bounded step of work was done; call again in a later turn.
  // kUnavailable: a compaction erased rows that were not read yet. REQUIRES: not at_end(); the reader lives until `done`.
  void next(const Offload& offload, const Done& done);
  // The same, on this thread. REQUIRES: no other thread works for the revision.
  base::Result<WatchBody> next();

 private:
  friend class WatchPages;
  void advance(const Offload& offload, size_t steps_max, const Done& done);

  const std::shared_ptr<const WatchPages> pages_;
  size_t at_;
  const size_t end_;
  uint64_t bytes_ = 0;
  bool is_registered_ = false;  // registered in WatchPages::readers_
  size_t waits_ = 0;            // times it waited for other readers since its last page
};

}  // namespace mvcc
