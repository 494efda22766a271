// The keys under a prefix as a queue ordered by create revision, which is the basis of locks and elections. A key that is
// deleted and put again goes to the back, so no key ever overtakes another. Pure; results are valid until the next write.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "mvcc/index/key_index.h"

namespace mvcc {

// The oldest key under `prefix`, or null. O(keys under the prefix).
const KeyRecord* first_created(const KeyIndex& index, std::string_view prefix);

// A waiter in the queue, which looks for a key ahead of its own. It examines each key once, because a key that is not ahead now
// never will be.
class QueuePosition {
 public:
  static constexpr size_t kStepKeys = 4096;

  // `created` is the create revision of the waiter's key.
  QueuePosition(std::string prefix, int64_t created) : prefix_(std::move(prefix)), next_(prefix_), created_(created) {}

  // Returns a key that is ahead, and the same one until it is deleted. Null means at_front(), or that the step's limit was
  // reached and the caller should call again.
  const KeyRecord* step(const KeyIndex& index, size_t keys_max = kStepKeys);
  bool at_front() const { return at_front_; }

 private:
  std::string prefix_;
  std::string next_;  // no smaller key is ahead
  int64_t created_;
  bool at_front_ = false;
};

}  // namespace mvcc
