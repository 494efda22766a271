#include "mvcc/watch/watch_catch_up.h"

#include <algorithm>

#include "base/log.h"
#include "base/verify.h"
#include "mvcc/damaged_row.h"
#include "mvcc/pair_reader.h"
#include "mvcc/watch/watch_hub.h"
#include "mvcc/watch/watch_pages.h"
#include "storage/backend.h"
#include "storage/engine.h"
#include "wire/watch.h"

namespace mvcc {

namespace {
// Of the map that lives as long as a catch-up; who could guess it would gain nothing worth having.
constexpr uint64_t kMatcherSeed = 0x7761746368;
}  // namespace

WatchCatchUp::WatchCatchUp(WatchHub& hub) : hub_(hub), limits_(hub.limits_), matcher_(kMatcherSeed) {}

WatchCatchUp::~WatchCatchUp() {
  if (hub_.catch_up_ == this) hand_back();
}

// --- the core loop: begin ---------------------------------------------------------------------------------------------------

void WatchCatchUp::add(Watcher& watcher) {
  const uint8_t variant = watcher.flags & Watcher::kVariant;
  const auto [known, fresh] = same_.try_emplace(Same(watcher.entry, variant, watcher.next_revision), 0);
  if (fresh) {
    known->second = static_cast<uint32_t>(interests_.size());
    Interest& interest = interests_.emplace_back();
    interest.variant = variant;
    interest.next_revision = watcher.next_revision;
    matcher_.find_or_make(watcher.entry->range()).value.push_back(known->second);
    begin_ = interests_.size() == 1 ? watcher.next_revision : std::min(begin_, watcher.next_revision);
  }
  watcher.unlink();
  watcher.state = Watcher::State::kCatchUp;
  interests_[known->second].watchers.push_back(watcher);
}

void WatchCatchUp::start() {
  same_ = {};
  VERIFY(hub_.catch_up_ == nullptr);
  hub_.catch_up_ = this;
  take_view();
}

// Everything below end_ is in the view, everything from it on comes to record(). The walk begins at begin_.
void WatchCatchUp::take_view() {
  view_ = hub_.store_.backend().view();
  rows_.reset();
  rows_done_ = false;
  end_ = hub_.store_.current_revision() + 1;
  tail_.clear();
  tail_bytes_ = 0;
  tail_lost_ = false;
  phase_ = Phase::kRows;
  stop_ = kNoStop;
  if (hub_.long_main_ < begin_ || hub_.long_main_ >= end_) return;
  stop_ = hub_.long_main_;
  stops_at_long_ = true;
  if (stop_ == begin_) begin_long();  // At once, and without the other thread, which may be writing just those rows to disk.
}

void WatchCatchUp::record(int64_t main, std::span<const Event> events) {
  if (tail_lost_) return;
  for (const Event& event : events) {
    wire::KeyValue pair;
    VERIFY(wire::parse(*event.pair, pair));
    tail_bytes_ += event.pair->size();
    const bool is_create = !event.is_delete && event.create_revision == main;
    tail_.push_back({event.is_delete, is_create, pair.key, event.pair, event.prev, event.prev_pair, main});
  }
  if (tail_.size() > limits_.tail_events_max || tail_bytes_ > limits_.tail_bytes_max) lose_tail();
}

void WatchCatchUp::lose_tail() {
  tail_lost_ = true;
  tail_.clear();
  tail_bytes_ = 0;
}

// --- the other thread -------------------------------------------------------------------------------------------------------

void WatchCatchUp::read() {
  if (phase_ == Phase::kPrevRows) return read_prev_rows();
  while (!read_chunk()) {
  }
}

// The walk is to end before `main` this time: forgets what was collected, and begins anew.
void WatchCatchUp::stop_before(int64_t main, bool is_long) {
  stop_ = main;
  stops_at_long_ = is_long;
  rows_.reset();
  prev_events_.clear();
  for (Interest& interest : interests_) {
    interest.body.clear();
    interest.count = interest.revisions = 0;
  }
}

// False: it met a revision that fits in no chunk.
bool WatchCatchUp::read_chunk() {
  if (rows_ == nullptr) {
    rows_ = view_->iterate_outlines();  // the long values of keys that nobody watches are not read
    rows_->seek(RowKey({begin_, 0}, false).view());
  }
  const int64_t last = std::min(end_, stop_);
  const RowKey end({last, 0}, false);
  int64_t main = -1;
  size_t of_main = 0;
  chunk_bytes_ = 0;
  chunk_full_ = false;
  for (size_t rows = 0; rows_->valid() && rows_->key() < end.view(); rows_->next(), ++rows) {
    const std::optional<ParsedRowKey> parsed = parse_row_key(rows_->key());
    if (!parsed) continue;
    if (parsed->revision.main != main) {
      main = parsed->revision.main;
      chunk_end_ = main;
      of_main = 0;
      if (rows >= limits_.chunk_rows || chunk_bytes_ >= limits_.chunk_bytes || chunk_full_) return true;
    }
    if (++of_main > limits_.long_rows) {
      stop_before(main, /*is_long=*/true);
      return false;
    }
    match_row(parsed->revision, parsed->tombstone);
  }
  if (read_status_.ok()) read_status_ = rows_->status();
  rows_done_ = last == end_;
  chunk_end_ = last;
  return true;
}

bool WatchCatchUp::passes(const Interest& interest, int64_t main, bool is_delete) {
  if (interest.idle || main < interest.next_revision) return false;
  if ((interest.variant & (is_delete ? Watcher::kNoDelete : Watcher::kNoPut)) != 0) return false;
  return true;
}

bool WatchCatchUp::wants(Interest& interest, int64_t main, bool is_delete) {
  if (!passes(interest, main, is_delete)) return false;
  if (main != interest.last_main || interest.count == 0) {
    interest.last_main = main;
    if (++interest.revisions >= limits_.response_revisions) chunk_full_ = true;
  }
  ++interest.count;
  return true;
}

// Of the row that rows_ stands on, whole.
std::string_view WatchCatchUp::pair_for_watchers(const Revision& revision, bool tombstone, const wire::KeyValue& outline) {
  if (tombstone) {
    // The row has the key alone; a watcher gets the revision too.
    read_pair_ = wire::encode(wire::KeyValue{outline.key, 0, revision.main, 0, {}, 0});
  } else if (rows_->value_bytes() == rows_->value().size()) {
    return rows_->value();
  } else if (const base::Status read = rows_->read_value(&read_pair_); !read.ok()) {
    read_status_ = read;
  }
  return read_pair_;
}

void WatchCatchUp::match_row(const Revision& revision, bool tombstone) {
  wire::KeyValue pair;
  if (!wire::parse(rows_->value(), pair)) {
    read_status_ = report_damaged_row(hub_.store_, revision.main);
    return;
  }
  PrevEvent* with_prev = nullptr;
  std::string_view bytes;
  matcher_.visit(pair.key, [&](RangeMap<std::vector<uint32_t>>::Entry& entry) {
    for (const uint32_t i : entry.value) {
      Interest& interest = interests_[i];
      if (!wants(interest, revision.main, tombstone)) continue;
      if (bytes.empty()) bytes = pair_for_watchers(revision, tombstone, pair);
      if ((interest.variant & Watcher::kPrevKv) == 0) {
        const size_t before = interest.body.size();
        wire::append_watch_event(tombstone, bytes, nullptr, interest.body);
        chunk_bytes_ += interest.body.size() - before;
        continue;
      }
      if (with_prev == nullptr) {
        const bool is_create = !tombstone && pair.create_revision == revision.main;
        prev_events_.push_back({revision.main, tombstone, is_create, std::string(pair.key), std::string(bytes), {}, {}, {}});
        with_prev = &prev_events_.back();
      }
      with_prev->interests.push_back(i);
      chunk_bytes_ += 2 * bytes.size();
    }
  });
}

void WatchCatchUp::read_prev_rows() {
  std::vector<PrevEvent*> in_order;
  for (PrevEvent& event : prev_events_) {
    if (event.prev.main != 0) in_order.push_back(&event);
  }
  std::sort(in_order.begin(), in_order.end(), [](const PrevEvent* a, const PrevEvent* b) { return a->prev < b->prev; });
  PairReader pairs(*view_);
  for (PrevEvent* event : in_order) {
    if (const base::Result<bool> found = pairs.read(event->prev, &event->prev_pair); !found.ok()) {
      read_status_ = found.status();
      return;
    }
  }
  for (const PrevEvent& event : prev_events_) {
    const std::string_view prev = event.prev_pair;
    for (const uint32_t i : event.interests) {
      wire::append_watch_event(event.is_delete, event.pair, prev.empty() ? nullptr : &prev, interests_[i].body);
    }
  }
  prev_events_.clear();
}

// --- the core loop: what was read ---

bool WatchCatchUp::step() {
  if (!read_status_.ok()) {
    status_ = read_status_;
    hand_back();
    return true;
  }
  switch (phase_) {
    case Phase::kRows:
      prev_at_ = prev_bytes_ = 0;
      prev_main_ = -1;
      phase_ = prev_events_.empty() ? Phase::kDeliver : Phase::kPrevLookup;
      if (phase_ == Phase::kDeliver) after_chunk();
      break;
    case Phase::kPrevLookup:
      lookup_prevs();
      break;
    case Phase::kPrevRows:
    case Phase::kDeliver:
      after_chunk();
      break;
    case Phase::kLong:
      step_long();
      break;
    case Phase::kTail:
      step_tail();
      break;
    case Phase::kDone:
      break;
  }
  return phase_ == Phase::kDone;
}

// What the key had before, if that can still be read: as a range at the revision before would find it.
void WatchCatchUp::lookup_prevs() {
  const Store& store = hub_.store_;
  for (size_t left = limits_.prev_step; left > 0 && prev_at_ < prev_events_.size(); --left, ++prev_at_) {
    PrevEvent& event = prev_events_[prev_at_];
    if (std::exchange(prev_main_, event.main) != event.main) prev_bytes_of_main_ = 0;
    if (event.is_create || event.main - 1 < store.compact_revision()) continue;
    const KeyRecord* record = store.index().find(event.key);
    if (record == nullptr) continue;
    const std::optional<Located> before = record->find(event.main - 1);
    if (!before || before->version.tombstone) continue;
    event.prev = before->version.revision();
    const size_t bytes = event.interests.size() * before->version.size;
    prev_bytes_ += bytes;
    prev_bytes_of_main_ += bytes;
    if (prev_bytes_ <= limits_.prev_bytes) continue;
    stop_before(event.main, /*is_long=*/prev_bytes_of_main_ > limits_.prev_bytes / 2);
    phase_ = Phase::kRows;
    return;
  }
  if (prev_at_ == prev_events_.size()) phase_ = Phase::kPrevRows;
}

// Hands out what was collected. Who has no room keeps its revision and waits for its stream.
void WatchCatchUp::deliver(int64_t next_revision) {
  const int64_t current = hub_.store_.current_revision();
  for (Interest& interest : interests_) {
    if (interest.count > 0 && !interest.idle) {
      const auto body = std::make_shared<const std::string>(std::move(interest.body));
      for (WatchLink* at = interest.watchers.next; at != &interest.watchers;) {
        auto& watcher = static_cast<Watcher&>(*at);
        at = at->next;
        if (watcher.stream->sink == nullptr) continue;
        if (watcher.stream->sink->full()) {
          hub_.make_blocked(watcher, interest.next_revision);
        } else {
          hub_.send(watcher, current, body, interest.count);
        }
      }
    }
    interest.body = {};
    interest.count = interest.revisions = 0;
    interest.next_revision = std::max(interest.next_revision, next_revision);
    interest.idle = interest.watchers.alone();
  }
}

void WatchCatchUp::after_chunk() {
  deliver(chunk_end_);
  begin_ = chunk_end_;
  go_on();
}

// What lies below begin_ was handed out.
void WatchCatchUp::go_on() {
  ++chunks_;
  const bool idle = std::all_of(interests_.begin(), interests_.end(), [](const Interest& one) { return one.idle; });
  if (idle) return hand_back();
  if (!rows_done_ && begin_ == stop_) {
    if (stops_at_long_) return begin_long();
    stop_ = kNoStop;
  }
  if (chunks_ >= limits_.chunks_max && !rows_done_) return hand_back();
  phase_ = rows_done_ ? Phase::kTail : Phase::kRows;
  if (rows_done_) step_tail();
}

// --- the core loop: a revision that fits in no chunk ---

void WatchCatchUp::begin_long() {
  rows_.reset();
  const bool with_prevs = std::any_of(interests_.begin(), interests_.end(),
                                      [](const Interest& one) { return (one.variant & Watcher::kPrevKv) != 0 && !one.idle; });
  long_ = std::make_shared<LongRevision>(hub_.store_, view_, begin_, with_prevs, hub_.page_budget_);
  pages_.assign(interests_.size(), nullptr);
  phase_ = Phase::kLong;
}

void WatchCatchUp::step_long() {
  const base::Result<bool> more = long_->walk(limits_.long_step, [this](const LongRevision::Row& row) {
    matcher_.visit(row.key, [&](RangeMap<std::vector<uint32_t>>::Entry& entry) {
      for (const uint32_t i : entry.value) {
        const Interest& interest = interests_[i];
        if (!passes(interest, begin_, row.is_delete)) continue;
        if (pages_[i] == nullptr) {
          pages_[i] = std::make_shared<WatchPages>(long_, entry.range(), interest.variant, limits_.page_bytes);
        }
        pages_[i]->add(row);
      }
    });
  });
  if (!more.ok()) {
    status_ = more.status();
    return hand_back();
  }
  if (*more) return;
  deliver_long();
  long_.reset();
  pages_.clear();
  stop_ = kNoStop;
  rows_done_ = ++begin_ == end_;
  go_on();
}

void WatchCatchUp::deliver_long() {
  const int64_t current = hub_.store_.current_revision();
  hub_.long_revisions_.push_back(long_);
  for (size_t i = 0; i < interests_.size(); ++i) {
    Interest& interest = interests_[i];
    const std::shared_ptr<const WatchPages> pages = pages_[i];
    for (WatchLink* at = interest.watchers.next; pages != nullptr && at != &interest.watchers;) {
      auto& watcher = static_cast<Watcher&>(*at);
      at = at->next;
      if (watcher.stream->sink == nullptr) continue;
      if (watcher.stream->sink->full()) {
        hub_.make_blocked(watcher, begin_);
      } else {
        hub_.send(watcher, current, pages);
      }
    }
    interest.next_revision = std::max(interest.next_revision, begin_ + 1);
    interest.idle = interest.watchers.alone();
  }
}

void WatchCatchUp::step_tail() {
  if (tail_lost_) {
    // Too much was committed meanwhile: another walk, over that.
    if (chunks_ >= limits_.chunks_max || end_ < hub_.store_.compact_revision()) return hand_back();
    begin_ = end_;
    return take_view();  // Which may begin at a long revision.
  }
  rows_.reset();
  view_.reset();
  size_t events = 0, loads = 0;
  int64_t main = 0;
  chunk_bytes_ = 0;
  chunk_full_ = false;
  while (!tail_.empty()) {
    TailEvent& event = tail_.front();
    const bool enough = events >= limits_.tail_step || loads >= limits_.live_prev_loads_max ||
                        chunk_bytes_ >= limits_.chunk_bytes || chunk_full_;
    if (events > 0 && event.main != main && enough) break;
    main = event.main;
    ++events;
    bool looked = event.is_create || event.prev.main == 0;
    matcher_.visit(event.key, [&](RangeMap<std::vector<uint32_t>>::Entry& entry) {
      for (const uint32_t i : entry.value) {
        Interest& interest = interests_[i];
        if (!wants(interest, event.main, event.is_delete)) continue;
        const bool with_prev = (interest.variant & Watcher::kPrevKv) != 0 && !event.is_create;
        if (with_prev && !looked && event.prev_pair == nullptr) {
          looked = true;
          ++loads;
          event.prev_pair = hub_.store_.load_pair(event.prev);  // Null if a compaction took it.
        }
        const std::string_view prev = with_prev && event.prev_pair != nullptr ? *event.prev_pair : std::string_view();
        const size_t before = interest.body.size();
        wire::append_watch_event(event.is_delete, *event.pair, prev.empty() ? nullptr : &prev, interest.body);
        chunk_bytes_ += interest.body.size() - before;
      }
    });
    tail_bytes_ -= event.pair->size();
    tail_.pop_front();
  }
  end_ = tail_.empty() ? hub_.store_.current_revision() + 1 : tail_.front().main;
  deliver(end_);
  if (tail_.empty()) finish();
}

// --- the core loop: the end ---

// Everybody has everything.
void WatchCatchUp::finish() {
  phase_ = Phase::kDone;
  hub_.catch_up_ = nullptr;
  for (Interest& interest : interests_) {
    while (!interest.watchers.alone()) hub_.make_synced(static_cast<Watcher&>(*interest.watchers.next));
  }
  if (hub_.has_work()) hub_.wake();
}

// The rest is for another catch-up.
void WatchCatchUp::hand_back() {
  phase_ = Phase::kDone;
  hub_.catch_up_ = nullptr;
  for (Interest& interest : interests_) {
    while (!interest.watchers.alone()) {
      hub_.make_ready(static_cast<Watcher&>(*interest.watchers.next), interest.next_revision);
    }
  }
}

}  // namespace mvcc
