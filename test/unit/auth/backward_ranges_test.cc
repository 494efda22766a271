#include "auth/backward_ranges.h"

#include <doctest/doctest.h>

#include <deque>
#include <string>

namespace {

// A generator that yields the same numbers in any language.
class PortableRng {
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
  PortableRng rng;
  uint64_t hash = 14695981039346656037u;
  int allowed_count = 0;
  for (int round = 0; round < 20'000; ++round) {
    std::deque<std::string> texts;
    std::vector<auth::KeyRange> granted;
    for (uint64_t n = rng.below(12); n > 0; --n) {
      std::string key = rng.key(), end = rng.key();
      const uint64_t kind = rng.below(4);
      if (kind == 0) end.clear();
      if (kind == 1) end.assign(1, '\0');
      if (kind > 1 && end <= key) key.swap(end), end += 'x';
      const std::string& stored_key = texts.emplace_back(std::move(key));
      granted.push_back({stored_key, texts.emplace_back(std::move(end))});
    }
    const std::string key = rng.key(), end = rng.key();
    if (end >= key) continue;
    const bool allowed = auth::contains_backward(granted, {key, end});
    hash = (hash * 1099511628211u) ^ static_cast<uint64_t>(allowed);
    allowed_count += static_cast<int>(allowed);
  }
  // The results of Go's adt.IntervalTree for these ranges.
  CHECK(allowed_count == 5390);
  CHECK(hash == 0x21a3bd46906a4acd);
}
