// Permission checks for ranges that end before they begin. Such a range holds no key, but the check still decides whether its
// transaction is applied. etcd's answer depends on the shape of its interval tree, so the same tree is built here; otherwise Go
// members and ours would diverge. Pure. Source: etcd pkg/adt/interval_tree.go, server/auth/range_perm_cache.go.
#pragma once

#include <vector>

#include "auth/key_ranges.h"

namespace auth {

inline bool is_backward(const KeyRange& range) {
  return !range.range_end.empty() && range.range_end < range.key && range.range_end != std::string_view("\0", 1);
}

// `granted` is a user's permissions, ordered by role and then as in the role's row. O(n log n). REQUIRES: is_backward(asked).
bool contains_backward(const std::vector<KeyRange>& granted, const KeyRange& requested);

}  // namespace auth
