// Runs several callback operations at once, and collects their results. Owner: one thread.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

namespace base {

// Takes the result of one operation.
template <class T>
using Reply = std::function<void(T)>;

// Takes the results of all operations.
template <class T>
using Gathered = std::move_only_function<void(std::vector<T>)>;

// Calls `start(item, reply)` for each of `items`. Once each reply has been called, `done` gets the results in the order of the
// items. That may be before this returns, but never before every operation has started.
template <class T, class Items, class Start>
void gather(Items&& items, const Start& start, Gathered<T> done) {
  struct Gathering {
    void count_down() {
      if (--pending > 0) return;
      std::vector<T> all;
      for (std::optional<T>& result : results) all.push_back(std::move(*result));
      on_complete(std::move(all));
    }
    std::vector<std::optional<T>> results;
    size_t pending = 1;  // the replies, and the loop that starts the operations
    Gathered<T> on_complete;
  };
  const auto gathering = std::make_shared<Gathering>();
  gathering->on_complete = std::move(done);
  for (auto& item : items) {
    const size_t position = gathering->results.size();
    gathering->results.emplace_back();
    ++gathering->pending;
    start(item, Reply<T>([gathering, position](T result) {
            gathering->results[position].emplace(std::move(result));
            gathering->count_down();
          }));
  }
  gathering->count_down();
}

}  // namespace base
