// The events of a revision that has too many to be held, as that of a transaction which deletes a million keys. Its rows are
// walked once, for the sizes; then the events are made as streams take them, in windows of many pages, which all who watch the
// same share. That costs some bytes a row and a bounded number of pages, however many watch and however slow they are: while
// nobody takes anything, no view of the store is held. Owner: core loop.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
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

// Encoded events (wire/watch.h), one after the other.
using WatchBody = std::shared_ptr<const std::string>;

// For the pages of all long revisions of a hub.
struct PageRoom {
  size_t bytes_max;
  size_t used = 0;
  // Of pages that everybody has, since the last window was begun: their memory serves the next.
  std::vector<std::shared_ptr<std::string>> spare;
  size_t left() const { return bytes_max - std::min(used, bytes_max); }
};

// The revision, for all who watch it.
class LongRevision {
 public:
  // Where a row is, and what is noted of it and of those behind it.
  struct Place {
    int64_t sub = 0;
    size_t note = 0;
    int64_t prev_main = 0;  // of the note before
  };
  struct Row {
    Place place;
    std::string_view key;
    bool is_delete = false;
    size_t pair_bytes = 0;  // as a watcher gets it
    size_t prev_bytes = 0;  // 0: there was none, or it is compacted
  };

  // `view` has the rows of `main`. `with_prevs`: somebody wants the pairs before. `store` outlives this.
  LongRevision(const Store& store, std::shared_ptr<const storage::View> view, int64_t main, bool with_prevs,
               std::shared_ptr<PageRoom> room);
  ~LongRevision();
  LongRevision(const LongRevision&) = delete;
  LongRevision& operator=(const LongRevision&) = delete;

  int64_t main() const { return main_; }
  // Visits the next rows, at most so many. False: that was the last. kDataLoss: a row is damaged.
  base::Result<bool> walk(size_t rows_max, const std::function<void(const Row&)>& visit);
  // A while has passed: gives back what can be had again, if nobody took a page in it.
  void rest();

 private:
  friend class PageReader;
  friend class WatchPages;
  // What a row replaced; main 0: nothing.
  struct Prev {
    Revision revision;
    size_t bytes = 0;
    size_t deleted_key_bytes = 0;  // 0: the row is a put
  };

  base::Status open();
  storage::EngineIterator& rows_at(int64_t sub);
  bool at_row() const;
  void visit_row(Row row, const KeyRecord* record, const std::function<void(const Row&)>& visit);
  void note(const Prev& prev);
  Prev take_note(Place* place) const;

  const Store& store_;
  const int64_t main_;
  const bool with_prevs_;
  const std::shared_ptr<PageRoom> room_;
  // What each row replaced, as numbers of variable length: 0, or the distance from the one before (folded, + 1), its sub, its
  // size, and the size of the key if the row deletes it.
  std::string notes_;
  Place end_;             // of the walk: no row behind it was visited
  std::string last_key_;  // of the row visited last

  std::shared_ptr<const storage::View> view_;  // null: given back
  std::unique_ptr<storage::EngineIterator> rows_;
  int64_t rows_sub_ = -1;  // rows_ stands on the first row from here on
  std::unique_ptr<PairReader> prevs_;
  size_t opened_ = 0;
  bool used_ = true;  // since rest()
  std::vector<const WatchPages*> pages_;
};

// Its events for watchers that get the same bytes.
class WatchPages {
 public:
  // `variant`: see Watcher::kVariant. A page ends with the event that reaches `page_bytes`.
  WatchPages(std::shared_ptr<LongRevision> revision, const RangeKey& range, uint8_t variant, size_t page_bytes);
  ~WatchPages();
  WatchPages(const WatchPages&) = delete;
  WatchPages& operator=(const WatchPages&) = delete;

  // REQUIRES: the next row that is for these watchers; before anybody reads.
  void add(const LongRevision::Row& row);

  uint64_t bytes() const { return bytes_; }
  size_t count() const { return count_; }  // events
  size_t pages() const { return pages_.size(); }
  size_t page_bytes(size_t page) const { return pages_[page].bytes; }

 private:
  friend class LongRevision;
  friend class PageReader;
  struct Page {
    LongRevision::Place begin;
    size_t bytes = 0;
    size_t count = 0;
    // Its events are those of successive rows, which delete: the notes and the pairs before have all that is in them.
    bool needs_no_rows = true;
  };
  // Where a pair before belongs.
  struct Gap {
    int64_t main;
    uint32_t sub;
    uint32_t page;  // of the window
    uint32_t at, bytes;
    uint32_t deleted_key_bytes;  // 0: the rest of the event is there
    bool operator<(const Gap& other) const { return main != other.main ? main < other.main : sub < other.sub; }
  };
  // Pages [begin, end), made together: pairs before are read in the order in which they were written, whatever that of the
  // keys, and the more of them at once, the nearer to each other they lie.
  struct Window {
    size_t begin, end;
    std::vector<std::shared_ptr<std::string>> bodies;  // null: not begun, or given up
    bool made = false;
    size_t since = 0;  // windows begun since somebody wanted a page of it
    // While it is made:
    size_t page = 0, events = 0;  // under way; of that page
    LongRevision::Place place;
    std::vector<Gap> gaps;
    struct Run {
      uint32_t at, end;
    };
    std::vector<Run> runs;  // ascending parts of gaps; then a heap, the one that goes on first in front
  };
  using Windows = std::vector<std::unique_ptr<Window>>;

  bool wants(std::string_view key, bool is_delete) const;
  Window* window_of(size_t page) const;
  std::shared_ptr<std::string> take_body(const Page& page) const;
  Window* begin_window(size_t page, bool may_wait) const;
  base::Result<bool> make(Window& window) const;
  base::Status find_events(Window& window) const;
  void lay_out(Window& window) const;
  static const Gap& take_gap(Window& window);
  base::Status fill_gaps(Window& window) const;
  void give_up(Window& window, size_t page) const;
  void give_up(const Window* window) const;
  void give_up_unwanted(size_t page) const;

  const std::shared_ptr<LongRevision> revision_;
  const std::string begin_, range_end_;
  const uint8_t variant_;
  const size_t page_bytes_;
  std::vector<Page> pages_;
  uint64_t bytes_ = 0;
  size_t count_ = 0;
  // What streams make of it on their way.
  mutable std::vector<const PageReader*> readers_;
  mutable Windows windows_;
};

// The way of one stream through pages [begin, end).
class PageReader {
 public:
  PageReader(std::shared_ptr<const WatchPages> pages, size_t begin, size_t end);
  PageReader(PageReader&& other) noexcept;  // REQUIRES: before next()
  ~PageReader();
  PageReader& operator=(PageReader&&) = delete;

  uint64_t bytes() const { return bytes_; }  // of all its pages
  bool at_end() const { return at_ == end_; }
  // The next page. Null: a bounded part of the work was done, another call goes on. kUnavailable: a compaction took what was
  // not read yet. REQUIRES: not at_end().
  base::Result<WatchBody> next();

 private:
  friend class WatchPages;
  const std::shared_ptr<const WatchPages> pages_;
  size_t at_;
  const size_t end_;
  uint64_t bytes_ = 0;
  bool known_ = false;  // to the others
  size_t waits_ = 0;    // for others, since it took a page
};

}  // namespace mvcc
