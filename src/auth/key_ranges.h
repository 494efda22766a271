// The keys that a user may read or write: the union of the permissions as sorted, disjoint intervals, so that a check is one
// binary search however many were granted. Immutable. Pure.
//
//   granted   [a, c)  [b, f)  "f"  [x, end)        stored [a, "f\0")  [x, end)
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace auth {

// As in requests: an empty `range_end` is one key, a single zero byte the end of all keys.
struct KeyRange {
  std::string_view key;
  std::string_view range_end;
};

class KeyRanges {
 public:
  KeyRanges() = default;
  // Ignores empty ranges (an empty key, or an end at or before the key). O(n log n).
  explicit KeyRanges(const std::vector<KeyRange>& granted);

  // Whether every key of `requested` is in the union. A range that ends at or below its key stands for the key alone.
  bool contains(const KeyRange& requested) const;
  bool contains_all(const KeyRanges& other) const;
  // A contiguous, half-open range. An empty end is the end of all keys.
  struct Part {
    std::string_view begin, end;
  };
  // The union from `key` up to its next gap; nullopt: nothing is left. The views refer to `key` and this object.
  std::optional<Part> next(std::string_view key) const;
  size_t size() const { return spans_.size(); }

 private:
  // Offsets into bytes_: begin, then end. One buffer, so that ten thousand users with an index each stay small.
  struct Span {
    uint64_t at;
    uint32_t begin_bytes;
    uint32_t end_bytes;  // 0: the end of all keys
  };
  std::string_view begin(const Span& span) const { return {bytes_.data() + span.at, span.begin_bytes}; }
  std::string_view end(const Span& span) const { return {bytes_.data() + span.at + span.begin_bytes, span.end_bytes}; }

  std::string bytes_;
  std::vector<Span> spans_;
};

}  // namespace auth
