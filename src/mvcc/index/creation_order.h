// Keys below a prefix by when they were created: a line in which the oldest key is served first. Locks and elections are made
// of it. A key that is deleted and put again is at the end of the line, so nobody ever gets in front of a key that is there.
// Pure; results die with the next write.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "mvcc/index/key_index.h"

namespace mvcc {

// The key below `prefix` that was created first; null: there is none. O(keys below it).
const KeyRecord* first_created(const KeyIndex& index, std::string_view prefix);

// One who is in line, and looks for a key in front of its own. Each key is looked at once in its whole life: what was not in
// front then never will be.
class PlaceInLine {
 public:
  static constexpr size_t kStepKeys = 4096;

  // `created`: the create revision of the own key.
  PlaceInLine(std::string prefix, int64_t created) : prefix_(std::move(prefix)), next_(prefix_), created_(created) {}

  // Goes on until it finds a key in front, which is given until it is deleted; null: see at_front(), else too many keys were
  // looked at, call again.
  const KeyRecord* step(const KeyIndex& index, size_t keys_max = kStepKeys);
  bool at_front() const { return at_front_; }

 private:
  std::string prefix_;
  std::string next_;  // keys below it are not in front
  int64_t created_;
  bool at_front_ = false;
};

}  // namespace mvcc
