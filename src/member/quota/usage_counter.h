// The keys and bytes stored below one prefix. The first count walks the index in steps; changes to the index are added as they
// happen. Owner: core loop.
//
// Invariant: usage() is the exact sum over the keys that the walk has passed, and over all keys once is_complete().
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

#include "mvcc/index/key_index.h"

namespace member {

class UsageCounter {
 public:
  using Usage = mvcc::KeyIndex::Usage;

  explicit UsageCounter(const std::string& prefix) : prefix_(prefix), next_(prefix) {}

  const Usage& usage() const { return usage_; }
  bool is_complete() const { return is_complete_; }

  // Continues the walk until it ends or has visited `versions_max` versions. Returns how many it visited.
  // REQUIRES: !is_complete().
  size_t count(const mvcc::KeyIndex& index, size_t versions_max);
  // REQUIRES: `key` starts with the prefix.
  void on_change(std::string_view key, const Usage& change);

 private:
  std::string prefix_;
  std::string next_;  // the walk has passed the keys below this one
  bool is_complete_ = false;
  Usage usage_;
};

}  // namespace member
