#include "mvcc/watch/watch_catch_up.h"

#include <absl/container/flat_hash_set.h>
#include <absl/types/span.h>

#include <algorithm>
#include <utility>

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
  has_owed_ = has_owed_ || watcher.is_owed;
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
  if (stop_ == begin_) begin_long();
}

void WatchCatchUp::record(int64_t main, std::span<const Event> events) {
  if (tail_lost_) return;
  for (const Event& event : events) {
    wire::KeyValue pair;
    VERIFY(wire::parse(*event.pair, pair));
    tail_bytes_ += event.pair->size();
    const bool is_create = !event.is_delete && event.create_revision == main;
    WatchHub::Previous previous = hub_.previous_of(main, event);
    tail_.push_back({main, event.is_delete, is_create, pair.key, event.pair, previous.revision, std::move(previous.pair)});
  }
  if (tail_.size() > limits_.tail_events_max || tail_bytes_ > limits_.tail_bytes_max) lose_tail();
}

void WatchCatchUp::lose_tail() {
  tail_lost_ = true;
  tail_.clear();
  tail_bytes_ = 0;
}

// --- the other thread -------------------------------------------------------------------------------------------------------

bool WatchCatchUp::wants_read() const {
  return phase_ == Phase::kRows || phase_ == Phase::kPrevRows || (phase_ == Phase::kLong && long_->wants_read());
}

void WatchCatchUp::read() {
  if (phase_ == Phase::kLong) {
    return fail_walk(long_->read_ahead(limits_.long_step));
  }
  if (phase_ == Phase::kPrevRows) return read_prev_rows();
  while (!read_chunk()) {
  }
}

// A row whose key is unknown is in the way of the watchers at which the walk began. Later ones may not need it.
void WatchCatchUp::fail_walk(const base::Status& cause) {
  if (cause.ok()) return;
  read_status_ = cause;
  for (Interest& interest : interests_) {
    if (interest.next_revision <= begin_) interest.error = unreadable(cause);
  }
}

// The walk is to end before `main` this time: forgets what was collected, and begins anew.
void WatchCatchUp::stop_before(int64_t main, bool is_long) {
  stop_ = main;
  stops_at_long_ = is_long;
  rows_.reset();
  rows_done_ = false;
  clear_chunk();
}

void WatchCatchUp::clear_chunk() {
  chunk_.clear();
  chunk_bytes_ = 0;
  chunk_has_prevs_ = false;
  for (Interest& interest : interests_) interest.events = {};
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
  chunk_has_room_ = false;
  for (size_t rows = 0; rows_->valid() && rows_->key() < end.view(); rows_->next(), ++rows) {
    const std::optional<ParsedRowKey> parsed = parse_row_key(rows_->key());
    if (!parsed) continue;
    if (parsed->revision.main != main) {
      main = parsed->revision.main;
      chunk_end_ = main;
      of_main = 0;
      chunk_has_room_ = rows >= limits_.chunk_rows;
      if (chunk_has_room_) return true;
    }
    if (++of_main > limits_.long_rows) {
      stop_before(main, /*is_long=*/true);
      return false;
    }
    if (!match_row(parsed->revision, parsed->tombstone)) return true;
  }
  fail_walk(rows_->status());
  rows_done_ = last == end_;
  chunk_end_ = last;
  return true;
}

bool WatchCatchUp::passes(const Interest& interest, int64_t main, bool is_delete) {
  if (interest.idle || main < interest.next_revision) return false;
  if ((interest.variant & (is_delete ? Watcher::kNoDelete : Watcher::kNoPut)) != 0) return false;
  return true;
}

// Finds the interests that want an event. False: there is none.
bool WatchCatchUp::match(std::string_view key, int64_t main, bool is_delete) {
  matches_.clear();
  matcher_.visit(key, [&](RangeMap<std::vector<uint32_t>>::Entry& entry) {
    for (const uint32_t i : entry.value) {
      if (passes(interests_[i], main, is_delete)) matches_.push_back(i);
    }
  });
  return !matches_.empty();
}

// Whether an event of revision `main` belongs to the next chunk.
bool WatchCatchUp::is_full_before(int64_t main) const {
  if (chunk_.empty() || chunk_.back().main == main) return false;
  return chunk_bytes_ >= limits_.chunk_bytes || chunk_.size() >= limits_.chunk_rows;
}

// Adds an event to the chunk, for the interests of the last match().
WatchCatchUp::ChunkEvent& WatchCatchUp::collect(ChunkEvent event) {
  for (const uint32_t i : matches_) {
    interests_[i].events.push_back(static_cast<uint32_t>(chunk_.size()));
    if ((interests_[i].variant & Watcher::kPrevKv) != 0 && !event.is_create) event.wants_prev = chunk_has_prevs_ = true;
  }
  chunk_bytes_ += (event.wants_prev ? 2 : 1) * event.pair->size() + matches_.size() * sizeof(uint32_t);
  return chunk_.emplace_back(std::move(event));
}

// Of the row that rows_ stands on, whole.
PairBytes WatchCatchUp::pair_for_watchers(const Revision& revision, bool tombstone, const wire::KeyValue& outline) {
  auto pair = std::make_shared<std::string>();
  if (tombstone) {
    // The row has the key alone; a watcher gets the revision too.
    wire::append(wire::KeyValue{outline.key, 0, revision.main, 0, {}, 0}, *pair);
  } else if (rows_->value_bytes() == rows_->value().size()) {
    *pair = rows_->value();
  } else if (const base::Status read = rows_->read_value(pair.get()); !read.ok()) {
    read_status_ = read;
    for (const uint32_t i : matches_) interests_[i].error = unreadable(read, outline.key);
  }
  return pair;
}

// False: the row begins the next chunk, or cannot be read. A full chunk ends only at a row for some watcher, so that the last
// response of a catch-up has the current revision.
bool WatchCatchUp::match_row(const Revision& revision, bool tombstone) {
  wire::KeyValue pair;
  if (!wire::parse(rows_->value(), pair)) {
    fail_walk(report_damaged_row(hub_.store_, revision.main));
    return false;
  }
  if (!match(pair.key, revision.main, tombstone)) return true;
  if (is_full_before(revision.main)) return false;
  const bool is_create = !tombstone && pair.create_revision == revision.main;
  ChunkEvent& event =
      collect({revision.main, tombstone, is_create, {}, pair_for_watchers(revision, tombstone, pair), {}, nullptr});
  if (event.wants_prev && wire::parse(*event.pair, pair)) event.key = pair.key;
  return read_status_.ok();
}

void WatchCatchUp::read_prev_rows() {
  std::vector<ChunkEvent*> in_order;
  for (ChunkEvent& event : chunk_) {
    if (event.prev.main != 0) in_order.push_back(&event);
  }
  std::sort(in_order.begin(), in_order.end(), [](const ChunkEvent* a, const ChunkEvent* b) { return a->prev < b->prev; });
  PairReader pairs(*view_);
  for (ChunkEvent* event : in_order) {
    auto pair = std::make_shared<std::string>();
    if (const base::Result<bool> found = pairs.read(event->prev, pair.get()); !found.ok()) {
      read_status_ = found.status();
      for (Interest& interest : interests_) {
        const bool has_event = std::ranges::binary_search(interest.events, static_cast<uint32_t>(event - chunk_.data()));
        if (has_event && (interest.variant & Watcher::kPrevKv) != 0) interest.error = unreadable(read_status_, event->key);
      }
      return;
    }
    if (!pair->empty()) event->prev_pair = std::move(pair);
  }
}

// --- the core loop: what was read ---

bool WatchCatchUp::step() {
  if (!read_status_.ok()) {
    end_failed_watchers();
    hand_back();
    return true;
  }
  switch (phase_) {
    case Phase::kRows:
      // Reads on before it responds, so that a short history comes in one response with the current revision, as from etcd.
      if (chunk_has_room_ && !chunk_.empty() && ++chunks_ < limits_.chunks_max) break;
      prev_at_ = prev_bytes_ = 0;
      prev_main_ = -1;
      phase_ = chunk_has_prevs_ ? Phase::kPrevLookup : Phase::kDeliver;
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
  for (size_t left = limits_.prev_step; left > 0 && prev_at_ < chunk_.size(); --left, ++prev_at_) {
    ChunkEvent& event = chunk_[prev_at_];
    if (std::exchange(prev_main_, event.main) != event.main) prev_bytes_of_main_ = 0;
    if (!event.wants_prev || event.main - 1 < hub_.oldest_revision(has_owed_)) continue;
    const KeyRecord* record = store.index().find(event.key);
    if (record == nullptr) continue;
    const std::optional<Located> before = record->find(event.main - 1);
    if (!before || before->version.tombstone) continue;
    event.prev = before->version.revision();
    const size_t bytes = before->version.size;
    prev_bytes_ += bytes;
    prev_bytes_of_main_ += bytes;
    if (prev_bytes_ <= limits_.prev_bytes) continue;
    stop_before(event.main, /*is_long=*/prev_bytes_of_main_ > limits_.prev_bytes / 2);
    phase_ = Phase::kRows;
    return;
  }
  if (prev_at_ == chunk_.size()) phase_ = Phase::kPrevRows;
}

WatchBody WatchCatchUp::encode(std::span<const uint32_t> events, bool with_prevs) const {
  auto body = std::make_shared<std::string>();
  for (const uint32_t at : events) {
    const ChunkEvent& event = chunk_[at];
    const bool with_prev = with_prevs && event.prev_pair != nullptr;
    const std::string_view prev = with_prev ? std::string_view(*event.prev_pair) : std::string_view();
    wire::append_watch_event(event.is_delete, *event.pair, with_prev ? &prev : nullptr, *body);
  }
  return body;
}

// How far the chunk's events from `begin` on fit into one response. The first revision always does.
size_t WatchCatchUp::end_of_response(size_t begin) const {
  size_t bytes = 0, revision_begin = begin;
  for (size_t at = begin; at < chunk_.size(); ++at) {
    const ChunkEvent& event = chunk_[at];
    if (event.main != chunk_[revision_begin].main) revision_begin = at;
    const size_t prev_bytes = event.wants_prev && event.prev_pair != nullptr ? event.prev_pair->size() : 0;
    bytes += wire::watch_event_size(event.is_delete, event.pair->size(), prev_bytes);
    if (bytes > limits_.response_bytes && revision_begin > begin) return revision_begin;
  }
  return chunk_.size();
}

// Hands out the chunk, which is complete below `next_revision`.
void WatchCatchUp::deliver(int64_t next_revision) {
  encoded_bytes_ = 0;
  size_t end = 0;
  do {
    const size_t begin = std::exchange(end, end_of_response(end));
    deliver_part(begin, end, end < chunk_.size() ? chunk_[end].main : next_revision);
  } while (end < chunk_.size());
  clear_chunk();
}

// A watcher that cannot be served now goes on later from its first event in this part of the chunk.
void WatchCatchUp::deliver_part(size_t begin, size_t end, int64_t next_revision) {
  const int64_t revision = next_revision - 1;
  absl::flat_hash_map<std::pair<bool, absl::Span<const uint32_t>>, WatchBody> bodies;  // by prev_kv and events
  absl::flat_hash_set<std::pair<const WatchStream*, const std::string*>> queued;
  for (Interest& interest : interests_) {
    const std::span<const uint32_t> events(std::lower_bound(interest.events.begin(), interest.events.end(), begin),
                                           std::lower_bound(interest.events.begin(), interest.events.end(), end));
    if (!events.empty()) {
      const bool with_prevs = (interest.variant & Watcher::kPrevKv) != 0;
      WatchBody& body = bodies[{with_prevs, absl::MakeConstSpan(events.data(), events.size())}];
      const int64_t first = chunk_[events.front()].main;
      for (WatchLink* at = interest.watchers.next; at != &interest.watchers;) {
        auto& watcher = static_cast<Watcher&>(*at);
        at = at->next;
        WatchStream& stream = *watcher.stream;
        if (stream.sink == nullptr) continue;
        if (stream.sink->full()) {
          hub_.make_blocked(watcher, first);
          if (!queued.contains({&stream, body.get()}) || (stream.held.watchers > 0 && stream.held.body != body)) continue;
          stream.held = {body, events.size(), revision, stream.held.watchers + 1};
          watcher.flags |= Watcher::kHeld;
        } else if (body == nullptr && encoded_bytes_ >= limits_.delivery_bytes) {
          hub_.make_ready(watcher, first);
        } else {
          if (body == nullptr) {
            body = encode(events, with_prevs);
            encoded_bytes_ += body->size();
          }
          if (!stream.sink->accepts(body)) {
            hub_.make_blocked(watcher, first);
            continue;
          }
          hub_.send(watcher, revision, body, events.size());
          queued.insert({&stream, body.get()});
        }
      }
    }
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
  long_ = std::make_shared<LongRevision>(hub_.store_, view_, begin_, with_prevs, has_owed_, hub_.page_budget_);
  pages_.assign(interests_.size(), nullptr);
  phase_ = Phase::kLong;
}

void WatchCatchUp::step_long() {
  const bool more = long_->walk(limits_.long_step, [this](const LongRevision::Row& row) {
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
  if (more) return;
  deliver_long();
  long_.reset();
  pages_.clear();
  stop_ = kNoStop;
  rows_done_ = ++begin_ == end_;
  go_on();
}

void WatchCatchUp::deliver_long() {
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
        hub_.send(watcher, begin_, pages);
      }
    }
    interest.next_revision = std::max(interest.next_revision, begin_ + 1);
    interest.idle = interest.watchers.alone();
  }
}

void WatchCatchUp::step_tail() {
  if (tail_lost_) {
    // Too much was committed meanwhile: another walk, over that.
    if (chunks_ >= limits_.chunks_max || end_ < hub_.oldest_revision(has_owed_)) return hand_back();
    begin_ = end_;
    return take_view();  // Which may begin at a long revision.
  }
  rows_.reset();
  view_.reset();
  size_t events = 0, loads = 0;
  int64_t main = 0;
  while (!tail_.empty()) {
    const ChunkEvent& event = tail_.front();
    const bool enough = events >= limits_.tail_step || loads >= limits_.live_prev_loads_max || is_full_before(event.main);
    if (events > 0 && event.main != main && enough) break;
    main = event.main;
    ++events;
    if (match(event.key, event.main, event.is_delete)) {
      ChunkEvent& collected = collect(event);
      if (collected.wants_prev && collected.prev.main != 0) {
        if (collected.prev_pair == nullptr) {
          ++loads;
          std::optional<PairBytes> cached = hub_.store_.try_load_pair(collected.prev);
          if (!cached) {  // It needs the disk, so the next step walks a view from end_ on.
            clear_chunk();
            return lose_tail();
          }
          collected.prev_pair = std::move(*cached);  // Null if a compaction took it.
        }
        if (collected.prev_pair != nullptr) chunk_bytes_ += collected.prev_pair->size();
      }
    }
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

void WatchCatchUp::end_failed_watchers() {
  for (Interest& interest : interests_) {
    while (!interest.error.ok() && !interest.watchers.alone()) {
      auto& watcher = static_cast<Watcher&>(*interest.watchers.next);
      hub_.make_compacted(watcher);
      if (watcher.stream->sink != nullptr) watcher.stream->sink->failed(watcher.id, interest.error);
    }
  }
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
