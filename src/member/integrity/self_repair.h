// Leads a running member from damage or divergence to its repair. Owner: core loop, except where noted.
//
//   damage       1. A read, a write or the scrubber meets it. That is a finding in memory; only that request fails.
//                2. The store is read again (store_check.h). The finding ends when all of it can be read.
//                   Long values are written again from member/snap/db (datadir/repair/damaged_values.h).
//                3. While the damage lasts, that file is verified. If it fails, the peers are asked for a hash, which makes
//                   them read all of their values.
//                4. With a sound source, the lifecycle closes the member and replaces the store (recovery/store_repair.h).
//   damaged file The member rewrites the file from its store.
//   damaged log  The log in memory is written to a new segment, and the older ones are set aside.
//   divergence   The verdict is recorded (datadir/markers.h), the member refuses clients, and step 4 follows.
//
// Invariant: damage is never stored, and the member serves on unless its store can be replaced. The exception is a task that
// cannot go on and calls base::fatal(): then the lifecycle closes the member at once, without a handover.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>

#include "cluster/config.h"
#include "cluster/membership.h"
#include "datadir/markers.h"
#include "datadir/repair/store_finding.h"
#include "datadir/verdict.h"
#include "member/alarms.h"
#include "member/environment.h"
#include "member/integrity/scrubber.h"
#include "member/integrity/store_check.h"

namespace mvcc {
class Store;
}

namespace member {

class SelfRepair {
 public:
  struct Parts {
    const cluster::Config& config;
    const Environment& environment;
    const cluster::Membership& membership;
    const Alarms& alarms;
    const mvcc::Store& keys;
    storage::LevelDbEngine* store;             // null if the engine has no files
    std::function<base::Index()> saved_index;  // the log is written up to here
    std::function<bool()> has_room_for_copy;   // of the store
    std::function<bool()> rewrite_database;    // false: that is under way already, or the member keeps no file
    std::function<void(uint32_t file, const base::Status& damage)> rebuild_index;
    std::function<void(base::Index)> take_snapshot;  // once that entry is durable
    std::function<void(std::function<void()> done)> restart_wal;
    datadir::Marks marks;  // at the start
  };

  explicit SelfRepair(Parts parts);

  // `restart` is called once, for step 4, and not before the back-off is over. Without it, damage is only reported.
  using Restart = std::function<void(const datadir::StoreFinding& cause)>;
  void set_restart(Restart restart, const datadir::FailedRepairs& failed = {});
  void start() { scrubber_.start(); }
  void stop();
  void tick(base::Instant now);

  // Any thread.
  void on_damage(const base::Status& damage, storage::Evidence evidence);
  void on_diverged(base::Index index);
  // A compaction may have removed the damaged rows.
  void on_compacted();
  // A read of the log has failed.
  void check_log() { scrubber_.check_log(); }
  // Logs and records a repair that needed neither a peer nor a restart.
  void on_file_replaced(std::string_view message, const base::Status& damage, const char* source = datadir::kOwnStoreSource);
  // What a repair would be for. nullopt: there is neither damage nor divergence, or this member may not repair itself.
  std::optional<datadir::StoreFinding> repair_cause() const;

  const datadir::PastRepairs& past() const { return past_; }
  // The cause of the damage that was found; empty: none is known. Any thread.
  std::string store_damage() const;
  // That damage was found again by the check, so it is no passing error.
  bool is_damage_confirmed() const { return is_confirmed_; }
  const std::string& log_damage() const { return log_damage_; }

 private:
  void on_still_damaged(const base::Status& damage, const DamagedValue& value);
  void on_sound();
  void on_scrubbed(const ScrubOutcome& outcome);
  void replace_snap_file(const ScrubOutcome& outcome);
  bool wants_values() const;
  void rewrite_values();
  bool wants_source() const;
  void check_database(const std::shared_ptr<DatabaseCheck>& check, base::Instant began);
  void ask_for_hash(const cluster::Member& peer);
  void on_source_checked(base::NodeId id, base::Instant began, bool is_sound);
  void restart(bool needs_peer);

  const Parts parts_;
  const cluster::Config& config_ = parts_.config;
  const Environment& environment_ = parts_.environment;
  const base::Clock& clock_ = environment_.loop.clock();
  const cluster::Membership& membership_ = parts_.membership;
  datadir::PastRepairs past_;
  Scrubber scrubber_;
  StoreCheck check_;

  Restart restart_;
  base::Instant restart_not_before_{};
  bool is_ending_ = false;  // restarting or stopping

  mutable std::mutex mutex_;
  std::string store_damage_;                    // guarded by mutex_
  std::optional<base::Instant> failing_since_;  // of the check
  bool is_confirmed_ = false;
  DamagedValue damaged_value_, logged_value_;
  std::string tried_damage_;                                 // the last one for which values were written again
  base::Instant check_log_again_at_ = base::Instant::max();  // after an I/O error
  bool is_rewriting_ = false;
  std::map<base::NodeId, base::Instant> next_check_at_;  // of each source, with this member for its file; max(): under way

  datadir::Verdict divergence_{environment_.files, environment_.loop, config_.paths().diverged()};
  std::optional<base::Index> snap_damaged_at_;  // the log's newest snapshot when a .snap file was last found damaged
  std::string log_damage_;
};

}  // namespace member
