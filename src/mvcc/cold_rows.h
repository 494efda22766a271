// Keeps reads that would wait for the disk off the core loop. A reader first tries a step without waiting (base/no_wait.h). If
// that is refused, it lists the rows of the step, a RowFetcher reads them on other threads, and the step runs again with them.
//
// Invariant: fetched rows are only a cache. Rows never change, and they come from a view. The second run reads whatever is
// missing in the ordinary way, so it always ends, and it is the one that returns errors.
#pragma once

#include <functional>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "mvcc/index/key_record.h"

namespace storage {
class View;
}

namespace mvcc {

struct ColdRows {
  struct Row {
    Version version;
    bool is_outline = false;                            // a long value is left out
    std::shared_ptr<const std::string> pair = nullptr;  // null: not read
  };

  // Fills in the pairs that can be read. Any thread.
  static void read(const storage::View& from, std::span<Row> some);
  // Null: it was not fetched.
  std::shared_ptr<const std::string> find(const Version& version) const;
  size_t fetched_bytes() const;

  std::vector<Row> rows;                      // by revision; other threads write to them until is_fetched
  std::shared_ptr<const storage::View> view;  // the fetcher takes it
  bool is_fetched = false;
};

class RowFetcher {
 public:
  // Reads the rows and sets is_fetched. `done` runs in a later turn of the core loop.
  virtual void fetch(std::shared_ptr<ColdRows> rows, std::function<void()> done) = 0;

 protected:
  ~RowFetcher() = default;
};

}  // namespace mvcc
