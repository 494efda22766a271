// Decides when a stream reports that its queue has drained (ServerStream::on_drained). Pure.
#pragma once

#include <cstddef>
#include <optional>

#include "rpc/memory_budget.h"
#include "rpc/server.h"

namespace rpc {

class DrainMark {
 public:
  // Call when the queue has grown.
  void raise(size_t queued_bytes) {
    if (queued_bytes > kStreamQueuedBytesMax) {
      mark_ = kStreamQueuedBytesMax / 2;
    } else if (queued_bytes > kChunkBytesMin && !mark_) {
      mark_ = 0;
    }
  }
  // Call when it has shrunk.
  bool is_reached(size_t queued_bytes) {
    if (!mark_ || queued_bytes > *mark_) return false;
    mark_.reset();
    raise(queued_bytes);
    return true;
  }

 private:
  std::optional<size_t> mark_;
};

}  // namespace rpc
