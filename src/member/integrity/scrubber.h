// Reads a running member's files in the background and verifies their checksums, so that damage in data that no client reads
// is found while the peers still have a sound copy. A pass (scrub_pass.h) runs in steps on a low-priority worker, and pauses
// after each to keep to kScrubBytesPerSecond. Owner: core loop.
//
// The files change while they are read, which can look like damage. So a step counts as failed only if it fails
// kScrubConfirmations times in a row with the same error.
#pragma once

#include <functional>
#include <memory>

#include "cluster/config.h"
#include "member/environment.h"
#include "member/integrity/scrub_pass.h"
#include "storage/leveldb/leveldb_engine.h"

namespace member {

inline constexpr uint64_t kScrubBytesPerSecond = 4u << 20;
inline constexpr int kScrubConfirmations = 3;
inline constexpr base::Duration kScrubRetryPause = std::chrono::milliseconds(300);

base::Worker& scrub_worker(const Environment& environment);

class Scrubber {
 public:
  // The arguments outlive this; with a null `store` nothing is scrubbed. `saved_index` tells how far the log must reach.
  // `done` runs after each pass.
  Scrubber(const cluster::Config& config, const Environment& environment, const storage::LevelDbEngine* store,
           std::function<base::Index()> saved_index, std::function<void(const ScrubOutcome&)> done);

  void start();
  void stop();
  // Makes a pass over the log now, unless one is under way. The next whole pass keeps its time.
  void check_log();

 private:
  void begin_pass();
  void step();
  void finish_step(const base::Result<uint64_t>& bytes);
  void finish_pass();
  void after(base::Duration pause, void (Scrubber::*next)());

  const cluster::Config& config_;
  const Environment& environment_;
  const storage::LevelDbEngine* const store_;
  const std::function<base::Index()> saved_index_;
  const std::function<void(const ScrubOutcome&)> done_;

  std::shared_ptr<ScrubPass> pass_;  // the worker uses it during a step
  base::Instant began_{};
  base::Instant next_pass_at_ = base::Instant::max();
  bool is_whole_pass_ = true;
  base::Status last_error_;  // the last error of the current step
  int failures_ = 0;         // in a row with that error
  int tries_ = 0;            // of the current step
  base::TimerId timer_ = base::kNoTimer;
  bool stopped_ = false;
};

}  // namespace member
