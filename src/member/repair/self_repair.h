// Leads a running member from damage or divergence to its repair. Owner: core loop, except where noted.
//
//   a read, a write or the scrubber meets damage     1. the verdict is recorded (datadir/repair/damage_mark.h)
//   a majority contradicts this member           ->  2. the member refuses clients
//                                                    3. the lifecycle hands over the leadership and closes the member
//                                                    4. it repairs the store (recovery/store_repair.h) and opens it again
//
// Step 1 happens in the thread that met the damage, before its caller sees the error. A verdict that cannot be written holds
// in memory, and the write is retried. If the caller cannot continue and calls base::fatal(), step 3 omits the handover.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>

#include "cluster/config.h"
#include "cluster/membership.h"
#include "datadir/repair/damage_mark.h"
#include "datadir/repair/repair_history.h"
#include "member/alarms.h"
#include "member/environment.h"
#include "member/observe/health.h"
#include "member/repair/scrubber.h"

namespace member {

class SelfRepair {
 public:
  struct Parts {
    const cluster::Config& config;
    const Environment& environment;
    const cluster::Membership& membership;
    const Alarms& alarms;
    Health& health;
    storage::LevelDbEngine* store;             // null if the engine has no files
    std::function<base::Index()> saved_index;  // the log is written up to here
    std::function<void(uint32_t file, const base::Status& damage)> rebuild_index;
    std::function<void(base::Index)> take_snapshot;  // once that entry is durable
  };

  explicit SelfRepair(Parts parts);

  // `restart` is called once, for step 3. Without it, damage is only reported.
  void set_restart(std::function<void()> restart);
  // False if the store carries the verdict of an earlier run that it has diverged.
  bool start();
  void stop();
  void tick(base::Instant now);

  // Any thread. Only the first report counts.
  void on_damage(const base::Status& damage);
  void on_diverged(base::Index index);
  // Logs and records a repair that needed no peer: a file that is derived from the store was replaced.
  void on_file_replaced(std::string_view message, const base::Status& damage);
  // There is a verdict, and closing the member will lead to a repair. Any thread.
  bool is_due() const { return has_verdict_ && can_repair_; }
  // REQUIRES: is_due().
  const std::string& verdict() const { return verdict_; }

  const datadir::RepairHistory& history() const { return history_; }
  // The cause of the damage that was found, whether or not a repair is due; empty: none is known.
  const std::string& store_damage() const { return store_damage_; }
  const std::string& log_damage() const { return log_damage_; }

 private:
  void mark(const std::string& cause);
  void handle_damage(const base::Status& damage);
  void on_scrubbed(const ScrubOutcome& outcome);
  void replace_snap_file(const ScrubOutcome& outcome);
  void restart_if_due(base::Instant now);

  const Parts parts_;
  const cluster::Config& config_ = parts_.config;
  const Environment& environment_ = parts_.environment;
  const cluster::Membership& membership_ = parts_.membership;
  const Alarms& alarms_ = parts_.alarms;
  Health& health_ = parts_.health;
  datadir::RepairHistory history_;
  const std::optional<datadir::DamageMark> earlier_mark_;  // from before this member was opened
  // The start could not repair this store, so another one would not either, unless the member was alone and gets peers.
  const bool was_declined_;
  Scrubber scrubber_;

  std::function<void()> restart_;
  std::once_flag marking_;
  std::atomic<bool> can_repair_{false};
  std::string verdict_;  // the cause; written once, before has_verdict_
  std::atomic<bool> has_verdict_{false};
  std::unique_ptr<datadir::Verdict> retried_mark_;  // null: no write of the verdict has failed
  std::atomic<bool> is_reported_{false};
  bool has_diverged_ = false;
  bool is_ending_ = false;  // restarting or stopping
  base::Instant restart_not_before_{};
  std::optional<base::Index> snap_damaged_at_;  // the log's newest snapshot when a .snap file was last found damaged
  std::string store_damage_, log_damage_;
};

}  // namespace member
