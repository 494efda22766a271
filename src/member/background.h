// The parts of a member that work beside the request path, on timers and events: compaction, defragmentation, garbage
// collection, the saved index, the comparison with peers, repair and versions. This class wires them to each other, and starts,
// ticks and stops them. Owner: core loop.
#pragma once

#include <functional>
#include <memory>

#include "datadir/data_dir.h"
#include "member/components.h"
#include "member/maintenance/value_log_gc.h"
#include "member/observe/health.h"

namespace member {

class AutoCompactor;
class CopyRemover;
class DatabaseMirror;
class GoComparison;
class IndexKeeper;

class Background {
 public:
  struct Parts {
    const cluster::Config& config;
    Environment& environment;
    Consensus& consensus;
    storage::Engine& engine;
    storage::Backend& backend;
    cluster::Membership& membership;
    PeerSurvey& survey;
    Alarms& alarms;
    Access& access;
    AppliedChecksums& checksums;
    EngineCommits& commits;
    const std::unique_ptr<mvcc::Store>& store;  // set before create_index()
    const std::unique_ptr<RaftDriver>& driver;  // set before start()
    std::function<uint64_t()> db_size_bytes, db_size_in_use_bytes;
    std::function<bool()> lacks_successor;
    std::function<void()> on_outvoted;
  };
  explicit Background(Parts parts);
  ~Background();

  // In this order, each after the state that it needs has been recovered.
  void create_index();
  void create_maintenance(const datadir::DataDir& data);
  void create_repair(const datadir::DataDir& data);

  void start();
  void tick(base::Instant now);
  // Leaves `repair` and `watchers` running, which the node stops later.
  void stop();
  // On the commit thread, after the last commit.
  void finish();
  void on_committed();

 private:
  void on_diverged();
  void on_compacted();

  const Parts parts_;

 public:
  // The order is that of destruction, reversed. The node creates `database`, `watchers` and `reconfiguration`,
  // which need its other parts.
  std::unique_ptr<IndexKeeper> index;
  std::unique_ptr<Maintainer> maintainer;
  std::unique_ptr<Defragmenter> defragmenter;
  std::unique_ptr<CopyRemover> copy_remover;
  ValueLogGc value_log_gc;
  Health health;
  std::unique_ptr<DatabaseMirror> database;
  std::unique_ptr<SelfRepair> repair;
  std::unique_ptr<DiskLiveness> disk_liveness;
  uint64_t engine_writes = 0;  // completed ones
  std::unique_ptr<Watchers> watchers;
  std::unique_ptr<LeaderGuard> leader_guard;
  std::unique_ptr<VersionMonitor> versions;
  std::unique_ptr<AutoCompactor> auto_compactor;
  std::unique_ptr<Reconfiguration> reconfiguration;
  std::unique_ptr<CorruptionChecker> corruption_checker;
  std::unique_ptr<SpaceLimit> quota;
  std::unique_ptr<QuotaTable> prefix_quotas;
  std::unique_ptr<DivergenceMonitor> divergence;
  std::unique_ptr<LineageKeeper> lineage;
  std::unique_ptr<ReleaseMonitor> releases;
  std::unique_ptr<GoComparison> go_comparison;
};

}  // namespace member
