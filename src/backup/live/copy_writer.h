// Writes the store of this member, as it is now, as a base: parts are read and written at a desk, one after the other and not
// too fast, so neither the member nor memory feels it. Owner: core loop.
#pragma once

#include <functional>
#include <memory>

#include "backup/live/io_worker.h"
#include "backup/sealed_file.h"

namespace member {
class Node;
}

namespace backup {

inline constexpr uint64_t kBaseBytesPerSecond = 64u << 20;

// A base that is there.
struct WrittenBase {
  Header header;
  uint64_t bytes = 0;
};

class BaseWriter {
 public:
  using Done = std::function<void(const base::Result<WrittenBase>&)>;

  BaseWriter(member::Node& node, IoWorker& desk) : node_(node), desk_(desk) {}

  // `new_line`: nothing of the line may be there yet. `urgent`: nothing can be restored without it, so it is written as fast as
  // possible, else at most kBaseBytesPerSecond. `done` runs once, later, unless drop() comes before.
  // REQUIRES: !running().
  void begin(const TimelineId& timeline, bool new_timeline, bool urgent, Done done);
  bool running() const { return copy_ != nullptr; }
  uint64_t bytes() const;  // read so far; REQUIRES: running()
  // Gives up what is under way, and leaves nothing of it.
  void drop();

 private:
  struct Base;
  void next(const std::shared_ptr<Base>& copy);
  void pause(const std::shared_ptr<Base>& copy);
  void finish(const std::shared_ptr<Base>& copy, const base::Status& done);

  member::Node& node_;
  IoWorker& desk_;
  std::shared_ptr<Base> copy_;  // null: none under way
};

}  // namespace backup
