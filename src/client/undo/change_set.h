// The changes that an undo reverts. Each field narrows the set. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "client/undo/history.h"

namespace client {

class ChangeSet {
 public:
  struct Range {
    int64_t first = 0, last = 0;  // both included
  };

  // The ranges may overlap, in any order. Revision 1, the empty store, and empty ranges are dropped.
  void set_revisions(std::vector<Range> ranges);
  bool empty() const { return ranges_.empty(); }
  // REQUIRES: !empty().
  int64_t first() const { return ranges_.front().first; }
  int64_t last() const { return ranges_.back().last; }

  bool needs_stamps() const { return author || since_ms || until_ms; }

  enum class Match : uint8_t {
    kNo,
    kYes,
    kUnknown,  // its stamp lacks what would decide
  };
  Match match(const KeyEvent& event) const;

  bool only_deletes = false;
  std::optional<std::string> author;
  std::optional<int64_t> since_ms, until_ms;  // both included

 private:
  std::vector<Range> ranges_;  // ascending and disjoint
};

}  // namespace client
