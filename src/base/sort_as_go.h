// An unstable sort that leaves equal items in the same order as etcd. That order is replicated state, so the result must never
// change. The steps are those of wire-and-disk 6.10: Orson Peters' pattern-defeating quicksort, in the variant that the Go
// Authors chose for their package sort. The standard heap and partition functions would order equal items differently.
// It works in place, with a logarithmic stack, and stays in bounds whatever `less` returns.
#pragma once

#include <algorithm>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <span>
#include <utility>

namespace base {
namespace sort_steps {

inline constexpr size_t kShortSpanMax = 12, kLongSpanMin = 50;
inline constexpr int kInversionsMax = 12, kRepairsMax = 5;

struct Task {
  size_t start = 0, size = 0;
  int budget = 0;
  bool skewed = false, disturbed = false;
};

// The items of one task. Positions are offsets within it.
template <class T, class Less>
struct Span {
  std::span<T> items;
  Less& order;
  int inversions = 0;      // seen by median()
  bool disturbed = false;  // by gather_low()

  bool less(size_t a, size_t b) { return order(items[a], items[b]); }
  void exchange(size_t a, size_t b) { std::ranges::swap(items[a], items[b]); }

  // Exchanges the item at `at` with its left neighbour, if that is greater.
  bool fix_descent(size_t at) {
    if (at == 0 || at == items.size() || !less(at, at - 1)) return false;
    exchange(at, at - 1);
    return true;
  }

  void move_left(size_t at) {
    while (fix_descent(at)) --at;
  }

  // Step 1
  void sort_stably() {
    for (size_t at = 1; at < items.size(); ++at) move_left(at);
  }

  // Step 2
  void sort_by_heap() {
    size_t heap_size = items.size();
    const auto sink = [&](size_t at) {
      for (size_t left = 2 * at + 1; left < heap_size; left = 2 * at + 1) {
        const size_t greater = left + 1 < heap_size && less(left, left + 1) ? left + 1 : left;
        if (!less(at, greater)) return;
        exchange(std::exchange(at, greater), greater);
      }
    };
    for (size_t at = heap_size / 2; at-- > 0;) sink(at);
    while (--heap_size > 0) {
      exchange(0, heap_size);
      sink(0);
    }
  }

  // Step 3
  void shuffle_middle() {
    const size_t size = items.size(), middle = size / 4 * 2;
    uint64_t x = size;
    for (const size_t at : {middle - 1, middle, middle + 1}) {
      x ^= x << 13;
      x ^= x >> 7;
      x ^= x << 17;
      exchange(at, x % (2 * std::bit_floor(size)) % size);
    }
  }

  size_t median(size_t a, size_t b, size_t c) {
    const bool ba = less(b, a), cb = less(c, b), ca = ba == cb ? ba : less(c, a);
    inversions += ba + cb + ca;
    return ba == cb ? b : ba == ca ? c : a;
  }

  // Step 4
  size_t find_pivot() {
    const size_t quarter = items.size() / 4;
    size_t samples[] = {quarter, 2 * quarter, 3 * quarter};
    if (items.size() >= kLongSpanMin) {
      for (size_t& at : samples) at = median(at - 1, at, at + 1);
    }
    const size_t pivot = median(samples[0], samples[1], samples[2]);
    if (inversions != kInversionsMax) return pivot;
    std::ranges::reverse(items);
    return items.size() - 1 - pivot;
  }

  // Step 5. Returns whether the span is known to be sorted.
  bool repair_descents() {
    if (items.size() < kLongSpanMin) return std::is_sorted(items.begin(), items.end(), std::ref(order));
    int repairs = 0;
    for (size_t at = 1; at < items.size(); ++at) {
      while (fix_descent(at)) {
        move_left(at - 1);
        for (size_t right = at + 1; fix_descent(right);) ++right;
        if (++repairs == kRepairsMax) return false;
      }
    }
    return true;
  }

  // Step 6, with the pivot at 0. Returns the number of low items, which then follow the pivot.
  size_t gather_low(bool repeated) {
    const auto is_low = [&](size_t at) { return repeated ? !less(0, at) : less(at, 0); };
    size_t high = items.size();
    for (size_t at = 1; at < high; ++at) {
      if (is_low(at)) continue;
      --high;
      while (high > at && !is_low(high)) --high;
      if (high == at) break;
      exchange(at, high);
      disturbed = true;
    }
    return high - 1;
  }
};

template <class T, class Less>
void run(std::span<T> items, Less& less, size_t wanted, Task task) {
  while (task.start < wanted) {
    Span<T, Less> span{items.subspan(task.start, task.size), less};
    if (task.size <= kShortSpanMax) return span.sort_stably();
    if (task.budget == 0) return span.sort_by_heap();
    if (task.skewed) {
      --task.budget;
      span.shuffle_middle();
    }
    const size_t pivot = span.find_pivot();
    if (!task.skewed && !task.disturbed && span.inversions % kInversionsMax == 0 && span.repair_descents()) return;

    span.exchange(0, pivot);
    const bool repeated = task.start > 0 && !less(items[task.start - 1], items[task.start]);
    const Task low{task.start, span.gather_low(repeated), task.budget};
    const Task high{low.start + low.size + 1, task.size - low.size - 1, task.budget};
    if (repeated) {  // Step 7
      task.start = high.start;
      task.size = high.size;
      continue;
    }
    // Step 8. Only the smaller task recurses.
    span.exchange(0, low.size);
    const auto [smaller, larger] = std::ranges::minmax(low, high, {}, &Task::size);
    run(items, less, wanted, smaller);
    task = {larger.start, larger.size, task.budget, std::min(low.size, high.size + 1) < task.size / 8, span.disturbed};
  }
}

}  // namespace sort_steps

// Only the first `wanted` places are sorted. They get the same items as in a complete sort.
template <class Items, class Less>
void sort_as_go(Items& items, Less less, size_t wanted = SIZE_MAX) {
  const sort_steps::Task all{.size = items.size(), .budget = static_cast<int>(std::bit_width(items.size()))};
  sort_steps::run(std::span(items), less, wanted, all);
}

}  // namespace base
