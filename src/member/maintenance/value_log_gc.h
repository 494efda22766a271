// Gives back the space of long values that compactions erased, unasked: storage::Engine::tidy in steps on the helper thread,
// each a pause apart, while requests go on. While much is written it lets more lie than at rest. Owner: core loop.
#pragma once

#include "base/clock.h"
#include "base/loop.h"

namespace member {

class Node;

class ValueLogGc {
 public:
  explicit ValueLogGc(Node& node) : node_(node) {}

  // Something may have been erased.
  void look();
  void stop() { stopped_ = true; }

 private:
  void step_after(base::Duration pause);
  void step();
  bool is_at_rest();

  Node& node_;
  base::Instant looked_at_{};
  uint64_t put_bytes_ = 0;  // when it last looked
  bool at_rest_ = false;
  bool running_ = false;
  bool stopped_ = false;
};

}  // namespace member
