// A number of keys and the names of the first few, for a summary. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace client {

struct KeySample {
  static constexpr size_t kNamesMax = 5;
  static constexpr size_t kNameBytesMax = 4096;  // A longer key is only counted, because a part of it would name another key.

  void add(std::string_view key) {
    ++count;
    if (names.size() < kNamesMax && key.size() <= kNameBytesMax) names.emplace_back(key);
  }

  int64_t count = 0;
  std::vector<std::string> names;
};

}  // namespace client
