#include "mvcc/watch/watch_pages.h"

#include <algorithm>
#include <array>
#include <optional>
#include <utility>

#include "base/varint.h"
#include "base/verify.h"
#include "mvcc/damaged_row.h"
#include "mvcc/pair_reader.h"
#include "mvcc/store.h"
#include "mvcc/watch/watcher.h"
#include "storage/backend.h"
#include "storage/damage.h"
#include "storage/engine.h"
#include "wire/watch.h"

namespace mvcc {

using base::Code;
using base::Result;
using base::Status;

namespace {

constexpr size_t kCallsPerView = 64;         // views are renewed, since each pins the pending batch of its moment
constexpr size_t kWindowGrowth = 1024;       // the first window has one page
constexpr size_t kWindowBudgetDivisor = 16;  // a window may always use this fraction of the budget
constexpr size_t kIdleWindows = 2;           // see Window::idle_windows
constexpr size_t kWaitsMax = 64;
constexpr size_t kAheadBytesMax = 1u << 20;  // of the keys of one read_ahead()
constexpr size_t kStepsPerJob = 16;          // on another thread
constexpr size_t kRowsPerCall = 2048, kPrevsPerCall = 512, kPrevsPerBatch = 32;
constexpr size_t kNotesPerRow = 2;        // notes that are processed in the time of one row
constexpr size_t kPageSlackBytes = 1024;  // spare capacity of a page, so that its buffer can be reused

// The pair of a delete event. The row itself has only the key.
wire::KeyValue tombstone_pair(std::string_view key, int64_t main) { return {key, 0, main, 0, {}, 0}; }

uint64_t take_varint(const std::string& bytes, size_t* at) {
  uint64_t value = 0;
  const char* next = bytes.data() + *at;
  VERIFY(base::take_varint(&next, bytes.data() + bytes.size(), &value));
  *at = static_cast<size_t>(next - bytes.data());
  return value;
}

// Zigzag encoding: small numbers of either sign stay small.
uint64_t zigzag_encode(int64_t distance) {
  return static_cast<uint64_t>(distance) << 1 ^ static_cast<uint64_t>(distance >> 63);
}
int64_t zigzag_decode(uint64_t encoded) { return static_cast<int64_t>(encoded >> 1) ^ -static_cast<int64_t>(encoded & 1); }

// Null: no such version.
const Version* find_version(const KeyRecord& record, Revision revision) {
  for (size_t at = record.versions(); at-- > 0 && record.version(at).revision() >= revision;) {
    if (record.version(at).revision() == revision) return &record.version(at);
  }
  return nullptr;
}

// Looks up keys that mostly ascend. Valid until the index changes.
class SequentialLookup {
 public:
  explicit SequentialLookup(const KeyIndex& index) : index_(index) {}
  const KeyRecord* find(std::string_view key) {
    if (at_.has_value() && at_->valid()) at_->next();
    if (!at_.has_value() || !at_->valid() || at_->record().key() != key) at_ = index_.lower_bound(key);
    return at_->valid() && at_->record().key() == key ? &at_->record() : nullptr;
  }
  // The record with this version among those just after the last one found, or null.
  const KeyRecord* find_next(Revision revision) {
    if (!at_.has_value()) return nullptr;
    KeyIndex::Cursor next = *at_;
    for (int steps = 0; next.valid() && steps < kStepsMax; ++steps) {
      next.next();
      if (!next.valid() || find_version(next.record(), revision) == nullptr) continue;
      at_ = next;
      return &next.record();
    }
    return nullptr;
  }

 private:
  static constexpr int kStepsMax = 4;  // skips keys that were deleted earlier
  const KeyIndex& index_;
  std::optional<KeyIndex::Cursor> at_;
};

}  // namespace

// --- LongRevision -----------------------------------------------------------------------------------------------------------

LongRevision::LongRevision(const Store& store, std::shared_ptr<const storage::View> view, int64_t main, bool with_prevs,
                           bool is_owed, std::shared_ptr<PageBudget> budget)
    : store_(store),
      main_(main),
      with_prevs_(with_prevs),
      is_owed_(is_owed),
      budget_(std::move(budget)),
      view_(std::move(view)) {}

LongRevision::~LongRevision() { budget_->spare = {}; }

// Any view has the rows until a compaction reaches the revision. From then on, the last view is kept.
Status LongRevision::open() {
  const bool renewable = store_.compact_revision() < main_;
  if (view_ != nullptr && (++open_calls_ % kCallsPerView != 0 || !renewable)) return {};
  if (!renewable) return Status(Code::kUnavailable, "etcdserver: the events were compacted before the client read them");
  rows_.reset();
  prevs_.reset();
  view_ = store_.backend().view();
  return {};
}

void LongRevision::release_if_idle() {
  if (!encoding_.expired() || std::exchange(used_, false)) return;
  for (const WatchPages* pages : pages_) {
    while (!pages->windows_.empty()) pages->release(pages->windows_.back().get());
  }
  budget_->spare = {};
  rows_.reset();
  prevs_.reset();
  if (store_.compact_revision() < main_) view_.reset();
}

void LongRevision::keep_rows() {
  if (view_ == nullptr && store_.trimmed_revision() < main_ && store_.compact_revision() >= main_)
    view_ = store_.backend().view();
}

storage::EngineIterator& LongRevision::rows_at(int64_t sub) {
  if (rows_ == nullptr) {
    rows_ = view_->iterate_outlines();
    rows_sub_ = -1;
  }
  if (rows_sub_ != sub) rows_->seek(RowKey({main_, sub}, false).view());
  return *rows_;
}

bool LongRevision::at_row() const { return rows_->valid() && rows_->key() < RowKey({main_ + 1, 0}, false).view(); }

void LongRevision::append_note(const Prev& prev) {
  if (prev.revision.main == 0) {
    notes_ += '\0';
    return;
  }
  base::append_varint(notes_, zigzag_encode(prev.revision.main - end_.prev_main) + 1);
  base::append_varint(notes_, static_cast<uint64_t>(prev.revision.sub));
  base::append_varint(notes_, prev.bytes);
  base::append_varint(notes_, prev.deleted_key_bytes);
  end_.prev_main = prev.revision.main;
}

LongRevision::Prev LongRevision::take_note(Position* position) const {
  if (!with_prevs_) return {};
  const uint64_t distance = take_varint(notes_, &position->note);
  if (distance == 0) return {};
  position->prev_main += zigzag_decode(distance - 1);
  const auto sub = static_cast<int64_t>(take_varint(notes_, &position->note));
  const size_t bytes = take_varint(notes_, &position->note);
  return {{position->prev_main, sub}, bytes, take_varint(notes_, &position->note)};
}

// The rows usually belong to consecutive keys. Then they are taken from the index instead of the engine.
bool LongRevision::walk(size_t rows_max, const std::function<void(const Row&)>& visit) {
  SequentialLookup index(store_.index());
  if (!last_key_.empty()) (void)index.find(last_key_);
  for (; rows_max > 0; --rows_max) {
    while (!ahead_.empty() && ahead_.front().sub < end_.sub) ahead_.pop_front();
    if (const KeyRecord* record = index.find_next({main_, end_.sub})) {
      const Version& version = *find_version(*record, {main_, end_.sub});
      visit_row({end_, record->key(), version.tombstone != 0, version.size, 0}, record, visit);
      continue;
    }
    if (ahead_.empty()) {
      wants_read_ = !has_read_all_;
      return wants_read_;
    }
    const StoredRow& row = ahead_.front();
    end_.sub = row.sub;
    visit_row({end_, row.key, row.is_delete, row.pair_bytes, 0}, index.find(row.key), visit);
  }
  return true;
}

Status LongRevision::read_ahead(size_t rows_max) {
  wants_read_ = false;
  storage::EngineIterator& rows = rows_at(end_.sub);
  rows_sub_ = -1;
  for (size_t bytes = 0; at_row(); rows.next()) {
    const std::optional<ParsedRowKey> parsed = parse_row_key(rows.key());
    if (!parsed) continue;
    if (ahead_.size() >= rows_max || bytes >= kAheadBytesMax) {
      rows_sub_ = parsed->revision.sub;
      return {};
    }
    wire::KeyValue pair;
    if (!wire::parse(rows.value(), pair)) return report_damaged_row(store_, main_);
    ahead_.push_back({parsed->revision.sub, std::string(pair.key), parsed->tombstone, rows.value_bytes()});
    bytes += pair.key.size();
  }
  has_read_all_ = true;
  return rows.status();
}

// `record` belongs to the row's key; null if the index no longer has it.
void LongRevision::visit_row(Row row, const KeyRecord* record, const std::function<void(const Row&)>& visit) {
  if (row.is_delete) row.pair_bytes = wire::encoded_size(tombstone_pair(row.key, main_));
  if (with_prevs_) {
    Prev prev;
    // A put that follows a delete in the same revision creates the key, so it has no previous pair.
    const bool has_prevs = record != nullptr && main_ > (is_owed_ ? store_.trimmed_revision() : store_.compact_revision()) &&
                           (row.is_delete || record->find_before({main_, row.position.sub}).has_value());
    if (const std::optional<Located> before = has_prevs ? record->find(main_ - 1) : std::nullopt;
        before && !before->version.tombstone) {
      prev = {before->version.revision(), before->version.size, row.is_delete ? row.key.size() : 0};
      row.prev_bytes = prev.bytes;
    }
    append_note(prev);
  }
  visit(row);
  last_key_ = row.key;
  end_.note = notes_.size();
  ++end_.sub;
}

// --- WatchPages -------------------------------------------------------------------------------------------------------------

WatchPages::WatchPages(std::shared_ptr<LongRevision> revision, const RangeKey& range, uint8_t variant, size_t page_bytes)
    : revision_(std::move(revision)),
      begin_(range.begin),
      range_end_(range.range_end),
      variant_(variant),
      page_bytes_(page_bytes) {
  revision_->pages_.push_back(this);
}

WatchPages::~WatchPages() {
  while (!windows_.empty()) release(windows_.back().get());
  std::erase(revision_->pages_, this);
}

bool WatchPages::matches(std::string_view key, bool is_delete) const {
  return (variant_ & (is_delete ? Watcher::kNoDelete : Watcher::kNoPut)) == 0 && RangeKey{begin_, range_end_}.contains(key);
}

void WatchPages::add(const LongRevision::Row& row) {
  if (pages_.empty() || pages_.back().bytes >= page_bytes_) pages_.push_back({row.position});
  const size_t prev_bytes = (variant_ & Watcher::kPrevKv) != 0 ? row.prev_bytes : 0;
  const size_t bytes = wire::watch_event_size(row.is_delete, row.pair_bytes, prev_bytes);
  Page& page = pages_.back();
  if (!row.is_delete || prev_bytes == 0 || row.position.sub != page.begin.sub + static_cast<int64_t>(page.count)) {
    page.needs_no_rows = false;
  }
  page.bytes += bytes;
  ++page.count;
  bytes_ += bytes;
  ++count_;
}

// --- windows ---

// Null: no window has `page`, or the page was released.
WatchPages::Window* WatchPages::window_of(size_t page) const {
  for (const std::unique_ptr<Window>& window : windows_) {
    const bool has = window->begin <= page && page < window->end;
    if (has && (!window->is_encoded || window->bodies[page - window->begin] != nullptr)) return window.get();
  }
  return nullptr;
}

void WatchPages::release(Window& window, size_t page) const {
  if (window.bodies[page - window.begin] == nullptr) return;
  revision_->budget_->spare.push_back(std::move(window.bodies[page - window.begin]));
  revision_->budget_->used -= pages_[page].bytes;
}

void WatchPages::release(const Window* window) const {
  const auto found = std::ranges::find(windows_, window, &std::unique_ptr<Window>::get);
  for (size_t page = window->begin; page < window->end; ++page) release(**found, page);
  windows_.erase(found);
}

// Releases pages that all readers have passed, and idle windows. The window that ends at `page` is kept, because the next
// window's size derives from it.
void WatchPages::release_unneeded(size_t page) const {
  size_t lowest = pages_.size();
  for (const PageReader* reader : readers_) lowest = std::min(lowest, reader->at_);
  for (size_t i = windows_.size(); i-- > 0;) {
    Window& window = *windows_[i];
    if (window.idle_windows >= kIdleWindows || (window.end <= lowest && window.end != page)) {
      release(&window);
    } else if (window.is_encoded) {
      for (size_t passed = window.begin; passed < std::min(lowest, window.end); ++passed) release(window, passed);
    }
  }
}

std::shared_ptr<std::string> WatchPages::take_body(const Page& page) const {
  std::vector<std::shared_ptr<std::string>>& spare = revision_->budget_->spare;
  while (!spare.empty()) {
    std::shared_ptr<std::string> body = std::move(spare.back());
    spare.pop_back();
    if (body.use_count() > 1 || body->capacity() < page.bytes) continue;  // still being sent, or too small
    if (!page.needs_no_rows) body->clear();                               // otherwise it is fully overwritten
    return body;
  }
  auto body = std::make_shared<std::string>();
  body->reserve(std::max(page.bytes, page_bytes_ + kPageSlackBytes));
  return body;
}

// Starts a window at `page`, as large as the budget allows. Only a reader that consumed the whole previous window gets a large
// one. Null: other readers are about to free memory.
WatchPages::Window* WatchPages::begin_window(size_t page, bool may_wait) const {
  const auto before = std::ranges::find(windows_, page, [](const std::unique_ptr<Window>& window) { return window->end; });
  const size_t pages_max = before == windows_.end() ? 1 : ((*before)->end - (*before)->begin) * kWindowGrowth;
  release_unneeded(page);
  PageBudget& budget = *revision_->budget_;
  if (may_wait && budget.left() < budget.bytes_max / 4 * 3) return nullptr;
  const size_t bytes_max = std::max(budget.left(), budget.bytes_max / kWindowBudgetDivisor);
  auto window = std::make_unique<Window>();
  window->begin = window->end = page;
  window->position = pages_[page].begin;
  size_t bytes = 0, events = 0;
  while (window->end < std::min(page + pages_max, pages_.size()) && window_of(window->end) == nullptr) {
    const Page& next = pages_[window->end];
    if (bytes > 0 && bytes + next.bytes > bytes_max) break;
    window->bodies.push_back(take_body(next));
    bytes += next.bytes;
    events += next.count;
    ++window->end;
  }
  budget.spare = {};
  budget.used += bytes;
  if ((variant_ & Watcher::kPrevKv) != 0) window->gaps.reserve(events);
  for (const std::unique_ptr<Window>& other : windows_) ++other->idle_windows;
  return windows_.emplace_back(std::move(window)).get();
}

// Any thread.
Status WatchPages::encode(Window& window, size_t steps_max) const {
  Status done;
  for (; done.ok() && steps_max > 0 && (window.page < window.bodies.size() || !window.runs.empty()); --steps_max) {
    done = window.page < window.bodies.size() ? encode_events(window) : fill_gaps(window);
  }
  return done;
}

// Returns `status`. After an error the window is gone.
Status WatchPages::after_encoding(Window& window, const Status& status) const {
  if (!status.ok()) {
    release(&window);
    return storage::is_unreadable(status) ? unreadable(status) : status;
  }
  window.is_encoded = window.page == window.bodies.size() && window.runs.empty();
  if (window.is_encoded) std::vector<Gap>().swap(window.gaps);
  return {};
}

// Encodes the events, leaving gaps for the previous pairs.
Status WatchPages::encode_events(Window& window) const {
  LongRevision& revision = *revision_;
  const size_t first_gap = window.gaps.size();
  std::string full_pair;
  for (size_t left = kRowsPerCall; window.page < window.bodies.size() && left > 0; --left) {
    const Page& page = pages_[window.begin + window.page];
    if (page.needs_no_rows) {
      lay_out_deletes(window);
      left -= std::min(left - 1, page.count / kNotesPerRow);
      continue;
    }
    storage::EngineIterator& rows = revision.rows_at(window.position.sub);
    revision.rows_sub_ = -1;
    if (!revision.at_row()) return rows.status().ok() ? report_damaged_row(revision.store_, revision.main()) : rows.status();
    const std::optional<ParsedRowKey> parsed = parse_row_key(rows.key());
    if (!parsed) {
      rows.next();
      revision.rows_sub_ = window.position.sub;
      continue;
    }
    wire::KeyValue pair;
    if (!wire::parse(rows.value(), pair)) return report_damaged_row(revision.store_, revision.main());
    const LongRevision::Prev prev = revision.take_note(&window.position);
    window.position.sub = parsed->revision.sub + 1;
    if (matches(pair.key, parsed->tombstone)) {
      std::string_view bytes = rows.value();
      if (parsed->tombstone) {
        full_pair.clear();
        wire::append(tombstone_pair(pair.key, revision.main()), full_pair);
        bytes = full_pair;
      } else if (rows.value_bytes() != bytes.size()) {
        if (Status read = rows.read_value(&full_pair); !read.ok()) return read;
        bytes = full_pair;
      }
      std::string& body = *window.bodies[window.page];
      const size_t prev_bytes = (variant_ & Watcher::kPrevKv) != 0 ? prev.bytes : 0;
      wire::append_watch_event_with_room(parsed->tombstone, bytes, prev_bytes, body);
      if (prev_bytes > 0) {
        window.gaps.push_back({prev.revision.main, static_cast<uint32_t>(prev.revision.sub), static_cast<uint32_t>(window.page),
                               static_cast<uint32_t>(body.size() - prev_bytes), static_cast<uint32_t>(prev_bytes), 0});
      }
      if (++window.events == page.count) {
        if (body.size() != page.bytes) return report_damaged_row(revision.store_, revision.main());
        ++window.page;
        window.events = 0;
      }
    }
    rows.next();
    revision.rows_sub_ = window.position.sub;
  }
  if (window.gaps.size() > first_gap) {
    std::sort(window.gaps.begin() + static_cast<ptrdiff_t>(first_gap), window.gaps.end());
    window.runs.push_back({static_cast<uint32_t>(first_gap), static_cast<uint32_t>(window.gaps.size())});
  }
  const auto later = [&window](const Window::Run& a, const Window::Run& b) { return window.gaps[b.at] < window.gaps[a.at]; };
  if (window.page == window.bodies.size()) std::make_heap(window.runs.begin(), window.runs.end(), later);
  return {};
}

// Computes the event positions of a page that needs no rows.
void WatchPages::lay_out_deletes(Window& window) const {
  const Page& page = pages_[window.begin + window.page];
  LongRevision::Position position = page.begin;
  size_t at = 0;
  for (size_t left = page.count; left > 0; --left) {
    const LongRevision::Prev prev = revision_->take_note(&position);
    at += wire::deletion_event_size(prev.deleted_key_bytes, revision_->main(), prev.bytes);
    window.gaps.push_back({prev.revision.main, static_cast<uint32_t>(prev.revision.sub), static_cast<uint32_t>(window.page),
                           static_cast<uint32_t>(at - prev.bytes), static_cast<uint32_t>(prev.bytes),
                           static_cast<uint32_t>(prev.deleted_key_bytes)});
  }
  VERIFY(at == page.bytes);
  window.bodies[window.page++]->resize(at);
  if (window.begin + window.page < pages_.size()) window.position = pages_[window.begin + window.page].begin;
}

// The remaining gap with the lowest revision. REQUIRES: there is one.
const WatchPages::Gap& WatchPages::take_gap(Window& window) {
  const auto later = [&window](const Window::Run& a, const Window::Run& b) { return window.gaps[b.at] < window.gaps[a.at]; };
  std::vector<Window::Run>& runs = window.runs;
  std::pop_heap(runs.begin(), runs.end(), later);
  const Gap& gap = window.gaps[runs.back().at];
  if (++runs.back().at == runs.back().end) {
    runs.pop_back();
  } else {
    std::push_heap(runs.begin(), runs.end(), later);
  }
  return gap;
}

Status WatchPages::fill_gaps(Window& window) const {
  LongRevision& revision = *revision_;
  if (revision.prevs_ == nullptr) revision.prevs_ = std::make_unique<PairReader>(*revision.view_);
  std::array<const Gap*, kPrevsPerBatch> gaps;
  std::array<PairReader::Target, kPrevsPerBatch> targets;
  for (size_t left = kPrevsPerCall / kPrevsPerBatch; left > 0 && !window.runs.empty(); --left) {
    size_t count = 0;
    for (; count < kPrevsPerBatch && !window.runs.empty(); ++count) {
      const Gap& gap = take_gap(window);
      gaps[count] = &gap;
      targets[count] = {{gap.main, gap.sub}, gap.bytes, window.bodies[gap.page]->data() + gap.at};
    }
    const Result<size_t> copied = revision.prevs_->copy({targets.data(), count});
    if (!copied.ok()) return copied.status();
    if (*copied < count) return report_damaged_row(revision.store_, gaps[*copied]->main);
    for (size_t i = 0; i < count; ++i) {
      const Gap& gap = *gaps[i];
      if (gap.deleted_key_bytes == 0) continue;
      // The key is the first field of a pair: tag, length, bytes.
      const size_t before_key = 1 + base::varint_size(gap.deleted_key_bytes);
      if (gap.bytes < before_key + gap.deleted_key_bytes) return report_damaged_row(revision.store_, gap.main);
      char* const prev = targets[i].to;
      wire::put_deletion_before(prev, gap.bytes, {prev + before_key, gap.deleted_key_bytes}, revision.main());
    }
  }
  return {};
}

// --- PageReader -------------------------------------------------------------------------------------------------------------

PageReader::PageReader(std::shared_ptr<const WatchPages> pages, size_t begin, size_t end)
    : pages_(std::move(pages)), at_(begin), end_(end) {
  for (size_t page = begin; page < end; ++page) bytes_ += pages_->page_bytes(page);
}

PageReader::PageReader(PageReader&& other) noexcept
    : pages_(other.pages_), at_(other.at_), end_(other.end_), bytes_(other.bytes_) {
  VERIFY(!other.is_registered_);
}

PageReader::~PageReader() {
  if (is_registered_) std::erase(pages_->readers_, this);
}

void PageReader::next(const Offload& offload, const Done& done) { advance(offload, kStepsPerJob, done); }

Result<WatchBody> PageReader::next() {
  VERIFY(pages_->revision_->encoding_.expired());
  const auto run_here = [](const std::function<void()>& work, const std::function<void()>& then) {
    work();
    then();
  };
  Result<WatchBody> page = WatchBody();
  advance(run_here, 1, [&page](Result<WatchBody> result) { page = std::move(result); });
  return page;
}

// A reader that asks for an unfinished page starts the next job on its window, or waits for the revision's running job.
void PageReader::advance(const Offload& offload, size_t steps_max, const Done& done) {
  VERIFY(!at_end());
  if (!std::exchange(is_registered_, true)) pages_->readers_.push_back(this);
  LongRevision& revision = *pages_->revision_;
  revision.used_ = true;
  WatchPages::Window* window = pages_->window_of(at_);
  if (const auto running = revision.encoding_.lock(); running != nullptr && (window == nullptr || !window->is_encoded)) {
    return running->push_back([done] { done(WatchBody()); });
  }
  if (window == nullptr) window = pages_->begin_window(at_, /*may_wait=*/waits_ < kWaitsMax);
  if (window == nullptr) {
    ++waits_;
    return done(WatchBody());
  }
  waits_ = 0;
  window->idle_windows = 0;
  if (window->is_encoded) return done(WatchBody(window->bodies[at_++ - window->begin]));
  if (const Status opened = revision.open(); !opened.ok()) return done(pages_->after_encoding(*window, opened));

  const auto waiters = std::make_shared<LongRevision::Waiters>();
  const auto status = std::make_shared<Status>();
  revision.encoding_ = waiters;
  // Only the completion owns the pages, so that they are destroyed on this thread.
  offload([pages = pages_.get(), window, steps_max, status] { *status = pages->encode(*window, steps_max); },
          [this, pages = pages_, window, status, waiters, done] {
            pages->revision_->encoding_.reset();
            Result<WatchBody> page = WatchBody();
            if (Status encoded = pages->after_encoding(*window, *status); !encoded.ok()) {
              page = std::move(encoded);
            } else if (window->is_encoded) {
              page = WatchBody(window->bodies[at_++ - window->begin]);
            }
            for (const std::function<void()>& wake : *waiters) wake();
            done(std::move(page));
          });
}

}  // namespace mvcc
