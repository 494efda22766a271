// Finds out whether a store in which a read has failed is still damaged. It reads the whole store without pauses, on a
// low-priority worker. A step that fails is repeated every second, so the check ends only when all of the store can be read.
// Owner: core loop.
#pragma once

#include <functional>
#include <memory>

#include "cluster/config.h"
#include "member/environment.h"
#include "member/integrity/scrub_pass.h"

namespace member {

class StoreCheck {
 public:
  // All outlive this.
  struct Parts {
    const cluster::Config& config;
    const Environment& environment;
    const storage::LevelDbEngine* store;  // null: the engine has no files, and nothing is checked
    std::function<void(const base::Status& damage, const DamagedValue& value)> on_damaged;  // after each step that fails
    std::function<void()> on_sound;
  };

  explicit StoreCheck(Parts parts) : parts_(std::move(parts)) {}

  // Does nothing while a check is under way.
  void start();
  void stop();

 private:
  void step();
  void finish_step(const base::Status& read);

  const Parts parts_;
  std::shared_ptr<ScrubPass> pass_;  // the worker uses it during a step; null: no check is under way
  int failures_ = 0;                 // of the current step
  bool has_met_stale_block_ = false;
  base::TimerId timer_ = base::kNoTimer;
  bool stopped_ = false;
};

}  // namespace member
