// Deletes the member's own old copies (datadir/repair/old_data.h) after a requested defragmentation. Owner: core loop.
//
// Invariant: a copy goes only after this member has read all of its values, and every other voter has answered with the same
// hash. Until then it is tried again, with growing pauses. The request is not stored, so a restart ends it.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "cluster/config.h"
#include "cluster/membership.h"
#include "member/consensus.h"
#include "member/environment.h"
#include "member/maintenance/maintainer.h"

namespace member {

class CopyRemover {
 public:
  struct Parts {
    const cluster::Config& config;
    const Environment& environment;
    const cluster::Membership& membership;
    const mvcc::Store& store;
    const Consensus& consensus;
    Maintainer& maintainer;
    // No damage and no difference from another member is known.
    std::function<bool()> is_sound;
  };

  explicit CopyRemover(Parts parts) : parts_(std::move(parts)) {}

  // Calls `done` once the copies are gone, or the first attempts have failed; not if the member stops. One call at a time.
  void run(std::function<void()> done);

 private:
  // Each step drops out unless its `run` is still the newest.
  bool is_current(uint64_t run) const { return run == runs_ && !parts_.consensus.stopping(); }
  void compare(uint64_t run);
  void ask_voters(uint64_t run, const HashAnswer& own);
  void remove(uint64_t run);
  void retry(uint64_t run, const std::string& why);
  void report();

  const Parts parts_;
  const Environment& environment_ = parts_.environment;
  const cluster::Membership& membership_ = parts_.membership;
  std::function<void()> done_;
  std::vector<std::string> copies_;
  uint64_t runs_ = 0;
  int attempts_ = 0;
  base::Instant attempt_began_{};
  base::Duration pause_{0};
};

}  // namespace member
