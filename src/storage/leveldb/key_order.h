// Bytewise key order. Each write or lookup compares a short key about a dozen times, so this compares eight bytes at a time,
// inline.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string_view>

#include "base/bytes.h"

namespace storage {

// Returns a negative number, 0 or a positive number, like std::string_view::compare.
inline int compare_keys(std::string_view a, std::string_view b) {
  const size_t common = std::min(a.size(), b.size());
  if (common < 8) return a.compare(b);
  for (size_t at = 0;; at = std::min(at + 8, common - 8)) {
    const uint64_t x = base::load_be64(a.data() + at), y = base::load_be64(b.data() + at);
    if (x != y) return x < y ? -1 : 1;
    if (at == common - 8) break;
  }
  return a.size() == b.size() ? 0 : a.size() < b.size() ? -1 : 1;
}

}  // namespace storage
