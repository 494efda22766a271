// Sorts the pairs of a Range by version, revision or value, in the order that etcd gives. Owner: core loop.
//
// With a limit of n it keeps only the best n + 1 pairs. They decide the result if the input was in order already, or if they
// all differ. Otherwise the order of equal pairs is that of Go's unstable sort, which depends on the whole input
// (base/sort_as_go.h): the sorter then asks for the input again and keeps 64 bytes for every pair, or 72 for a sort by value.
//
// Values are compared by a short code, because they need not fit into memory. It has the length of the prefix that a value
// shares with a reference value, and the next 12 bytes. So values differ in their codes even if they all begin alike:
//
//   reference  {"kind":"Pod","name":"m..."}
//   values     {"kind":"Lease"...   <   {"kind":"Pod","name":"a...   <   {"kind":"Pod","name":"x...   <   {"kind":"Secret"...
//   codes      9, 'Lease"...'           22, 'a...'                       max - 22, 'x...'                 max - 9, 'Secret"...'
//
// Values with equal codes get new ones from a reference among them.
//
//   do { for each step { add() the pairs in key order; process_added(); } } while (!finish());
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <tuple>
#include <vector>

#include "base/status.h"
#include "mvcc/index/key_record.h"
#include "wire/codec.h"

namespace mvcc {

struct SortedPair {
  Version version;
  const KeyRecord* record;  // null: unknown; a compaction may have freed it
};

class RangeSorter {
 public:
  using Bytes = std::shared_ptr<const std::string>;
  // Reads a whole pair.
  using Load = std::function<base::Result<Bytes>(const SortedPair&)>;

  // `pairs_expected`: a hint for the size of the input. REQUIRES: the target is not the key.
  // Values that may have to be compared in full stay in memory up to `kept_bytes_max`; the others are read again.
  RangeSorter(const wire::RangeRequest& request, uint64_t pairs_expected, size_t kept_bytes_max, Load load);

  // Never pauses. `response_bytes`: the size of the pair in the response. `encoded`: the pair, for a sort by value.
  void add(const KeyRecord* record, const Located& at, size_t response_bytes, Bytes encoded);
  // Takes back what was added since process_added().
  void forget_added() { added_.clear(); }
  // Compares what was added. This and finish() pause on a fiber, and fail with Load's errors or kCancelled.
  base::Status process_added();
  // Ends the input. False: the same input must be added again.
  base::Result<bool> finish();

  // --- after finish()
  struct Sorted {
    std::vector<SortedPair> pairs;
    uint64_t field_bytes = 0;  // of the pairs as fields of the response
    bool more = false;         // the limit cut some off
  };
  Sorted result() const;

  size_t pairs_held_for_test() const { return items_.size(); }

 private:
  struct Item {
    SortedPair pair;
    uint32_t response_bytes;
    uint32_t value_bytes;
    uint64_t first, second;  // the number to sort by, or the code of the value
    Bytes encoded;           // null: not needed or not kept

    void set_code(std::string_view value, std::string_view reference);
    // The length of the value's prefix that the code determines.
    uint32_t coded_bytes() const;
    // Items with equal codes have equal values, unless they go on after coded_bytes().
    auto code() const { return std::tuple(first, second, std::min(value_bytes, coded_bytes() + 1)); }
  };

  std::string_view value_of(const Item& item, Bytes* holder);
  bool is_lower(const Item& a, const Item& b);
  bool precedes(const Item& a, const Item& b) { return descending_ ? is_lower(b, a) : is_lower(a, b); }
  auto order() {
    return [this](const Item& a, const Item& b) { return precedes(a, b); };
  }
  void keep(Item item);
  void offer(Item item);
  bool sort_heap_without_ties();
  bool may_go_on(size_t units);
  void recode(std::span<Item*> ties);
  void rank_values();

  const wire::SortTarget target_;
  const bool descending_;
  const uint64_t limit_;
  const uint64_t pairs_expected_;
  const size_t kept_bytes_max_;
  const Load load_;
  base::Status status_;
  bool keeps_all_;
  bool in_order_ = true;      // no pair so far precedes the one before it
  bool is_heap_ = false;      // items_ is a heap with the worst pair on top; otherwise it is in input order
  std::optional<Item> last_;  // while in_order_
  Bytes reference_;           // the first pair of a sort by value
  std::string_view reference_value_;
  std::vector<Item> added_, items_;
  size_t cached_bytes_ = 0;
};

}  // namespace mvcc
