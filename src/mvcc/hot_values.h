// The newest pairs of keys in use, in memory up to a bound, so that reading them does not ask the engine. A slot belongs to a
// key record, which holds the slot's number. Replacement: CLOCK (second chance). Owner: core loop.
//
// Writes alone fill at most kInitialBytesMax. The cache grows beyond that, up to its limit, only by pairs that reads missed.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <unordered_set>
#include <vector>

namespace mvcc {

struct KeyRecord;

class HotValues {
 public:
  using Pair = std::shared_ptr<const std::string>;
  // What an entry costs besides its bytes: slot, string, reference count.
  static constexpr size_t kOverheadBytes = 96;
  // A pair above this part of the bound is not kept.
  static constexpr size_t kPairShareMin = 16;

  static constexpr size_t kInitialBytesMax = 32u << 20;

  explicit HotValues(size_t limit_bytes) : limit_bytes_(limit_bytes), bytes_max_(std::min(limit_bytes, kInitialBytesMax)) {}
  HotValues(const HotValues&) = delete;
  HotValues& operator=(const HotValues&) = delete;

  // The pair of the record's newest version, or null.
  const Pair& get(const KeyRecord& record);
  // Keeps `pair` for the record, in the place of what it had.
  void set(KeyRecord& record, Pair pair);
  // The same for a pair that was read from the engine.
  void set_missed(KeyRecord& record, Pair pair) {
    bytes_max_ = std::min(limit_bytes_, std::max(bytes_max_, bytes_ + cost(*pair)));
    set(record, std::move(pair));
  }
  // Whether to keep the pairs of a list that has missed the cache. Most long lists are read once, and keeping them would cost
  // more than reading them. So a list is kept when it comes again, and at its first time only for a sixteenth of the bytes.
  // One that exceeds a quarter of the limit is never kept. Ask once for each list.
  bool admits_list(size_t list_id, uint64_t pairs, uint64_t pair_bytes);
  // The record's newest version changed or the record goes. Returns the pair that it had, or null.
  Pair drop(KeyRecord& record);
  // All records go.
  void clear();
  size_t bytes() const { return bytes_; }
  size_t size() const { return slots_.size() - free_.size() - 1; }

 private:
  struct Slot {
    KeyRecord* owner = nullptr;
    Pair pair;
    bool used = false;
  };
  static size_t cost(const std::string& pair) { return pair.size() + kOverheadBytes; }
  void make_room(size_t bytes);

  const size_t limit_bytes_;
  size_t bytes_max_;  // for now
  size_t bytes_ = 0;
  std::vector<Slot> slots_ = std::vector<Slot>(1);  // slot 0 is nobody's
  std::vector<uint32_t> free_;
  uint32_t hand_ = 0;
  std::unordered_set<size_t> missed_lists_;  // forgotten when they would not fit into the cache together
  uint64_t missed_list_bytes_ = 0;
};

}  // namespace mvcc
