// Keeps a complete database at member/snap/db while the member runs, for tools that look for that file. The store stays the
// member's data (datadir/member_database.h). Owner: core loop.
#pragma once

#include <functional>
#include <memory>

#include "cluster/config.h"
#include "datadir/member_database.h"
#include "member/consensus.h"
#include "member/engine_commits.h"
#include "member/environment.h"
#include "member/maintenance/maintainer.h"
#include "member/maintenance/pacer.h"
#include "member/observe/health.h"
#include "mvcc/store.h"

namespace lifecycle {

class DatabaseMirror {
 public:
  struct Parts {
    const cluster::Config& config;
    const member::Environment& environment;
    const member::Consensus& consensus;
    const mvcc::Store& store;
    member::Health& health;
    member::Maintainer& maintainer;
    member::EngineCommits& commits;
    std::function<bool()> is_new;  // the member has never been ready
  };

  // The core loop must not run after this is destroyed.
  explicit DatabaseMirror(Parts parts);
  // Runs `done` once there is a readable file, or an attempt to write it has failed or takes long.
  void on_caught_up(std::function<void()> done);
  // Runs `done` once a copy that begins from now on is written, or has failed. One call at a time.
  void renew(std::function<void()> done);

 private:
  struct Job;
  int64_t revision_of_current_file() const;
  void schedule(base::Duration pause);
  void inspect();
  void decide(const base::Result<datadir::StoreHead>& file, uint64_t bytes);
  void step(const std::shared_ptr<Job>& job);
  void finish(const base::Status& status, uint64_t written_bytes = 0);
  bool is_awaited() const { return on_present_ != nullptr || on_renewed_ != nullptr; }
  base::Instant now() const { return parts_.environment.loop.clock().now(); }

  const Parts parts_;
  const datadir::MemberDatabase database_;
  const bool is_automatic_, was_new_;
  const int64_t first_revision_;  // of the file at the start; 0: it had no keys, or less than the store
  member::Pacer pacer_;
  base::Instant current_at_;              // when the file had all data
  bool is_due_ = false;                   // the next copy does not wait for its turn
  base::TimerId timer_ = base::kNoTimer;  // none while the file is inspected or written
  std::function<void()> on_present_, on_renewed_;
};

}  // namespace lifecycle
