// Keeps the index on disk (index_files.h) near what is in memory, so that a start is quick however the member ended: by tasks
// of the maintainer, as rows are put. Owner: core loop.
#pragma once

#include <cstdint>
#include <memory>

#include "base/loop.h"
#include "member/maintenance/index_files.h"

namespace mvcc {
class Task;
}

namespace member {

class Node;

class IndexKeeper {
 public:
  explicit IndexKeeper(Node& node);
  ~IndexKeeper();

  // Null: the rows must be read.
  std::unique_ptr<mvcc::StoreImage> load() { return files_.load(); }
  // The member has started, or rows were committed.
  void look();
  // What must be done before a compaction erases rows: they may be all that says that a key is gone. Null: nothing.
  std::unique_ptr<mvcc::Task> prepare_compaction();
  // Another database has taken the place of the store. No task is under way.
  void forget();
  // The last commit is done, no task is under way. On the thread that commits.
  void finish();

 private:
  class Task;
  uint64_t rows_behind() const;

  Node& node_;
  const IndexOptions options_;
  IndexFiles files_;
  uint64_t rows_ = 0;                     // that the store had put when they were last written
  int64_t revision_ = -1;                 // which it was at then
  base::TimerId timer_ = base::kNoTimer;  // to look again
  int postponed_ = 0;                     // so often
  int tasks_ = 0;                         // that wait or run: files_ may be theirs
};

// Of members that are opened from now on.
void set_index_options_for_test(const IndexOptions& options);

}  // namespace member
