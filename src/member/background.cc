#include "member/background.h"

#include "cluster/memory_plan.h"
#include "member/access/access.h"
#include "member/engine_commits.h"
#include "member/errors.h"
#include "member/integrity/copy_remover.h"
#include "member/integrity/corruption_checker.h"
#include "member/integrity/disk_liveness.h"
#include "member/integrity/divergence_monitor.h"
#include "member/integrity/go_comparison.h"
#include "member/integrity/lineage_keeper.h"
#include "member/integrity/self_repair.h"
#include "member/maintenance/auto_compactor.h"
#include "member/maintenance/database_mirror.h"
#include "member/maintenance/defragmenter.h"
#include "member/maintenance/index_keeper.h"
#include "member/maintenance/maintainer.h"
#include "member/quota/quota_table.h"
#include "member/replication/raft_driver.h"
#include "member/replication/reconfiguration.h"
#include "member/space/space_limit.h"
#include "member/versions/release_monitor.h"
#include "member/versions/version_monitor.h"
#include "member/watch/leader_guard.h"
#include "member/watch/watchers.h"
#include "mvcc/task.h"
#include "storage/leveldb/seal.h"

namespace member {
namespace {

constexpr base::Duration kVerifyStoreDelay = std::chrono::milliseconds(500);  // so that the start itself is not delayed

}  // namespace

// --- the wiring ---

Background::Background(Parts parts)
    : parts_(std::move(parts)),
      value_log_gc(parts_.environment, parts_.engine, [this] { return parts_.store->statistics().put_bytes; }),
      leader_guard(std::make_unique<LeaderGuard>(std::chrono::milliseconds(parts_.config.election_ms))),
      versions(std::make_unique<VersionMonitor>(parts_.config, parts_.environment, parts_.backend, parts_.membership,
                                                parts_.consensus, parts_.survey)) {}

Background::~Background() = default;

void Background::create_index() {
  IndexKeeper::Parts index_parts{
      .environment = parts_.environment,
      .store = *parts_.store,
      .consensus = parts_.consensus,
      .run_task = [this](std::unique_ptr<mvcc::Task> task) { maintainer->run(std::move(task)); },
      .request_commit = [this] { parts_.commits.request_commit(); },
      .are_watchers_busy = [this] { return watchers->is_busy(); },
      .on_rebuilt = [this](const base::Status& damage) { repair->on_file_replaced("rebuilt the index", damage); },
  };
  index = std::make_unique<IndexKeeper>(std::move(index_parts), parts_.config.member_dir(),
                                        cluster::plan_memory(parts_.config).index_file_keys);
}

void Background::create_maintenance(const datadir::DataDir& data) {
  maintainer = std::make_unique<Maintainer>(Maintainer::Parts{
      .config = parts_.config,
      .environment = parts_.environment,
      .store = *parts_.store,
      .commits = parts_.commits,
      .consensus = parts_.consensus,
      .prepare_compaction = [this] { return index->prepare_compaction(); },
      .on_compacted = [this] { on_compacted(); },
      .db_size_bytes = parts_.db_size_bytes,
      .db_size_in_use_bytes = parts_.db_size_in_use_bytes,
      .may_erase = [this](base::Index compaction) { return database->may_erase(compaction); },
  });
  defragmenter = std::make_unique<Defragmenter>(Defragmenter::Parts{
      .config = parts_.config,
      .environment = parts_.environment,
      .engine = parts_.engine,
      .size_bytes = parts_.db_size_bytes,
      .in_use_bytes = parts_.db_size_in_use_bytes,
      .when_compacted = std::bind_front(&Maintainer::when_compacted, maintainer.get()),
      .drops = [this] { return parts_.backend.drops(); },
      .has_damage = [this] { return !repair->store_damage().empty(); },
      .erase_from_database = std::bind_front(&DatabaseMirror::erase_dropped_rows, database.get()),
      .erase_from_index = std::bind_front(&IndexKeeper::start_over, index.get()),
      .erase_copies = [this](const std::function<void()>& done) { copy_remover->run(done); },
  });
  copy_remover = std::make_unique<CopyRemover>(CopyRemover::Parts{
      .config = parts_.config,
      .environment = parts_.environment,
      .membership = parts_.membership,
      .store = *parts_.store,
      .consensus = parts_.consensus,
      .maintainer = *maintainer,
      .is_sound =
          [this] { return divergence->check_verdict().ok() && repair->store_damage().empty() && repair->log_damage().empty(); },
  });
  auto_compactor = std::make_unique<AutoCompactor>(parts_.config, parts_.environment.loop, *parts_.store, parts_.consensus);
  corruption_checker = std::make_unique<CorruptionChecker>(parts_.config, parts_.environment, parts_.membership, *parts_.store,
                                                           *maintainer, parts_.consensus);
  quota = std::make_unique<SpaceLimit>(SpaceLimit::Parts{
      .config = parts_.config,
      .environment = parts_.environment,
      .membership = parts_.membership,
      .alarms = parts_.alarms,
      .consensus = parts_.consensus,
      .survey = parts_.survey,
      .disk = {.config = parts_.config,
               .environment = parts_.environment,
               .store_used_bytes = parts_.db_size_in_use_bytes,
               .uncommitted_bytes = [this] { return parts_.backend.pending_row_bytes(); },
               .segment_left_bytes = [this] { return parts_.driver->wal_segment_bytes_left(); },
               .shrink_wal = [this] { parts_.driver->purge_wal(); },
               .database = database.get()},
      .lacks_successor = parts_.lacks_successor,
  });
  prefix_quotas = std::make_unique<QuotaTable>(*parts_.store, parts_.environment.loop);
  divergence = std::make_unique<DivergenceMonitor>(DivergenceMonitor::Parts{
      .config = parts_.config,
      .environment = parts_.environment,
      .membership = parts_.membership,
      .store = *parts_.store,
      .checksums = parts_.checksums,
      .consensus = parts_.consensus,
      .maintainer = *maintainer,
      .is_suspended = [this] { return health.is_suspended(); },
      .on_diverged = [this] { on_diverged(); },
      .marks = data.marks.store,
  });
  lineage = std::make_unique<LineageKeeper>(LineageKeeper::Parts{
      .config = parts_.config,
      .environment = parts_.environment,
      .membership = parts_.membership,
      .maintainer = *maintainer,
      .consensus = parts_.consensus,
      .revision = [this] { return parts_.store->current_revision(); },
      .has_same_data = [this](base::NodeId id) { return divergence->has_same_data(id); },
      .log = [this]() -> const raft::Log& { return parts_.driver->log(); },
      .leads_without =
          [this](base::NodeId id) {
            const std::optional<raft::PeerStatus> peer = parts_.driver->raft().peer(id);
            return parts_.driver->leads() && peer && peer->match == base::Index(0);
          },
      .on_outvoted = parts_.on_outvoted,
  });
  releases = std::make_unique<ReleaseMonitor>(parts_.environment, parts_.membership, parts_.survey, [this] {
    return cluster::ClusterUse{.auth = parts_.access.enabled(), .alarm = !parts_.alarms.all().empty()};
  });
  go_comparison = std::make_unique<GoComparison>(GoComparison::Parts{
      .environment = parts_.environment,
      .membership = parts_.membership,
      .store = *parts_.store,
      .consensus = parts_.consensus,
      .divergence = *divergence,
      .maintainer = *maintainer,
      .on_outvoted = [this](base::Index at) { divergence->on_outvoted_by_go(at); },
  });
}

void Background::create_repair(const datadir::DataDir& data) {
  repair = std::make_unique<SelfRepair>(SelfRepair::Parts{
      .config = parts_.config,
      .environment = parts_.environment,
      .membership = parts_.membership,
      .alarms = parts_.alarms,
      .keys = *parts_.store,
      .store = data.store,
      .saved_index = [this] { return parts_.driver->saved(); },
      .has_room_for_copy = [this] { return quota->disk().has_room_for_copy(parts_.db_size_in_use_bytes()); },
      .rewrite_database = [this] { return database->on_damaged(); },
      .rebuild_index = std::bind_front(&IndexKeeper::rebuild, index.get()),
      .take_snapshot = [this](base::Index at) { parts_.driver->force_snapshot(at); },
      .restart_wal = [this](std::function<void()> done) { parts_.driver->restart_wal(std::move(done)); },
      .marks = data.marks,
  });
  disk_liveness = std::make_unique<DiskLiveness>(parts_.config, parts_.environment, [this] {
    // The WAL pauses while a snapshot is installed.
    return DiskLiveness::Sample{
        .log = {parts_.driver->waits_for_wal() && !parts_.consensus.installing(), parts_.driver->saved().value()},
        .store = {parts_.backend.commit_running(), engine_writes},
        .is_store_full = parts_.driver->waits_for_store()};
  });
}

// --- start, tick and stop ---

void Background::start() {
  maintainer->start();
  std::string seal;
  const base::Result<bool> is_sealed = parts_.engine.get(storage::kSealKey, &seal);
  if (parts_.engine.apart_bytes() > 0 || !is_sealed.ok() || *is_sealed) {
    parts_.environment.loop.after(kVerifyStoreDelay, [this] {
      // Startup reads no value files, and no rows if there is a saved index. The engine reports what this hash cannot read.
      if (!parts_.consensus.stopping()) maintainer->hash_kv(0, [](const base::Result<HashAnswer>&) {});
    });
  }
  defragmenter->run_at_start();
  database->schedule();
  value_log_gc.start();
  index->schedule_work();
  versions->start();
  auto_compactor->start();
  corruption_checker->start();
  lineage->start();
  divergence->start();
  releases->start();
  go_comparison->start();
  repair->start();
}

void Background::tick(base::Instant now) {
  leader_guard->tick(now, !parts_.consensus.is_leaderless());
  quota->tick(now);
  repair->tick(now);
  if (parts_.alarms.any(AlarmType::kNoSpace)) auto_compactor->compact_urgently();
  if (!lineage->is_outvoted()) health.resume();
}

void Background::stop() {
  maintainer->stop();
  defragmenter->stop();
  database->stop();
  value_log_gc.stop();
  versions->stop();
  auto_compactor->stop();
  prefix_quotas->stop();
  corruption_checker->stop();
  divergence->stop();
  releases->stop();
  go_comparison->stop();
}

void Background::finish() {
  index->finish();
  if (datadir::DatabaseKeeper* const keeper = database->keeper()) keeper->close();
}

// --- events ---

void Background::on_committed() {
  ++engine_writes;
  maintainer->on_commit();
  value_log_gc.on_commit();
  index->schedule_work();
}

void Background::on_diverged() {
  lineage->when_replaceable([this] { repair->on_diverged(divergence->state().index); });
  health.fail(errors::diverged());
  database->schedule();
}

void Background::on_compacted() {
  quota->on_space_freed();
  defragmenter->run_if_worthwhile(!quota->disk().has_room_for(kDeadBytesMax));
  value_log_gc.on_rows_erased();
  repair->on_compacted();
  database->on_compacted();
}

}  // namespace member
