#include "mvcc/range_reader.h"

#include <algorithm>
#include <utility>

#include "base/fiber.h"
#include "base/no_wait.h"
#include "base/verify.h"
#include "mvcc/damaged_row.h"
#include "mvcc/pair_reader.h"
#include "mvcc/store.h"
#include "storage/backend.h"
#include "wire/reader.h"

namespace mvcc {
namespace {

// Clients ask again.
base::Status store_replaced() {
  return base::Status(base::Code::kUnavailable, "etcdserver: the member installed a snapshot during the read");
}

base::Status nobody_waits() { return base::Status(base::Code::kCancelled, "context canceled"); }

using base::Fiber;
using base::Result;
using base::Status;
using wire::SortOrder;
using wire::SortTarget;

constexpr std::string_view kOpenEnd("\0", 1);
constexpr int64_t kAllRows = kSubMax + 1;  // of a transaction
constexpr size_t kReadBytes = 256u << 10;  // in one step of read_all()
constexpr size_t kRecordsPerUnit = 4;
constexpr uint32_t kPrevKvsField = 3;  // of DeleteRangeResponse
constexpr uint64_t kSmallValueSortPairsMax = 256, kSmallValueSortBytesMax = 512u << 10;
constexpr uint64_t kSmallSortOutputPairsMax = 10'000;
constexpr size_t kOutlinePairBytesMin = 2048;  // a shorter pair is as fast to read whole
constexpr size_t kViewUnits = 20;
constexpr size_t kViewedPairsMin = 16;  // for fewer, a view costs more than it saves
constexpr size_t kIteratorBytes = 96u << 10;  // about what a PairReader holds
constexpr size_t kScatteredRows = 32;         // after so many lone rows, a list reads ahead
constexpr size_t kAheadPairsMin = 1024, kAheadBytesMin = 256u << 10;  // fewer rarely share a block

size_t tail_size(bool more, int64_t count) {
  return wire::range_response_size({}, 0, more, count) - wire::range_response_size({}, 0, false, 0);
}

// Whether the order differs from that of the index. Numbers that etcd does not know mean no sort.
bool needs_sort(const wire::RangeRequest& request) {
  return request.sort_target >= SortTarget::kVersion && request.sort_target <= SortTarget::kValue &&
         request.sort_order >= SortOrder::kNone && request.sort_order <= SortOrder::kDescend;
}

Result<wire::KeyValue> without_value(const Store& store, const Version& version, const std::string& pair) {
  Result<wire::KeyValue> parsed = parse_stored_pair(store, version.main, pair);
  if (!parsed.ok()) return unreadable(parsed.status());
  parsed->value = {};
  return parsed;
}

}  // namespace

KeyRange KeyRange::of(std::string_view key, std::string_view range_end) {
  return {key, range_end, range_end.empty(), range_end == kOpenEnd};
}

bool KeyRange::contains(std::string_view key) const {
  if (single) return key == begin;
  return key >= begin && (open_end || key < end);
}

KeyIndex::Totals totals_of(const KeyIndex& index, const KeyRange& range) {
  if (!range.open_end && range.end <= range.begin) return {};
  const KeyIndex::Totals low = index.before(range.begin), high = range.open_end ? index.totals() : index.before(range.end);
  return {high.live - low.live, high.bytes - low.bytes};
}

SortSize sort_size(const Store& store, const wire::RangeRequest& request, bool is_present) {
  if (!needs_sort(request) || request.count_only || request.range_end.empty()) return SortSize::kSmall;
  if (is_present) {
    const KeyIndex::Totals input = totals_of(store.index(), KeyRange::of(request.key, request.range_end));
    const bool is_small = request.sort_target == SortTarget::kValue
                              ? input.live <= kSmallValueSortPairsMax && input.bytes <= kSmallValueSortBytesMax
                              : input.live < RangeReader::kMeasureStep;
    if (is_small) return SortSize::kSmall;
    if (input.live <= kSmallSortOutputPairsMax) return SortSize::kLargeInput;
  }
  const bool is_limited = request.limit > 0 && static_cast<uint64_t>(request.limit) <= kSmallSortOutputPairsMax;
  return is_limited ? SortSize::kLargeInput : SortSize::kLargeOutput;
}

RangeReader::RangeReader(const Store& store, const wire::RangeRequest& request, int64_t revision, Count count)
    : store_(store),
      before_{revision, kAllRows},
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
  if (by_key) {
    if (request.sort_order == SortOrder::kDescend) mode_ = Mode::kDescending;
  } else if (needs_sort(request)) {
    mode_ = Mode::kSorted;
  }
  strip_value_ = request.keys_only && request.sort_target == SortTarget::kValue;
  keys_only_ = request.keys_only && !strip_value_;
}

RangeReader::~RangeReader() {
  if (!registered_) return;
  store_.readers_.erase(*registered_);
  if (store_.readers_.empty()) store_.dropped_.reset();
}

void RangeReader::detach(std::shared_ptr<const ReplacedIndex> replaced) {
  registered_.reset();
  replaced_ = std::move(replaced);
}

// Before each step.
Status RangeReader::resume() {
  if (view_ != nullptr) return {};
  if (replaced_ != nullptr) return store_replaced();
  if (registered_) pin();
  return {};
}

const KeyIndex& RangeReader::index() const { return replaced_ != nullptr ? replaced_->index : store_.index(); }

const DroppedVersions::Keys& RangeReader::dropped_keys() const {
  static const DroppedVersions::Keys none;
  const DroppedVersions* dropped = replaced_ != nullptr ? replaced_->dropped.get() : store_.dropped_.get();
  const bool is_affected = replaced_ != nullptr || before_.main <= store_.compact_revision();
  return dropped != nullptr && is_affected ? dropped->keys() : none;
}

void RangeReader::read_before(Revision next) {
  VERIFY(next.main == before_.main && !place_.started);
  before_ = next;
}

void RangeReader::follow(RangeReader& previous, uint64_t pairs_max) {
  if (keys_only_ || previous.replaced_ != nullptr) return;
  stream_pairs_max_ = pairs_max;
  ahead_pairs_max_ = previous.ahead_pairs_max_;
  if (previous.is_reading_ahead() || previous.ahead_end_ <= previous.produced_) return;
  ahead_ = std::move(previous.ahead_);
  ahead_end_ = previous.ahead_end_ - previous.produced_;
}

// Whether a pair that was read goes into the value cache.
bool RangeReader::keeps(const KeyRecord* record, const Version& version) {
  if (is_admitted_ == false || record == nullptr || record->hot != 0 || !record->is_newest(version)) return false;
  if (!is_admitted_.has_value()) {
    is_admitted_ =
        store_.admits_list(key_, range_end_, measured_ ? KeyIndex::Totals{pairs_, size_} : totals_of(index(), range_));
  }
  return *is_admitted_;
}

void RangeReader::keep_copy(const PairReader::Slot& pair, const char* bytes) {
  if (!keeps(pair.record, pair.version)) return;
  store_.keep_hot(*pair.record, pair.version, std::make_shared<const std::string>(bytes, pair.version.size));
}

void RangeReader::retain() {
  VERIFY(replaced_ == nullptr);
  if (!registered_) registered_ = store_.readers_.insert(store_.readers_.end(), this);
  // A compaction has come already, and waits for the caller's Store::Hold.
  if (view_ == nullptr && before_.main < store_.compact_revision()) use_view(store_.backend().view());
}

void RangeReader::pin() {
  retain();
  if (view_ == nullptr) use_view(store_.backend().view());
}

void RangeReader::use_view(std::shared_ptr<const storage::View> view) {
  rest();
  ahead_.reset();
  view_ = std::move(view);
}

// Whether what exists now is what exists at our revision.
bool RangeReader::at_present() const {
  return replaced_ == nullptr && before_.sub == kAllRows && before_.main >= store_.newest_;
}

SortSize RangeReader::sort_size() const {
  return measured_ ? SortSize::kSmall : mvcc::sort_size(store_, request_, at_present());
}

bool RangeReader::passes_filters(const Pair& pair) const {
  const int64_t mod = pair.at.version.main, created = pair.at.create_revision;
  return (request_.max_mod_revision == 0 || mod <= request_.max_mod_revision) &&
         (request_.min_mod_revision == 0 || mod >= request_.min_mod_revision) &&
         (request_.max_create_revision == 0 || created <= request_.max_create_revision) &&
         (request_.min_create_revision == 0 || created >= request_.min_create_revision);
}

// --- walking the index ---

// As KeyRecord::find_before(): the newest version answers it mostly.
std::optional<Located> RangeReader::find(const KeyRecord& record) const {
  if (record.newest.main >= before_.main || !record.live()) return record.find_before(before_);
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
    const KeyRecord* record = index().find(range_.begin);
    if (record != nullptr) {
      if (const std::optional<Located> at = find(*record)) {
        visit(Pair{record->key(), usable(record), *at});
        return true;
      }
    }
    if (const auto saved = dropped_keys().find(range_.begin); saved != dropped_keys().end()) {
      const std::optional<Located> at = DroppedVersions::find_before(saved->second, before_);
      if (at) visit(Pair{saved->first, nullptr, *at});
    }
    return true;
  }
  if (!range_.open_end && range_.end <= range_.begin) return true;
  return mode_ == Mode::kDescending ? walk_descending(place, records_max, visit) : walk_ascending(place, records_max, visit);
}

template <class Visit>
bool RangeReader::walk_ascending(Place* place, size_t records_max, const Visit& visit) const {
  KeyIndex::Cursor cursor = index().lower_bound(place->started ? std::string_view(place->key) : range_.begin);
  if (place->started && cursor.valid() && cursor.record().key() == place->key) cursor.next();
  const DroppedVersions::Keys& dropped = dropped_keys();
  auto saved = place->started ? dropped.upper_bound(place->key) : dropped.lower_bound(range_.begin);
  const bool present = at_present();
  if (present && cursor.valid() && !cursor.record().live()) cursor.next_live();
  const LastKey last(place, range_);
  const bool knows_count = measured_ && place != &ahead_place_;
  for (size_t seen = 0; seen < records_max; ++seen) {
    // Who knows how many pairs there are ends with the last one.
    const bool have_record = cursor.valid() && (knows_count || range_.contains(cursor.record().key()));
    const bool have_saved = saved != dropped.end() && range_.contains(saved->first);
    if (!have_record && !have_saved) return true;
    const int order = !have_saved ? -1 : !have_record ? 1 : cursor.record().key().compare(saved->first);
    std::optional<Located> at;
    Pair pair{};
    if (order <= 0) {
      const KeyRecord& record = cursor.record();
      at = find(record);
      pair = {record.key(), usable(&record), {}};
      if (present) {
        cursor.next_live();
      } else {
        cursor.next();
      }
    }
    if (order >= 0) {
      if (!at) {
        at = DroppedVersions::find_before(saved->second, before_);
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
  KeyIndex::Cursor cursor = from_end ? index().last() : index().last_below(limit);
  const DroppedVersions::Keys& dropped = dropped_keys();
  auto saved = from_end ? dropped.end() : dropped.lower_bound(limit);  // one behind the next
  const LastKey last(place, range_);
  for (size_t seen = 0; seen < records_max; ++seen) {
    const bool have_record = cursor.valid() && cursor.record().key() >= range_.begin;
    const bool have_saved = saved != dropped.begin() && std::prev(saved)->first >= range_.begin;
    if (!have_record && !have_saved) return true;
    const int order = !have_saved ? -1 : !have_record ? 1 : -cursor.record().key().compare(std::prev(saved)->first);
    std::optional<Located> at;
    Pair pair{};
    if (order <= 0) {
      const KeyRecord& record = cursor.record();
      at = find(record);
      pair = {record.key(), usable(&record), {}};
      cursor.previous();
    }
    if (order >= 0) {
      --saved;
      if (!at) {
        at = DroppedVersions::find_before(saved->second, before_);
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

// --- steps that need the disk (cold_rows.h) ---

RangeReader::Progress RangeReader::progress() const {
  Progress now{place_, std::nullopt, count_, pairs_, field_bytes_, sort_inputs_, produced_, more_};
  if (split_ != nullptr) now.split = *split_;
  return now;
}

void RangeReader::roll_back(Progress to) {
  rest();  // An iterator keeps the error of a refused read.
  if (sorter_ != nullptr) sorter_->forget_added();
  place_ = std::move(to.place);
  split_ = to.split ? std::make_unique<SplitPair>(std::move(*to.split)) : nullptr;
  count_ = to.count;
  pairs_ = to.pairs;
  field_bytes_ = to.field_bytes;
  sort_inputs_ = to.sort_inputs;
  produced_ = to.produced;
  more_ = to.more;
}

bool RangeReader::reads_values() const {
  return measured_ ? !request_.keys_only : mode_ == Mode::kSorted && request_.sort_target == SortTarget::kValue;
}

bool RangeReader::reads_outline(const Version& version) const {
  return !reads_values() && version.size >= kOutlinePairBytesMin;
}

void RangeReader::plan_fetch(size_t bytes_max, Overflow overflow) {
  cold_ = std::make_shared<ColdRows>();
  if (is_reading_ahead()) {
    for (const PairReader::Slot& pair : ahead_->next_step()) cold_->rows.push_back({pair.version});
    return;
  }
  const bool needs_values = reads_values();
  uint64_t left = measured_                ? std::min(pairs_, section_end_) - produced_
                  : mode_ == Mode::kSorted ? UINT64_MAX
                                           : limit_ - pairs_;
  size_t bytes = 0;
  // False: the step ends here.
  const auto add_row = [&](const KeyRecord* record, const Version& version) {
    const size_t size = needs_values ? version.size : 0;
    if (overflow == Overflow::kDeferred && bytes > 0 && size > kShortPairBytesMax && bytes + size > bytes_max) return false;
    bytes += size;
    if (record == nullptr || !store_.has_hot(*record, version)) cold_->rows.push_back({version, reads_outline(version)});
    return bytes <= bytes_max && cold_->rows.size() < kReadStep;
  };
  const auto add = [&](const auto& pair) {
    return (!needs_values && known_key(pair)) || add_row(record_of(pair), version_of(pair));
  };
  bool has_room = split_ == nullptr || (add_row(record_of(*split_), split_->version) && split_->offset == 0);
  if (measured_ && mode_ == Mode::kSorted) {
    for (uint64_t i = 0; has_room && i < std::min<uint64_t>(left, kReadStep); ++i) has_room = add(sorted_[produced_ + i]);
  } else if (has_room && left > 0) {
    Place place = place_;
    walk(&place, measured_ ? kReadStep : kMeasureStep,
         [&](const Pair& pair) { return !passes_filters(pair) || (add(pair) && --left > 0); });
  }
  std::sort(cold_->rows.begin(), cold_->rows.end(),
            [](const ColdRows::Row& a, const ColdRows::Row& b) { return a.version.revision() < b.version.revision(); });
  for (size_t i = 1; i < cold_->rows.size(); ++i) {
    scattered_fetches_ += cold_->rows[i].version.main - cold_->rows[i - 1].version.main > PairReader::kSameTableRevisions;
  }
}

std::shared_ptr<ColdRows> RangeReader::cold_rows() {
  if (cold_ == nullptr || cold_->is_fetched) return nullptr;
  cold_->view = view_ != nullptr ? view_ : store_.backend().view();
  return cold_;
}

PairBytes RangeReader::fetched(const Version& version) const {
  return cold_ != nullptr ? cold_->find(version) : nullptr;
}

// `step` does not pause. If one of its reads is refused, it discards its output, and runs a second time.
template <class Step>
Result<bool> RangeReader::run_step(size_t bytes_max, Overflow overflow, const Step& step) {
  if (!store_.has_fetcher() || (!fails_if_cold_ && !Fiber::inside() && view_ == nullptr)) return step();
  if (cold_ == nullptr) {
    Progress before = progress();
    {
      const base::NoWait no_wait;
      Result<bool> result = step();
      if (!base::NoWait::refused()) return result;
    }
    if (fails_if_cold_) return base::NoWait::error();
    roll_back(std::move(before));
    plan_fetch(bytes_max, overflow);
  }
  if (!cold_->is_fetched) {
    if (!Fiber::inside()) return base::NoWait::error();
    store_.wait_for(cold_rows());
    if (Fiber::cancelled()) return nobody_waits();
  }
  Result<bool> result = step();
  cold_.reset();
  return result;
}

// --- reading ahead (read_ahead.h) ---

// Before each step. True: reading ahead has taken the place of the step.
Result<bool> RangeReader::read_ahead() {
  if (view_ == nullptr || (cold_ != nullptr && !is_reading_ahead())) return false;
  const uint64_t position = measured_ ? produced_ : mode_ == Mode::kSorted ? sort_inputs_ : keys_only_ ? pairs_ : 0;
  if (ahead_ != nullptr && ahead_->is_ready() && position >= ahead_end_) {
    ahead_.reset();
    ahead_pairs_max_ = std::min(2 * ahead_pairs_max_, ReadAhead::kPairsMax);
  }
  const size_t scattered = scattered_fetches_ + (stored_ != nullptr ? stored_->scattered_pairs() : 0);
  if (ahead_ == nullptr && scattered >= kScatteredRows) begin_read_ahead(position);
  if (!is_reading_ahead()) return false;
  units_ += kStepUnits;
  return run_step(0, Overflow::kRead, [this]() -> Result<bool> {
    if (is_reading_ahead()) ahead_->is_planned() ? ahead_->read_step(cold_.get()) : plan_read_ahead();
    return true;
  });
}

void RangeReader::begin_read_ahead(uint64_t position) {
  const uint64_t end = measured_ ? std::max(pairs_, stream_pairs_max_) : mode_ == Mode::kSorted ? UINT64_MAX : limit_;
  const uint64_t pairs = std::min<uint64_t>(ahead_pairs_max_, end - position);
  const size_t bytes = (store_.options().sorted_value_bytes_max - store_.read_ahead_bytes_) / 2;
  if (pairs < kAheadPairsMin || bytes < kAheadBytesMin) return;
  stored_.reset();
  scattered_fetches_ = 0;
  ahead_ = std::make_unique<ReadAhead>(*view_, bytes, &store_.read_ahead_bytes_);
  ahead_place_ = place_;
  ahead_end_ = position;
  ahead_end_max_ = position + pairs;
}

void RangeReader::plan_read_ahead() {
  const bool is_sorted = measured_ && mode_ == Mode::kSorted;
  bool wants_more = true;
  const auto add = [&](const auto& pair) {
    const KeyRecord* const record = record_of(pair);
    const Version& version = version_of(pair);
    const bool is_read_whole =
        reads_values() ? version.size <= ReadAhead::kPairBytesMax : !reads_outline(version) && !known_key(pair);
    const bool is_left_out = !is_read_whole || (record != nullptr && store_.has_hot(*record, version));
    wants_more = (is_left_out || ahead_->add(version)) && ++ahead_end_ < ahead_end_max_;
    return wants_more;
  };
  const auto visit = [&](const Pair& pair) { return !passes_filters(pair) || add(pair); };
  if (is_sorted) {
    while (wants_more) add(sorted_[ahead_end_]);
  } else if (walk(&ahead_place_, kMeasureStep, visit)) {
    wants_more = false;
  }
  if (!wants_more) ahead_->finish_plan();
}

std::string_view RangeReader::read_earlier(const Version& version) const {
  return ahead_ != nullptr ? ahead_->find(version) : std::string_view();
}

// --- the size ---

// Bytes of the pair as it will be answered. Not for strip_value_, where that takes reading it.
Result<size_t> RangeReader::pair_bytes(const Pair& pair) const {
  if (!keys_only_) return size_t{pair.at.version.size};
  if (const std::optional<wire::KeyValue> key = known_key(pair)) return wire::encoded_size(*key);
  const Result<PairBytes> bytes = encode(pair);
  return bytes.ok() ? Result<size_t>((*bytes)->size()) : bytes.status();
}

Result<size_t> RangeReader::pair_bytes(const SortedPair& pair) const {
  if (!request_.keys_only) return size_t{pair.version.size};
  const Result<PairBytes> bytes = encode(pair);
  return bytes.ok() ? Result<size_t>((*bytes)->size()) : bytes.status();
}

// What the index's counts can tell; true if that is everything.
bool RangeReader::measure_by_counts() {
  if (!at_present() || range_.single) return false;
  const KeyIndex& keys = index();
  const bool empty = !range_.open_end && range_.end <= range_.begin;
  const uint64_t low_live = keys.live_before(range_.begin);
  const uint64_t high_live = empty ? low_live : range_.open_end ? keys.live() : keys.live_before(range_.end);
  const uint64_t live = high_live - low_live;
  counted_ = true;
  count_ = static_cast<int64_t>(live);
  if (request_.count_only || live == 0) return true;
  if (filtered_ || keys_only_ || mode_ == Mode::kSorted) return false;
  const KeyIndex::Totals low = keys.before(range_.begin);
  const KeyIndex::Totals high = range_.open_end ? keys.totals() : keys.before(range_.end);
  pairs_ = std::min(limit_, live);
  more_ = live > limit_;
  if (more_ && mode_ == Mode::kAscending) {
    field_bytes_ = keys.first(low.live + limit_).bytes - low.bytes;
  } else if (more_) {
    field_bytes_ = high.bytes - keys.first(high.live - limit_).bytes;
  } else {
    field_bytes_ = high.bytes - low.bytes;
  }
  return true;
}

void RangeReader::finish_measure() {
  rest();
  if (keys_only_) ahead_.reset();
  measured_ = true;
  size_ = field_bytes_ + (layout_ == Layout::kRange ? tail_size(more_, count_) : 0);
  place_ = {};
}

Result<bool> RangeReader::measure_briefly() {
  if (mvcc::sort_size(store_, request_, /*is_present=*/true) != SortSize::kSmall) return false;
  const Result<bool> known = measure();
  const bool sorts_again = known.ok() && !*known && !place_.started;  // see finish_sort()
  return sorts_again ? measure() : known;
}

// As in etcd, a sort target without an order or a filter sorts only the first `limit` + 1 keys.
bool RangeReader::sorter_has_all() const {
  return request_.sort_order == SortOrder::kNone && !filtered_ && sort_inputs_ > limit_;
}

// True: the range is through.
Result<bool> RangeReader::measure_step(bool count_on) {
  Status status;
  size_t visited = 0;
  begin_step();
  const auto visit = [&](const Pair& pair) {
    ++visited;
    if (count_on) ++count_;
    if (request_.count_only || !passes_filters(pair)) return true;
    if (mode_ == Mode::kSorted) {
      if (sorter_has_all()) return count_on;
      ++sort_inputs_;
      status = collect(pair);
      return status.ok() && step_has_room();
    }
    if (pairs_ < limit_) {
      const Result<size_t> bytes = pair_bytes(pair);
      if (!bytes.ok()) {
        status = bytes.status();
        return false;
      }
      ++pairs_;
      field_bytes_ += wire::kv_field_size(*bytes);
      return step_has_room();
    }
    more_ = true;
    return count_on;
  };
  const bool through = walk(&place_, kMeasureStep, visit);
  units_ += (through ? visited : kMeasureStep) / kRecordsPerUnit;
  return status.ok() ? Result<bool>(through) : status;
}

Result<bool> RangeReader::measure() {
  if (measured_) return true;
  if (Status resumed = resume(); !resumed.ok()) return resumed;
  if (!place_.started && !counted_ && measure_by_counts()) {
    finish_measure();
    return true;
  }
  if (const Result<bool> ahead = read_ahead(); !ahead.ok() || *ahead) return ahead.ok() ? Result<bool>(false) : ahead;
  const bool count_on = !counted_ && count_what_ == Count::kRange;
  // The walk holds a cursor, so it must not pause. The sorter does, afterwards.
  const Result<bool> through = run_step(kStepUnits * kBytesPerUnit, Overflow::kRead, [&] { return measure_step(count_on); });
  if (!through.ok()) return through;
  if (Status status = sorter_ != nullptr ? sorter_->process_added() : Status(); !status.ok()) return status;
  const bool enough = !count_on && (more_ || sorter_has_all());
  if (!*through && !enough) return false;
  if (sorter_ != nullptr) {
    const Result<bool> is_sorted = finish_sort();
    if (!is_sorted.ok() || !*is_sorted) return is_sorted;
  }
  finish_measure();
  return true;
}

Status RangeReader::collect(const Pair& pair) {
  if (sorter_ == nullptr) {
    sorter_ = std::make_unique<RangeSorter>(request_, counted_ ? static_cast<uint64_t>(count_) : 0,
                                            store_.options().sorted_value_bytes_max,
                                            [this](const SortedPair& again) { return fetch(record_of(again), again.version); });
  }
  Result<PairBytes> whole = request_.sort_target == SortTarget::kValue ? fetch(pair.record, pair.at.version) : PairBytes();
  if (!whole.ok()) return whole.status();
  Result<size_t> bytes = pair_bytes(pair);
  if (!bytes.ok()) return bytes.status();
  if (*whole != nullptr) {  // The sorter requires pairs that parse.
    const Result<wire::KeyValue> outline = without_value(store_, pair.at.version, **whole);
    if (!outline.ok()) return outline.status();
    if (strip_value_) bytes = wire::encoded_size(*outline);
    if (keeps(pair.record, pair.at.version)) store_.keep_hot(*pair.record, pair.at.version, *whole);
  }
  sorter_->add(pair.record, pair.at, *bytes, std::move(*whole));
  return {};
}

// False: the sorter needs the pairs once more.
Result<bool> RangeReader::finish_sort() {
  ahead_.reset();
  const Result<bool> is_final = sorter_->finish();
  if (!is_final.ok()) return is_final;
  if (!*is_final) {
    counted_ = true;
    place_ = {};
    sort_inputs_ = 0;
    return false;
  }
  RangeSorter::Sorted sorted = sorter_->result();
  sorter_.reset();
  sorted_ = std::move(sorted.pairs);
  pairs_ = sorted_.size();
  field_bytes_ = sorted.field_bytes;
  more_ = sorted.more;
  return true;
}

// --- the bytes ---

// May leave the value out if reads_outline().
Result<PairBytes> RangeReader::fetch(const KeyRecord* record, const Version& version) const {
  const bool is_outline = reads_outline(version);
  units_ += is_outline ? kViewUnits : read_units(version.size);
  if (PairBytes pair = fetched(version)) return pair;
  if (const std::string_view pair = read_earlier(version); !pair.empty()) return std::make_shared<const std::string>(pair);
  if (record != nullptr && ((view_ == nullptr && !is_outline) || store_.has_hot(*record, version))) {
    return store_.load(*record, version);
  }
  Result<PairBytes> bytes =
      view_ != nullptr ? stored().read(version, is_outline) : PairReader(*store_.backend().view()).read(version, is_outline);
  if (!bytes.ok() || *bytes == nullptr) {
    return unreadable(bytes.ok() ? report_damaged_row(store_, version.main) : bytes.status(),
                      record != nullptr ? record->key() : std::string_view());
  }
  if (is_outline) units_ += (*bytes)->size() / kBytesPerUnit;
  return bytes;
}

PairReader& RangeReader::stored() const {
  if (stored_ == nullptr) stored_ = std::make_unique<PairReader>(*view_);
  return *stored_;
}

std::optional<wire::KeyValue> RangeReader::known_key(const Pair& pair) {
  const std::optional<int64_t> lease = known_lease(pair.record, pair.at.version);
  if (!lease) return std::nullopt;
  return wire::KeyValue{pair.key, pair.at.create_revision, pair.at.version.main, pair.at.key_version, {}, *lease};
}

std::optional<wire::KeyValue> RangeReader::known_key(const SortedPair& pair) const {
  const KeyRecord* const record = record_of(pair);
  if (record == nullptr) return std::nullopt;
  const std::optional<Located> at = find(*record);
  VERIFY(at.has_value());
  return known_key(Pair{record->key(), record, *at});
}

template <class From>
Result<PairBytes> RangeReader::encode(const From& pair) const {
  if (const std::optional<wire::KeyValue> key = request_.keys_only ? known_key(pair) : std::nullopt) {
    return PairBytes(std::make_shared<const std::string>(wire::encode(*key)));
  }
  Result<PairBytes> whole = fetch(record_of(pair), version_of(pair));
  if (!whole.ok() || !request_.keys_only) return whole;
  const Result<wire::KeyValue> key = without_value(store_, version_of(pair), **whole);
  if (!key.ok()) return key.status();
  return PairBytes(std::make_shared<const std::string>(wire::encode(*key)));
}

template <class Visit>
bool RangeReader::advance(size_t records_max, const Visit& visit) {
  VERIFY(measured_);
  const uint64_t end = std::min(pairs_, section_end_);
  const auto hand_on = [&](const auto& from) {
    ++produced_;
    return visit(from) && produced_ < end;
  };
  if (mode_ == Mode::kSorted) {
    for (size_t left = records_max; left > 0 && produced_ < end; --left) {
      if (!hand_on(sorted_[produced_])) break;
    }
  } else if (produced_ < end) {
    const bool through =
        walk(&place_, records_max, [&](const Pair& pair) { return (filtered_ && !passes_filters(pair)) || hand_on(pair); });
    if (through) VERIFY(produced_ == pairs_);
  }
  return produced_ == end;
}

template <class Sink>
Result<bool> RangeReader::produce(const Sink& sink) {
  Status status;
  begin_step();
  const bool through = advance(kReadStep, [&](const auto& from) {
    Result<PairBytes> bytes = encode(from);
    if (!bytes.ok()) {
      status = bytes.status();
      return false;
    }
    VERIFY(request_.keys_only || (*bytes)->size() == version_of(from).size);
    // Whole pairs are bounded by the sink, which counts their bytes.
    return sink(std::move(*bytes)) && (!request_.keys_only || step_has_room());
  });
  return status.ok() ? Result<bool>(through) : status;
}

Result<bool> RangeReader::read_keys(std::string* out, size_t bytes_max) {
  const size_t begin = out->size();
  return produce([&](const PairBytes& pair) {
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
  const auto fits = [&](const Version& version) {
    return version.size <= kShortPairBytesMax || end - begin + wire::kv_field_size(version.size) <= bytes_max;
  };
  if (split_ != nullptr && (split_->offset > 0 || !fits(split_->version))) return read_split(out, bytes_max);
  wanted_.resize(std::min<uint64_t>(kReadStep, pairs_ - produced_) + 1);
  PairReader::Slot* next = wanted_.data();
  const auto add = [&](const KeyRecord* record, const Version& version) {
    *next++ = {record, version, end};
    end += wire::kv_field_size(version.size);
  };
  if (const std::unique_ptr<SplitPair> postponed = std::move(split_)) add(record_of(*postponed), postponed->version);
  const bool through = advance(kReadStep, [&]<class From>(const From& from) {
    const KeyRecord* const record = record_of(from);
    const Version& version = version_of(from);
    if (!fits(version)) {
      split_ = std::make_unique<SplitPair>(SplitPair{std::string(record != nullptr ? record->key() : ""), version, 0, nullptr});
      return false;
    }
    add(record, version);
    return end - begin <= bytes_max;
  });
  if (split_ != nullptr && end == begin) return read_split(out, bytes_max);
  out->resize(end);
  size_t stored = 0;
  for (PairReader::Slot pair : std::span(wanted_.data(), next)) {
    char* const to = wire::put_kv_prefix(out->data() + pair.at, pair.version.size);
    if (layout_ == Layout::kDeletePrevKvs) (*out)[pair.at] = static_cast<char>(wire::bytes_tag(kPrevKvsField));
    if (pair.record != nullptr && store_.has_hot(*pair.record, pair.version)) {
      store_.hot(*pair.record).copy(to, pair.version.size);
    } else if (PairBytes ready = fetched(pair.version)) {
      ready->copy(to, pair.version.size);
      if (keeps(pair.record, pair.version)) store_.keep_hot(*pair.record, pair.version, std::move(ready));
    } else if (const std::string_view earlier = read_earlier(pair.version); !earlier.empty()) {
      earlier.copy(to, earlier.size());
      keep_copy(pair, to);
    } else {
      pair.at = static_cast<size_t>(to - out->data());
      wanted_[stored++] = pair;
    }
  }
  wanted_.resize(stored);
  const Status status = read_stored(out);
  return status.ok() ? Result<bool>(through && split_ == nullptr) : status;
}

// Only a compaction beyond what the reader sees can free the record or drop the version. It gives the reader a view first.
const KeyRecord* RangeReader::record_of(const SortedPair& pair) const {
  const bool is_overtaken = view_ != nullptr && before_ < Revision{store_.compact_revision(), kAllRows};
  return is_overtaken ? nullptr : usable(pair.record);
}

const KeyRecord* RangeReader::record_of(const SplitPair& pair) const {
  return pair.key.empty() ? nullptr : usable(index().find(pair.key));
}

Status RangeReader::load(SplitPair& pair) {
  const KeyRecord* record = record_of(pair);
  Result<PairBytes> bytes = fetch(record, pair.version);
  if (!bytes.ok()) return bytes.status();
  pair.bytes = std::move(*bytes);
  if (keeps(record, pair.version)) store_.keep_hot(*record, pair.version, pair.bytes);
  return {};
}

// The next slice of a pair that is larger than a call of read() may append.
Result<bool> RangeReader::read_split(std::string* out, size_t bytes_max) {
  SplitPair& pair = *split_;
  if (pair.bytes == nullptr) {
    if (Status loaded = load(pair); !loaded.ok()) return loaded;
  }
  const size_t begin = out->size();
  if (pair.offset == 0) {
    wire::append_kv_prefix(pair.version.size, *out);
    if (layout_ == Layout::kDeletePrevKvs) (*out)[begin] = static_cast<char>(wire::bytes_tag(kPrevKvsField));
  }
  const size_t room = bytes_max - std::min(bytes_max, out->size() - begin);
  const std::string_view slice = std::string_view(*pair.bytes).substr(pair.offset, std::max<size_t>(room, 1));
  out->append(slice);
  pair.offset += slice.size();
  if (pair.offset < pair.version.size) return false;
  split_.reset();
  return produced_ == std::min(pairs_, section_end_);
}

Status RangeReader::read_stored(std::string* out) {
  if (wanted_.empty()) return {};
  const bool is_pinned = view_ != nullptr;
  const auto read_singly = [&]() -> Status {
    for (const PairReader::Slot& pair : wanted_) {
      const Result<PairBytes> bytes = fetch(pair.record, pair.version);
      if (!bytes.ok()) return bytes.status();
      (*bytes)->copy(out->data() + pair.at, pair.version.size);
    }
    return {};
  };
  if (!is_pinned && wanted_.size() < kViewedPairsMin) return read_singly();
  const auto is_earlier = [](const PairReader::Slot& a, const PairReader::Slot& b) {
    return a.version.revision() < b.version.revision();
  };
  if (!std::is_sorted(wanted_.begin(), wanted_.end(), is_earlier)) std::sort(wanted_.begin(), wanted_.end(), is_earlier);
  const std::shared_ptr<const storage::View> view = is_pinned ? view_ : store_.backend().view();
  std::optional<PairReader> own;
  PairReader& pairs = is_pinned ? stored() : own.emplace(*view);
  const Result<size_t> copied = pairs.copy(wanted_, out->data());
  if (base::NoWait::refused()) return base::NoWait::error();
  if (!copied.ok() || *copied < wanted_.size()) {
    stored_.reset();  // Its iterator keeps the error.
    return read_singly();  // That error names the key.
  }
  for (const PairReader::Slot& pair : wanted_) keep_copy(pair, out->data() + pair.at);
  return {};
}

Result<bool> RangeReader::read(std::string* out, size_t bytes_max) {
  VERIFY(!done_);
  if (Status resumed = resume(); !resumed.ok()) return resumed;
  if (const Result<bool> ahead = read_ahead(); !ahead.ok() || *ahead) return ahead;
  const size_t begin = out->size();
  const Result<bool> through = run_step(bytes_max, Overflow::kDeferred, [&] {
    Result<bool> result = request_.keys_only ? read_keys(out, bytes_max) : read_rows(out, bytes_max);
    if (base::NoWait::refused()) out->resize(begin);
    return result;
  });
  if (!through.ok() || !*through) return through.ok() ? Result<bool>(true) : through;
  rest();
  if (produced_ == pairs_ && produced_ >= ahead_end_) ahead_.reset();
  if (layout_ == Layout::kRange) wire::append_range_tail(more_, count_, *out);
  done_ = produced_ == pairs_ && !will_rewind_;
  return false;
}

void RangeReader::rewind() {
  VERIFY(std::exchange(will_rewind_, false) && split_ == nullptr);
  trim(Trim::kBuffers);
  place_ = {};
  produced_ = 0;
}

Result<RangeReader::Section> RangeReader::begin_section(size_t bytes_max) {
  VERIFY(measured_ && layout_ == Layout::kRangePairs && split_ == nullptr && !filtered_);
  Section section;
  if (produced_ == 0 && field_bytes_ <= bytes_max) section = {pairs_, field_bytes_};
  Status status = resume();
  const auto has_room = [&] { return status.ok() && produced_ + section.pairs < pairs_ && section.bytes <= bytes_max; };
  const auto add = [&](const Result<size_t>& bytes) {
    status = bytes.status();
    if (bytes.ok()) section = {section.pairs + 1, section.bytes + wire::kv_field_size(*bytes)};
    return has_room() && step_has_room();
  };
  for (Place place = place_; has_room();) {
    const size_t before = units_;
    begin_step();
    if (mode_ == Mode::kSorted) {
      for (size_t left = kMeasureStep; left > 0 && add(pair_bytes(sorted_[produced_ + section.pairs]));) --left;
    } else {
      walk(&place, kMeasureStep, [&](const Pair& pair) { return add(pair_bytes(pair)); });
    }
    Fiber::worked(units_ - before + kMeasureStep / kRecordsPerUnit);
    if (Fiber::cancelled()) return nobody_waits();
  }
  if (!status.ok()) return status;
  section_end_ = produced_ + section.pairs;
  return section;
}

bool RangeReader::is_compacted() const { return before_.main < store_.finished_compact_revision(); }

size_t RangeReader::held_bytes() const {
  return (split_ != nullptr && split_->bytes != nullptr ? split_->bytes->size() : 0) +
         (stored_ != nullptr ? kIteratorBytes : 0) + wanted_.capacity() * sizeof(PairReader::Slot) +
         sorted_.capacity() * sizeof(SortedPair) + (cold_ != nullptr ? cold_->fetched_bytes() : 0) +
         (ahead_ != nullptr ? ahead_->bytes() : 0);
}

void RangeReader::trim(Trim level) {
  rest();
  scattered_fetches_ = 0;
  cold_.reset();
  if (std::exchange(ahead_, nullptr) != nullptr) ahead_pairs_max_ /= 2;
  if (split_ != nullptr) split_->bytes.reset();
  if (level >= Trim::kView && registered_ && before_.main > store_.compact_revision()) view_.reset();
  if (level < Trim::kOrder || sorted_.empty() || done_) return;
  sorted_ = std::vector<SortedPair>();
  measured_ = more_ = false;
  sort_inputs_ = 0;
  counted_ = true;
}

void RangeReader::rest() {
  if (stored_ != nullptr) scattered_fetches_ += stored_->scattered_pairs();
  stored_.reset();
  wanted_ = std::vector<PairReader::Slot>();
}

Result<bool> RangeReader::read_pairs(std::vector<PairBytes>* pairs, size_t bytes_max) {
  VERIFY(!done_);
  if (Status resumed = resume(); !resumed.ok()) return resumed;
  const size_t begin = pairs->size();
  const Result<bool> through = run_step(bytes_max, Overflow::kRead, [&] {
    size_t bytes = 0;
    Result<bool> result = produce([&](PairBytes pair) {
      bytes += pair->size();
      pairs->push_back(std::move(pair));
      return bytes <= bytes_max;
    });
    if (base::NoWait::refused()) pairs->resize(begin);
    return result;
  });
  rest();
  if (!through.ok()) return through;
  done_ = *through;
  return !done_;
}

Status RangeReader::measure_all() {
  for (;;) {
    const size_t before = units_;
    const Result<bool> known = measure();
    if (!known.ok()) return known.status();
    Fiber::worked(units_ - before);
    if (*known) return {};
    if (Fiber::cancelled()) return nobody_waits();
  }
}

Status RangeReader::read_all(std::vector<PairBytes>* pairs) {
  for (;;) {
    const size_t before = units_;
    const Result<bool> more = read_pairs(pairs, kReadBytes);
    if (!more.ok()) return more.status();
    Fiber::worked(units_ - before + (*more ? kReadStep / kRecordsPerUnit : 0));
    if (!*more) return {};
    if (Fiber::cancelled()) return nobody_waits();
  }
}

}  // namespace mvcc
