#include "mvcc/range_sorter.h"

#include <algorithm>
#include <array>
#include <utility>

#include "base/bytes.h"
#include "base/fiber.h"
#include "base/rng.h"
#include "base/sort_as_go.h"
#include "base/verify.h"
#include "mvcc/read_cost.h"

namespace mvcc {
namespace {

constexpr uint32_t kCodeValueBytes = 12;
constexpr size_t kComparedBytesPerUnit = 8 * kBytesPerUnit;

std::string_view value_in(const std::string& pair) {
  wire::KeyValue parsed;
  VERIFY(wire::parse(pair, parsed));
  return parsed.value;
}

size_t common_prefix_bytes(std::string_view a, std::string_view b) {
  constexpr size_t kStride = 64;  // for memcmp, which is much faster than a loop over bytes
  size_t same = 0;
  while (same + kStride <= a.size() && a.substr(same, kStride) == b.substr(same, kStride)) same += kStride;
  return static_cast<size_t>(std::ranges::mismatch(a.substr(same), b.substr(same)).in1 - a.begin());
}

}  // namespace

RangeSorter::RangeSorter(const wire::RangeRequest& request, uint64_t pairs_expected, size_t kept_bytes_max, Load load)
    : target_(request.sort_target),
      descending_(request.sort_order == wire::SortOrder::kDescend),
      limit_(request.limit > 0 ? static_cast<uint64_t>(request.limit) : UINT64_MAX),
      pairs_expected_(pairs_expected),
      kept_bytes_max_(kept_bytes_max),
      load_(std::move(load)),
      keeps_all_(request.limit <= 0) {}

void RangeSorter::add(const KeyRecord* record, const Located& at, size_t response_bytes, Bytes encoded) {
  Item item{{at.version, record}, static_cast<uint32_t>(response_bytes), 0, 0, 0, nullptr};
  if (target_ == wire::SortTarget::kValue) {
    const std::string_view value = value_in(*encoded);
    if (reference_ == nullptr) {
      reference_ = encoded;
      reference_value_ = value;
    }
    item.set_code(value, reference_value_);
    if (item.value_bytes > item.coded_bytes()) item.encoded = std::move(encoded);
  } else if (target_ == wire::SortTarget::kVersion) {
    item.first = static_cast<uint64_t>(at.key_version);
  } else {
    item.first = static_cast<uint64_t>(target_ == wire::SortTarget::kCreate ? at.create_revision : at.version.main);
  }
  added_.push_back(std::move(item));
}

// --- comparing ---

void RangeSorter::Item::set_code(std::string_view value, std::string_view reference) {
  const auto shared = static_cast<uint32_t>(common_prefix_bytes(value, reference));
  const bool is_above = value.substr(shared, 1) > reference.substr(shared, 1);
  std::array<char, sizeof(uint32_t) + kCodeValueBytes> bytes{};
  value.copy(&bytes[sizeof(uint32_t)], kCodeValueBytes, shared);
  first = uint64_t{is_above ? UINT32_MAX - shared : shared} << 32 | base::load_be64(bytes.data());
  second = base::load_be64(&bytes[sizeof first]);
  value_bytes = static_cast<uint32_t>(value.size());
}

uint32_t RangeSorter::Item::coded_bytes() const {
  const auto place = static_cast<uint32_t>(first >> 32);
  return std::min(place, UINT32_MAX - place) + kCodeValueBytes;
}

std::string_view RangeSorter::value_of(const Item& item, Bytes* holder) {
  if (item.encoded != nullptr) return value_in(*item.encoded);
  base::Fiber::worked(read_units(item.pair.version.size));
  base::Result<Bytes> encoded = load_(item.pair);
  if (!encoded.ok()) {
    status_ = encoded.status();
    return {};
  }
  *holder = std::move(*encoded);
  return value_in(**holder);
}

// Counts work. False after a failure or a cancellation.
bool RangeSorter::may_go_on(size_t units) {
  base::Fiber::worked(units);
  if (status_.ok() && base::Fiber::cancelled()) status_ = base::Status(base::Code::kCancelled, "context canceled");
  return status_.ok();
}

// After a failure all pairs are equal, which ends any sort quickly.
bool RangeSorter::is_lower(const Item& a, const Item& b) {
  if (!may_go_on(1)) return false;
  if (a.first != b.first) return a.first < b.first;
  if (a.second != b.second) return a.second < b.second;
  const size_t shorter = std::min(a.value_bytes, b.value_bytes);
  if (shorter <= a.coded_bytes()) return a.value_bytes < b.value_bytes;  // One value is a prefix of the other.
  base::Fiber::worked(shorter / kComparedBytesPerUnit);
  Bytes a_holder, b_holder;
  const std::string_view a_value = value_of(a, &a_holder);
  return a_value < value_of(b, &b_holder);
}

// Gives codes that compare only among `ties`. They tell the reference, at least, from all other values.
void RangeSorter::recode(std::span<Item*> ties) {
  // Rows are cheapest to read in the order of their revisions.
  base::sort_as_go(ties, [this](const Item* a, const Item* b) {
    return may_go_on(1) && a->pair.version.revision() < b->pair.version.revision();
  });
  Bytes reference_holder, holder;
  // As with the pivot of a quicksort, a fixed position would make some orderly inputs take quadratic time.
  const std::string_view reference = value_of(*ties[base::Rng(ties.size()).below(ties.size())], &reference_holder);
  for (Item* item : ties) {
    if (may_go_on(1)) item->set_code(value_of(*item, &holder), reference);
  }
}

// Replaces each code by the rank of the value, so that the final sort reads no values. That sort would read two for each
// comparison of equal codes.
void RangeSorter::rank_values() {
  std::vector<Item*> ranked;
  ranked.reserve(items_.size());
  for (Item& item : items_) ranked.push_back(&item);
  for (std::vector<std::span<Item*>> unsorted{ranked}; !unsorted.empty();) {
    std::span<Item*> rest = unsorted.back();
    unsorted.pop_back();
    base::sort_as_go(rest, [this](const Item* a, const Item* b) { return may_go_on(1) && a->code() < b->code(); });
    while (!rest.empty() && status_.ok()) {
      const Item& head = *rest.front();
      const auto differs = [&](const Item* item) { return may_go_on(1) && item->code() != head.code(); };
      const std::span<Item*> ties(rest.begin(), std::ranges::find_if(rest, differs));
      rest = rest.subspan(ties.size());
      if (ties.size() > 1 && head.value_bytes > head.coded_bytes()) {
        recode(ties);
        unsorted.push_back(ties);
        continue;
      }
      const auto rank = static_cast<uint64_t>(ties.data() - ranked.data());
      for (Item* item : ties) *item = {item->pair, item->response_bytes, 0, rank, 0, nullptr};
    }
  }
}

// --- selecting ---

void RangeSorter::keep(Item item) {
  if (item.encoded != nullptr && cached_bytes_ + item.encoded->size() > kept_bytes_max_) item.encoded.reset();
  if (item.encoded != nullptr) cached_bytes_ += item.encoded->size();
  items_.push_back(std::move(item));
}

// Keeps the item if it is among the best limit_ + 1 so far.
void RangeSorter::offer(Item item) {
  if (in_order_) {
    in_order_ = !last_ || !precedes(item, *last_);
    last_ = item;
  }
  if (items_.size() <= limit_) return keep(std::move(item));
  if (in_order_) return;
  if (!std::exchange(is_heap_, true)) std::make_heap(items_.begin(), items_.end(), order());
  if (!precedes(item, items_.front())) return;
  std::pop_heap(items_.begin(), items_.end(), order());
  if (items_.back().encoded != nullptr) cached_bytes_ -= items_.back().encoded->size();
  items_.pop_back();
  keep(std::move(item));
  std::push_heap(items_.begin(), items_.end(), order());
}

base::Status RangeSorter::process_added() {
  items_.reserve(keeps_all_ || limit_ >= pairs_expected_ ? pairs_expected_ : limit_ + 1);
  for (Item& item : added_) keeps_all_ ? keep(std::move(item)) : offer(std::move(item));
  added_.clear();
  return status_;
}

bool RangeSorter::sort_heap_without_ties() {
  std::sort_heap(items_.begin(), items_.end(), order());
  const auto are_equal = [this](const Item& earlier, const Item& later) { return !precedes(earlier, later); };
  return std::adjacent_find(items_.begin(), items_.end(), are_equal) == items_.end();
}

base::Result<bool> RangeSorter::finish() {
  VERIFY(added_.empty());
  bool is_final = true;
  if (is_heap_) {
    is_final = sort_heap_without_ties();
  } else if (keeps_all_ || !in_order_) {  // Go's sort leaves input that is in order as it is.
    if (keeps_all_ && target_ == wire::SortTarget::kValue) rank_values();
    base::sort_as_go(items_, order(), std::min<uint64_t>(limit_, items_.size()));
  }
  if (!status_.ok()) return status_;
  if (is_final) return true;
  keeps_all_ = true;
  is_heap_ = false;
  items_.clear();
  cached_bytes_ = 0;
  return false;
}

RangeSorter::Sorted RangeSorter::result() const {
  Sorted sorted;
  const size_t wanted = std::min<uint64_t>(limit_, items_.size());
  sorted.more = items_.size() > wanted;
  sorted.pairs.reserve(wanted);
  for (size_t i = 0; i < wanted; ++i) {
    sorted.pairs.push_back(items_[i].pair);
    sorted.field_bytes += wire::kv_field_size(items_[i].response_bytes);
  }
  return sorted;
}

}  // namespace mvcc
