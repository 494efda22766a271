#include "auth/key_ranges.h"

#include <doctest/doctest.h>

#include "base/rng.h"

using auth::KeyRange;
using auth::KeyRanges;
using namespace std::string_view_literals;

TEST_CASE("auth: coverage of a union of permissions") {
  const KeyRanges granted({{"k", ""}, {"a", "c"}, {"b", "f"}, {"f", ""}, {"x", "\0"sv}, {"", "z"}, {"q", "p"}});
  struct Row {
    const char* rule;
    KeyRange requested;
    bool covered;
  };
  for (const Row& row :
       {Row{"a key alone", {"k", ""}, true}, Row{"its neighbour", {"k\0"sv, ""}, false},
        Row{"a range of one key", {"k", "k\0"sv}, true}, Row{"more than the key", {"k", "l"}, false},
        Row{"the begin is inside", {"a", ""}, true}, Row{"across what two permissions cover", {"aa", "e"}, true},
        Row{"a key joins them", {"a", "f\0"sv}, true}, Row{"the end is outside", {"g", ""}, false},
        Row{"beyond the end", {"a", "g"}, false}, Row{"before the begin", {"A", "b"}, false},
        Row{"to the end of all keys", {"xx", "\0"sv}, true}, Row{"not to the end of all keys", {"a", "\0"sv}, false},
        Row{"an open range holds every later key", {"zzz", ""}, true}, Row{"no key", {"", ""}, false},
        Row{"a permission whose end is first grants nothing", {"q", ""}, false}}) {
    CAPTURE(row.rule);
    CHECK(granted.contains(row.requested) == row.covered);
  }
  CHECK(granted.size() == 3);
  CHECK_FALSE(KeyRanges().contains({"a", ""}));
}

TEST_CASE("auth: the next readable range from a key") {
  const KeyRanges granted({{"b", "d"}, {"k", ""}, {"x", "\0"sv}});
  struct Row {
    const char* from;
    std::string_view begin, end;
  };
  for (const Row& row : {Row{"", "b", "d"}, Row{"a", "b", "d"}, Row{"b", "b", "d"}, Row{"c", "c", "d"}, Row{"d", "k", "k\0"sv},
                         Row{"k", "k", "k\0"sv}, Row{"ka", "x", ""}, Row{"y", "y", ""}}) {
    CAPTURE(row.from);
    const auto part = granted.next(row.from);
    REQUIRE(part.has_value());
    CHECK(part->begin == row.begin);
    CHECK(part->end == row.end);
  }
  const KeyRanges closed(std::vector<KeyRange>{{"b", "d"}});
  CHECK_FALSE(closed.next("d").has_value());
  CHECK_FALSE(KeyRanges().next("").has_value());
}

TEST_CASE("auth: the index agrees with a scan of all keys") {
  base::Rng rng(7);
  // Keys are "a" to "p"; no permission names a key between two of them.
  const auto key = [](uint64_t i) { return std::string(1, static_cast<char>('a' + i)); };
  for (int round = 0; round < 2000; ++round) {
    std::vector<std::string> texts;
    std::vector<std::pair<uint64_t, uint64_t>> spans;  // [first, second)
    for (uint64_t i = rng.below(6); i > 0; --i) {
      const uint64_t begin = rng.below(16), end = begin + 1 + rng.below(16 - begin);
      spans.emplace_back(begin, end);
      texts.push_back(key(begin));
      texts.push_back(key(end));
    }
    std::vector<KeyRange> granted;
    for (size_t i = 0; i < texts.size(); i += 2) granted.push_back({texts[i], texts[i + 1]});
    const KeyRanges index(granted);
    for (uint64_t begin = 0; begin < 16; ++begin) {
      for (uint64_t end = begin + 1; end <= 16; ++end) {
        bool all = true;
        for (uint64_t at = begin; at < end; ++at) {
          bool one = false;
          for (const auto& [from, to] : spans) one = one || (from <= at && at < to);
          all = all && one;
        }
        const std::string first = key(begin), last = key(end);
        REQUIRE(index.contains({first, last}) == all);
      }
    }
  }
}
