// The rule by which connections share a limited amount of memory: each may hold a multiple of what is still free. So nobody is
// limited while much is free, the connection that holds the most is the first to wait, and it leaves room for the others.
// Source: Choudhury and Hahne, "Dynamic queue length thresholds for shared-memory packet switches". Pure.
#pragma once

#include <algorithm>
#include <cstddef>

namespace rpc {

struct Room {
  size_t capacity = 0, used = 0;

  size_t free() const { return capacity - std::min(used, capacity); }
  // How much more a connection that holds `held` may take, so that it then holds at most `multiple` times what is free.
  size_t headroom(size_t held, size_t multiple = 2) const {
    const size_t held_max = multiple * free();
    return (held_max - std::min(held, held_max)) / (multiple + 1);
  }
};

}  // namespace rpc
