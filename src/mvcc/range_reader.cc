#include "mvcc/range_reader.h"

#include <algorithm>
#include <type_traits>
#include <utility>

#include "base/bytes.h"
#include "base/fiber.h"
#include "base/sort_as_go.h"
#include "base/verify.h"
#include "mvcc/pair_reader.h"
#include "mvcc/store.h"
#include "storage/backend.h"

namespace mvcc {
namespace {

// Clients ask again.
base::Status store_replaced() {
  return base::Status(base::Code::kUnavailable, "etcdserver: the member installed a snapshot during the read");
}

base::Status lacks_row(const Version& version) {
  return base::Status(base::Code::kDataLoss,
                      "the store lacks the row of revision " + std::to_string(version.main) + " that its index refers to");
}

base::Status nobody_waits() { return base::Status(base::Code::kCancelled, "context canceled"); }

using base::Fiber;
using base::Result;
using base::Status;
using wire::SortOrder;
using wire::SortTarget;

constexpr std::string_view kOpenEnd("\0", 1);
constexpr size_t kSortPrefixBytes = 16;
constexpr size_t kReadBytes = 256u << 10;  // in one step of read_all()
constexpr size_t kReadUnits = 5;           // of Fiber::worked(), a row
constexpr size_t kKeptBytesMax = 32u << 20;
// Rows that lie apart cost much more than rows side by side. The store keeps them, but for long answers, which would push out
// what others use.
constexpr size_t kKeptAnswerBytesMax = 1u << 20;
constexpr int64_t kNearRevisions = 8;
constexpr size_t kViewedPairsMin = 16;  // for fewer, a view costs more than it saves

size_t tail_size(bool more, int64_t count) {
  return wire::range_response_size({}, 0, more, count) - wire::range_response_size({}, 0, false, 0);
}

}  // namespace

KeyRange KeyRange::of(std::string_view key, std::string_view range_end) {
  return {key, range_end, range_end.empty(), range_end == kOpenEnd};
}

bool KeyRange::contains(std::string_view key) const {
  if (single) return key == begin;
  return key >= begin && (open_end || key < end);
}

// A pair of a sorted answer.
struct RangeReader::Item {
  Version version;
  const KeyRecord* record;  // null when pinned: it may go
  uint32_t bytes;           // as it will be answered
  uint32_t kept;            // its place in kept_, from 1 on; 0: not kept
  // What to sort by: the number in `first`; of a value its first 16 bytes.
  uint64_t first;
  uint64_t second;
};

const Version& RangeReader::version_of(const Item& item) { return item.version; }

RangeReader::RangeReader(const Store& store, const wire::RangeRequest& request, int64_t revision, Count count)
    : store_(store),
      at_(revision),
      count_what_(count),
      key_(request.key),
      range_end_(request.range_end),
      range_(KeyRange::of(key_, range_end_)),
      request_(request) {
  request_.key = key_;
  request_.range_end = range_end_;
  filtered_ = request.min_mod_revision != 0 || request.max_mod_revision != 0 || request.min_create_revision != 0 ||
              request.max_create_revision != 0;
  if (request.limit > 0) limit_ = static_cast<uint64_t>(request.limit);
  const bool by_key = request.sort_target < SortTarget::kVersion || request.sort_target > SortTarget::kValue;
  const bool ordered = request.sort_order >= SortOrder::kNone && request.sort_order <= SortOrder::kDescend;
  if (by_key) {
    if (request.sort_order == SortOrder::kDescend) mode_ = Mode::kDescending;
  } else if (ordered) {
    mode_ = Mode::kSorted;
  }
  strip_value_ = request.keys_only && request.sort_target == SortTarget::kValue;
  keys_only_ = request.keys_only && !strip_value_;
}

RangeReader::~RangeReader() {
  if (view_ != nullptr) std::erase(store_.readers_, this);
}

void RangeReader::pin() {
  VERIFY(view_ == nullptr);
  view_ = store_.backend().view();
  store_.readers_.push_back(this);
  for (Item& item : items_) item.record = nullptr;
}

// Whether what exists now is what exists at our revision.
bool RangeReader::at_present() const { return at_ >= store_.newest_; }

bool RangeReader::passes_filters(const Pair& pair) const {
  const int64_t mod = pair.at.version.main, created = pair.at.create_revision;
  return (request_.max_mod_revision == 0 || mod <= request_.max_mod_revision) &&
         (request_.min_mod_revision == 0 || mod >= request_.min_mod_revision) &&
         (request_.max_create_revision == 0 || created <= request_.max_create_revision) &&
         (request_.min_create_revision == 0 || created >= request_.min_create_revision);
}

// --- walking the index ---

// As KeyRecord::find(at_): the newest version answers it mostly.
std::optional<Located> RangeReader::find(const KeyRecord& record) const {
  if (record.newest.main > at_ || !record.live()) return record.find(at_);
  return Located{record.newest, record.created, record.key_version};
}

// The key that a walk came to, copied when it ends: until then nothing moves.
class RangeReader::LastKey {
 public:
  LastKey(Place* place, const KeyRange& range) : place_(place), range_(range) {}
  ~LastKey() {
    if (key_.data() == nullptr) return;
    VERIFY(range_.contains(key_));
    place_->started = true;
    place_->key.assign(key_);
  }
  LastKey(const LastKey&) = delete;
  LastKey& operator=(const LastKey&) = delete;
  void is(std::string_view key) const { key_ = key; }

 private:
  Place* const place_;
  const KeyRange& range_;
  mutable std::string_view key_;
};

// Hands the pairs behind `place` to `visit` until it returns false or `records_max` records were seen. True: the range is
// through.
template <class Visit>
bool RangeReader::walk(Place* place, size_t records_max, const Visit& visit) const {
  if (range_.single) {
    if (place->started) return true;
    place->started = true;
    const KeyRecord* record = store_.index().find(range_.begin);
    if (record != nullptr) {
      if (const std::optional<Located> at = record->find(at_)) {
        visit(Pair{record->key(), record, *at});
        return true;
      }
    }
    if (const auto saved = saved_.find(range_.begin); saved != saved_.end()) {
      visit(Pair{saved->first, nullptr, {saved->second.version, saved->second.created, saved->second.key_version}});
    }
    return true;
  }
  if (!range_.open_end && range_.end <= range_.begin) return true;
  return mode_ == Mode::kDescending ? walk_descending(place, records_max, visit) : walk_ascending(place, records_max, visit);
}

template <class Visit>
bool RangeReader::walk_ascending(Place* place, size_t records_max, const Visit& visit) const {
  KeyIndex::Cursor cursor = store_.index().lower_bound(place->started ? std::string_view(place->key) : range_.begin);
  if (place->started && cursor.valid() && cursor.record().key() == place->key) cursor.next();
  auto saved = place->started ? saved_.upper_bound(place->key) : saved_.lower_bound(range_.begin);
  const bool present = at_present();
  if (present && cursor.valid() && !cursor.record().live()) cursor.next_live();
  const LastKey last(place, range_);
  for (size_t seen = 0; seen < records_max; ++seen) {
    // Who knows how many pairs there are ends with the last one.
    const bool have_record = cursor.valid() && (measured_ || range_.contains(cursor.record().key()));
    const bool have_saved = saved != saved_.end() && range_.contains(saved->first);
    if (!have_record && !have_saved) return true;
    const int order = !have_saved ? -1 : !have_record ? 1 : cursor.record().key().compare(saved->first);
    std::optional<Located> at;
    Pair pair{};
    if (order <= 0) {
      const KeyRecord& record = cursor.record();
      at = find(record);
      pair = {record.key(), &record, {}};
      if (present) {
        cursor.next_live();
      } else {
        cursor.next();
      }
    }
    if (order >= 0) {
      if (!at) {
        at = Located{saved->second.version, saved->second.created, saved->second.key_version};
        pair = {saved->first, nullptr, {}};
      }
      ++saved;
    }
    last.is(pair.key);
    if (!at) continue;
    pair.at = *at;
    if (!visit(pair)) return false;
  }
  return false;
}

template <class Visit>
bool RangeReader::walk_descending(Place* place, size_t records_max, const Visit& visit) const {
  const bool from_end = !place->started && range_.open_end;
  const std::string_view limit = place->started ? std::string_view(place->key) : range_.end;
  KeyIndex::Cursor cursor = from_end ? store_.index().last() : store_.index().last_below(limit);
  auto saved = from_end ? saved_.end() : saved_.lower_bound(limit);  // one behind the next
  const LastKey last(place, range_);
  for (size_t seen = 0; seen < records_max; ++seen) {
    const bool have_record = cursor.valid() && cursor.record().key() >= range_.begin;
    const bool have_saved = saved != saved_.begin() && std::prev(saved)->first >= range_.begin;
    if (!have_record && !have_saved) return true;
    const int order = !have_saved ? -1 : !have_record ? 1 : -cursor.record().key().compare(std::prev(saved)->first);
    std::optional<Located> at;
    Pair pair{};
    if (order <= 0) {
      const KeyRecord& record = cursor.record();
      at = record.find(at_);
      pair = {record.key(), &record, {}};
      cursor.previous();
    }
    if (order >= 0) {
      --saved;
      if (!at) {
        at = Located{saved->second.version, saved->second.created, saved->second.key_version};
        pair = {saved->first, nullptr, {}};
      }
    }
    last.is(pair.key);
    if (!at) continue;
    pair.at = *at;
    if (!visit(pair)) return false;
  }
  return false;
}

// A compaction is about to drop versions of the record; a later one may drop more.
void RangeReader::save(const KeyRecord& record) {
  if (done_ || (measured_ && mode_ == Mode::kSorted) || !range_.contains(record.key())) return;
  if (measured_ && place_.started) {
    if (mode_ == Mode::kAscending ? record.key() <= place_.key : record.key() >= place_.key) return;
  }
  const std::optional<Located> at = record.find(at_);
  if (at) saved_.try_emplace(std::string(record.key()), Saved{at->version, at->create_revision, at->key_version});
}

// --- the size ---

// Bytes of the pair as it will be answered. Not for strip_value_, where that takes reading it.
Result<size_t> RangeReader::pair_bytes(const Pair& pair) const {
  if (!keys_only_) return size_t{pair.at.version.size};
  if (pair.at.version.has_lease) {
    const Result<PairBytes> bytes = encode(pair);
    return bytes.ok() ? Result<size_t>((*bytes)->size()) : bytes.status();
  }
  return wire::encoded_size(
      wire::KeyValue{pair.key, pair.at.create_revision, pair.at.version.main, pair.at.key_version, {}, 0});
}

// What the index's counts can tell; true if that is everything.
bool RangeReader::measure_by_counts() {
  if (!at_present() || range_.single) return false;
  const KeyIndex& index = store_.index();
  const bool empty = !range_.open_end && range_.end <= range_.begin;
  const uint64_t low_live = index.live_before(range_.begin);
  const uint64_t high_live = empty ? low_live : range_.open_end ? index.live() : index.live_before(range_.end);
  const uint64_t live = high_live - low_live;
  counted_ = true;
  count_ = static_cast<int64_t>(live);
  if (request_.count_only || live == 0) return true;
  if (filtered_ || keys_only_ || mode_ == Mode::kSorted) return false;
  const KeyIndex::Totals low = index.before(range_.begin);
  const KeyIndex::Totals high = range_.open_end ? index.totals() : index.before(range_.end);
  pairs_ = std::min(limit_, live);
  more_ = live > limit_;
  if (more_ && mode_ == Mode::kAscending) {
    field_bytes_ = index.first(low.live + limit_).bytes - low.bytes;
  } else if (more_) {
    field_bytes_ = high.bytes - index.first(high.live - limit_).bytes;
  } else {
    field_bytes_ = high.bytes - low.bytes;
  }
  return true;
}

void RangeReader::finish_measure() {
  stored_.reset();
  measured_ = true;
  size_ = field_bytes_ + tail_size(more_, count_);
  place_ = {};
  if (mode_ == Mode::kSorted) saved_.clear();
}

// Whether a step that only walks the index had to read so many rows that it ends here.
bool RangeReader::reads_enough(const Pair& pair, size_t* reads) const {
  return keys_only_ && pair.at.version.has_lease && ++*reads >= kReadStep;
}

Result<bool> RangeReader::measure() {
  if (dead_) return store_replaced();
  if (measured_) return true;
  if (!place_.started && !counted_ && measure_by_counts()) {
    finish_measure();
    return true;
  }
  Status status;
  size_t reads = 0;
  const bool count_on = !counted_ && count_what_ == Count::kRange;
  const auto visit = [&](const Pair& pair) {
    if (count_on) ++count_;
    if (request_.count_only || !passes_filters(pair)) return true;
    if (mode_ == Mode::kSorted) {
      status = collect(pair);
      return status.ok() && !reads_enough(pair, &reads);
    }
    if (pairs_ < limit_) {
      const Result<size_t> bytes = pair_bytes(pair);
      if (!bytes.ok()) {
        status = bytes.status();
        return false;
      }
      ++pairs_;
      field_bytes_ += wire::kv_field_size(*bytes);
      return !reads_enough(pair, &reads);
    }
    more_ = true;
    return count_on;
  };
  const bool by_value = mode_ == Mode::kSorted && request_.sort_target == SortTarget::kValue;
  const bool through = walk(&place_, by_value ? kReadStep : kMeasureStep, visit);
  if (!status.ok()) return status;
  const bool enough = !count_on && more_;
  if (!through && !enough) return false;
  if (mode_ == Mode::kSorted) {
    status = sort_items();
    if (!status.ok()) return status;
  }
  finish_measure();
  return true;
}

Status RangeReader::collect(const Pair& pair) {
  Item item{pair.at.version, view_ == nullptr ? pair.record : nullptr, 0, 0, 0, 0};
  switch (request_.sort_target) {
    case SortTarget::kVersion:
      item.first = static_cast<uint64_t>(pair.at.key_version);
      break;
    case SortTarget::kCreate:
      item.first = static_cast<uint64_t>(pair.at.create_revision);
      break;
    case SortTarget::kMod:
      item.first = static_cast<uint64_t>(pair.at.version.main);
      break;
    default: {
      Result<PairBytes> bytes = fetch(pair.record, pair.at.version);
      if (!bytes.ok()) return bytes.status();
      wire::KeyValue kv;
      VERIFY(wire::parse(**bytes, kv));
      char prefix[kSortPrefixBytes] = {};
      std::copy_n(kv.value.data(), std::min(kv.value.size(), kSortPrefixBytes), prefix);
      item.first = base::load_be64(prefix);
      item.second = base::load_be64(prefix + 8);
      kv.value = {};
      item.bytes = static_cast<uint32_t>(strip_value_ ? wire::encoded_size(kv) : (*bytes)->size());
      if (kept_bytes_ + (*bytes)->size() <= kKeptBytesMax) {
        kept_bytes_ += (*bytes)->size();
        kept_.push_back(std::move(*bytes));
        item.kept = static_cast<uint32_t>(kept_.size());
      }
      items_.push_back(item);
      return {};
    }
  }
  const Result<size_t> bytes = pair_bytes(pair);
  if (!bytes.ok()) return bytes.status();
  item.bytes = static_cast<uint32_t>(*bytes);
  items_.push_back(item);
  return {};
}

Status RangeReader::sort_items() {
  Status status;
  const auto full_value = [&](const Item& item) {
    if (item.kept == 0) Fiber::worked(kReadUnits);
    Result<PairBytes> bytes = item.kept != 0 ? Result<PairBytes>(kept_[item.kept - 1]) : fetch(item.record, item.version);
    wire::KeyValue kv;
    if (!bytes.ok()) {
      status = bytes.status();
      return std::string();
    }
    VERIFY(wire::parse(**bytes, kv));
    return std::string(kv.value);
  };
  const bool by_value = request_.sort_target == SortTarget::kValue;
  const auto less = [&](const Item& a, const Item& b) {
    Fiber::worked(1);
    if (a.first != b.first) return a.first < b.first;
    if (!by_value) return false;
    if (a.second != b.second) return a.second < b.second;
    return full_value(a) < full_value(b);
  };
  if (request_.sort_order == SortOrder::kDescend) {
    base::sort_as_go(items_, [&](const Item& a, const Item& b) { return less(b, a); });
  } else {
    base::sort_as_go(items_, less);
  }
  kept_ = {};
  const size_t wanted = std::min<uint64_t>(limit_, items_.size());
  more_ = items_.size() > wanted;
  items_.resize(wanted);
  pairs_ = items_.size();
  for (const Item& item : items_) field_bytes_ += wire::kv_field_size(item.bytes);
  return status;
}

// --- the bytes ---

Result<PairBytes> RangeReader::fetch(const KeyRecord* record, const Version& version) const {
  if (record != nullptr && (view_ == nullptr || store_.has_hot(*record, version))) return store_.load(*record, version);
  Result<PairBytes> bytes =
      view_ == nullptr ? PairBytes(store_.load_pair(version.revision())) : fetch_pinned(version.revision());
  if (bytes.ok() && (*bytes == nullptr || (*bytes)->size() != version.size)) return lacks_row(version);
  return bytes;
}

PairReader& RangeReader::stored() const {
  if (stored_ == nullptr) stored_ = std::make_unique<PairReader>(*view_);
  return *stored_;
}

// Null: not there.
Result<PairBytes> RangeReader::fetch_pinned(Revision revision) const {
  auto bytes = std::make_shared<std::string>();
  const Result<bool> found = stored().read(revision, bytes.get());
  if (!found.ok()) return found.status();
  return *found ? PairBytes(std::move(bytes)) : PairBytes();
}

namespace {

Result<PairBytes> without_value(Result<PairBytes> pair) {
  if (!pair.ok()) return pair;
  wire::KeyValue kv;
  VERIFY(wire::parse(**pair, kv));
  kv.value = {};
  return PairBytes(std::make_shared<const std::string>(wire::encode(kv)));
}

}  // namespace

Result<PairBytes> RangeReader::encode(const Pair& pair) const {
  if (!keys_only_) return fetch(pair.record, pair.at.version);
  if (pair.at.version.has_lease) return without_value(fetch(pair.record, pair.at.version));
  const wire::KeyValue kv{pair.key, pair.at.create_revision, pair.at.version.main, pair.at.key_version, {}, 0};
  return PairBytes(std::make_shared<const std::string>(wire::encode(kv)));
}

Result<PairBytes> RangeReader::encode(const Item& item) const {
  Result<PairBytes> bytes = fetch(item.record, item.version);
  return request_.keys_only ? without_value(std::move(bytes)) : bytes;
}

template <class Visit>
bool RangeReader::advance(size_t records_max, const Visit& visit) {
  VERIFY(measured_);
  const auto hand_on = [&](const auto& from) {
    ++produced_;
    return visit(from) && produced_ < pairs_;
  };
  if (mode_ == Mode::kSorted) {
    for (size_t left = records_max; left > 0 && produced_ < pairs_; --left) {
      if (!hand_on(items_[produced_])) break;
    }
  } else if (produced_ < pairs_) {
    const bool through =
        walk(&place_, records_max, [&](const Pair& pair) { return (filtered_ && !passes_filters(pair)) || hand_on(pair); });
    if (through) VERIFY(produced_ == pairs_);
  }
  return produced_ == pairs_;
}

template <class Get, class Sink>
Result<bool> RangeReader::produce(size_t records_max, const Get& get, const Sink& sink) {
  Status status;
  const bool through = advance(records_max, [&]<class From>(const From& from) {
    auto bytes = get(from);
    if (!bytes.ok()) {
      status = bytes.status();
      return false;
    }
    if constexpr (std::is_same_v<From, Pair>) {
      VERIFY(keys_only_ || (*bytes)->size() == from.at.version.size);
    } else {
      VERIFY((*bytes)->size() == from.bytes);
    }
    return sink(std::move(*bytes));
  });
  return status.ok() ? Result<bool>(through) : status;
}

Result<bool> RangeReader::read_keys(std::string* out, size_t bytes_max) {
  const size_t begin = out->size();
  return produce(
      kReadStep, [this](const auto& from) { return encode(from); },
      [&](const PairBytes& pair) {
        wire::append_kv_prefix(pair->size(), *out);
        out->append(*pair);
        return out->size() - begin <= bytes_max;
      });
}

// Whole pairs. The index knows their sizes, so all get their places first. Those that are not in memory are then read in the
// order of the writes.
Result<bool> RangeReader::read_rows(std::string* out, size_t bytes_max) {
  const size_t begin = out->size();
  size_t end = begin;
  wanted_.resize(std::min<uint64_t>(kReadStep, pairs_ - produced_));
  PairReader::Wanted* next = wanted_.data();
  const bool through = advance(kReadStep, [&]<class From>(const From& from) {
    const Version& version = version_of(from);
    *next++ = {from.record, version, end};
    end += wire::kv_field_size(version.size);
    return end - begin <= bytes_max;
  });
  out->resize(end);
  size_t stored = 0;
  for (PairReader::Wanted pair : std::span(wanted_.data(), next)) {
    char* const to = wire::put_kv_prefix(out->data() + pair.at, pair.version.size);
    if (pair.record != nullptr && store_.has_hot(*pair.record, pair.version)) {
      store_.hot(*pair.record).copy(to, pair.version.size);
    } else {
      pair.at = static_cast<size_t>(to - out->data());
      wanted_[stored++] = pair;
    }
  }
  wanted_.resize(stored);
  const Status status = read_stored(out);
  return status.ok() ? Result<bool>(through) : status;
}

Status RangeReader::read_stored(std::string* out) {
  if (wanted_.empty()) return {};
  const bool is_pinned = view_ != nullptr;
  if (!is_pinned && wanted_.size() < kViewedPairsMin) {
    for (const PairReader::Wanted& pair : wanted_) {
      store_.load(*pair.record, pair.version)->copy(out->data() + pair.at, pair.version.size);
    }
    return {};
  }
  const auto is_earlier = [](const PairReader::Wanted& a, const PairReader::Wanted& b) {
    return a.version.revision() < b.version.revision();
  };
  if (!std::is_sorted(wanted_.begin(), wanted_.end(), is_earlier)) std::sort(wanted_.begin(), wanted_.end(), is_earlier);
  const std::shared_ptr<const storage::View> view = is_pinned ? view_ : store_.backend().view();
  std::optional<PairReader> own;
  PairReader& pairs = is_pinned ? stored() : own.emplace(*view);
  const Result<size_t> copied = pairs.copy(wanted_, out->data());
  if (!copied.ok()) return copied.status();
  if (*copied < wanted_.size()) return lacks_row(wanted_[*copied].version);
  if (size_ > kKeptAnswerBytesMax) return {};
  int64_t last = 0;
  for (const PairReader::Wanted& pair : wanted_) {
    const bool is_near = pair.version.main - std::exchange(last, pair.version.main) <= kNearRevisions;
    if ((is_pinned && is_near) || pair.record == nullptr) continue;
    store_.keep_hot(*pair.record, pair.version, std::make_shared<const std::string>(*out, pair.at, pair.version.size));
  }
  return {};
}

Result<bool> RangeReader::read(std::string* out, size_t bytes_max) {
  VERIFY(!done_);
  if (dead_) return store_replaced();
  const Result<bool> through = request_.keys_only ? read_keys(out, bytes_max) : read_rows(out, bytes_max);
  if (!through.ok() || !*through) return through.ok() ? Result<bool>(true) : through;
  rest();
  wire::append_range_tail(more_, count_, *out);
  done_ = true;
  saved_.clear();
  return false;
}

void RangeReader::rest() {
  stored_.reset();
  wanted_ = {};
}

Result<bool> RangeReader::read_pairs(std::vector<PairBytes>* pairs, size_t bytes_max) {
  VERIFY(!done_);
  if (dead_) return store_replaced();
  size_t bytes = 0;
  const Result<bool> through = produce(
      kReadStep, [this](const auto& from) { return encode(from); },
      [&](PairBytes pair) {
        bytes += pair->size();
        pairs->push_back(std::move(pair));
        return bytes <= bytes_max;
      });
  rest();
  if (!through.ok()) return through;
  done_ = *through;
  return !done_;
}

Status RangeReader::measure_all() {
  for (;;) {
    const Result<bool> known = measure();
    if (!known.ok()) return known.status();
    if (*known) return {};
    Fiber::worked(kMeasureStep / 4);
    if (Fiber::cancelled()) return nobody_waits();
  }
}

Status RangeReader::read_all(std::vector<PairBytes>* pairs) {
  for (;;) {
    const size_t before = pairs->size();
    const Result<bool> more = read_pairs(pairs, kReadBytes);
    if (!more.ok()) return more.status();
    if (!*more) return {};
    Fiber::worked(kReadStep / 4 + (pairs->size() - before) * kReadUnits);
    if (Fiber::cancelled()) return nobody_waits();
  }
}

}  // namespace mvcc
