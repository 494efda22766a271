#include "auth/backward_ranges.h"

#include <doctest/doctest.h>

#include <deque>
#include <string>

namespace {

// A generator that yields the same numbers in any language.
class Draw {
 public:
  uint64_t below(uint64_t n) {
    state_ = state_ * 6364136223846793005 + 1442695040888963407;
    return (state_ >> 33) % n;
  }
  std::string key() { return {static_cast<char>('a' + below(12))}; }

 private:
  uint64_t state_ = 1;
};

}  // namespace

TEST_CASE("auth: a backward range gets the same verdict as in etcd's interval tree") {
  Draw draw;
  uint64_t hash = 14695981039346656037u;
  int yes = 0;
  for (int round = 0; round < 20'000; ++round) {
    std::deque<std::string> texts;
    std::vector<auth::KeyRange> granted;
    for (uint64_t n = draw.below(12); n > 0; --n) {
      std::string key = draw.key(), end = draw.key();
      const uint64_t kind = draw.below(4);
      if (kind == 0) end.clear();
      if (kind == 1) end.assign(1, '\0');
      if (kind > 1 && end <= key) key.swap(end), end += 'x';
      const std::string& kept = texts.emplace_back(std::move(key));
      granted.push_back({kept, texts.emplace_back(std::move(end))});
    }
    const std::string key = draw.key(), end = draw.key();
    if (end >= key) continue;
    const bool may = auth::contain_backward(granted, {key, end});
    hash = (hash * 1099511628211u) ^ static_cast<uint64_t>(may);
    yes += static_cast<int>(may);
  }
  // The results of Go's adt.IntervalTree for these ranges.
  CHECK(yes == 5390);
  CHECK(hash == 0x21a3bd46906a4acd);
}
