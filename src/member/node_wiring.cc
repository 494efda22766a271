#include "member/node_wiring.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "cluster/memory_plan.h"
#include "cluster/v2_store.h"
#include "member/access/access.h"
#include "member/entry_check.h"
#include "member/integrity/copy_remover.h"
#include "member/integrity/corruption_checker.h"
#include "member/integrity/disk_liveness.h"
#include "member/integrity/go_comparison.h"
#include "member/integrity/lineage_keeper.h"
#include "member/integrity/self_repair.h"
#include "member/leases.h"
#include "member/maintenance/auto_compactor.h"
#include "member/maintenance/defragmenter.h"
#include "member/maintenance/index_keeper.h"
#include "member/metrics.h"
#include "member/node.h"
#include "member/operations/fitness_check.h"
#include "member/operations/leader_placement.h"
#include "member/quota/quota_table.h"
#include "member/replication/raft_driver.h"
#include "member/replication/reconfiguration.h"
#include "member/replication/snapshot_sender.h"
#include "member/space/space_limit.h"
#include "member/versions/release_monitor.h"
#include "member/versions/version_monitor.h"
#include "member/watch/leader_guard.h"
#include "member/watch/watchers.h"
#include "mvcc/task.h"

namespace member {
namespace {

constexpr size_t kCommitsPerPendingBatch = 4;  // so that applying goes on while a commit is written
// A commit costs the disk several times as much as a small write to the WAL, so a lightly used member with peers makes few.
constexpr auto kSmallCommitInterval = std::chrono::seconds(5);

storage::BackendOptions backend_options(const cluster::Config& config) {
  storage::BackendOptions options;
  options.pending_bytes_max = cluster::plan_memory(config).pending_batch;
  options.commit_bytes_max = options.pending_bytes_max / kCommitsPerPendingBatch;
  if (config.backend_batch_interval > base::Duration(0)) {
    options.commit_interval = config.backend_batch_interval;
  } else {
    options.small_commit_interval = kSmallCommitInterval;
  }
  if (config.backend_batch_limit > 0) options.commit_changes_max = static_cast<uint64_t>(config.backend_batch_limit);
  return options;
}

}  // namespace

// --- the components that the node owns ---

Node::Node(const cluster::Config& config, Environment environment, datadir::DataDir& data)
    : config_(config),
      environment_(environment),
      admission_(std::make_unique<Admission>(admission_parts(), cluster::plan_memory(config), request_timeout())),
      engine_(std::move(data.engine)),
      backend_(*engine_, backend_options(config)),
      membership_(backend_, data.self, data.cluster_id, static_cast<size_t>(std::max<int64_t>(config.max_learners, 0))),
      alarms_(backend_),
      v2_store_(std::make_unique<cluster::V2Store>(backend_)),
      access_(std::make_unique<Access>(access_parts())),
      request_ids_(environment.seed ^ data.self.value()),
      lease_ids_(~environment.seed ^ data.self.value()),
      reads_(request_ids_),
      leader_guard_(std::make_unique<LeaderGuard>(std::chrono::milliseconds(config.election_ms))),
      versions_(std::make_unique<VersionMonitor>(config_, environment_, backend_, membership_, *this, survey_)),
      turns_(environment.loop) {}

// Clients' writes are delayed well before propose() would refuse them, which leaves room for revokes and compactions.
Admission::Parts Node::admission_parts() {
  const auto backlog = [this]() -> uint64_t { return driver_->committed() - driver_->applied(); };
  return {.loop = environment_.loop,
          .metrics = environment_.metrics,
          .has_leader = [this] { return !driver_->is_leaderless(); },
          .has_room_for_writes = [this, backlog] { return backlog() <= kCommitApplyGapMax / 2 && driver_->has_room(); },
          .apply_backlog = backlog,
          .store_room_bytes = [this] { return backend_.room_bytes(); }};
}

// REQUIRES: the membership is constructed.
AccessParts Node::access_parts() {
  return {.config = config_,
          .environment = environment_,
          .backend = backend_,
          .consensus = *this,
          .cluster_id = membership_.cluster_id(),
          .current_revision = [this] { return store_->current_revision(); },
          .lease_keys = [this](base::LeaseId lease, const auto& visit) { leases_->lessor().for_each_key(lease, visit); }};
}

EngineCommits::Parts Node::commit_parts() {
  return {.backend = backend_,
          .environment = environment_,
          .may_commit = [this] { return !installing() && !is_mid_entry(); },
          .may_write_ahead = [this] { return !installing() && is_mid_entry(); },
          .awaits_commit =
              [this] {
                return maintainer_->awaits_commit() || index_->is_starting_over() ||
                       (driver_ != nullptr && driver_->awaits_commit());
              },
          .saved_index = [this] { return driver_->saved(); },
          .on_committed = std::bind_front(&Node::on_committed, this),
          .on_written_ahead = [this] { on_written_ahead(); }};
}

SnapshotInstallation::Parts Node::installation_parts() {
  return {.backend = backend_,
          .engine = *engine_,
          .environment = environment_,
          .write_bytes = cluster::plan_memory(config_).install_batch,
          .pause_tasks = [this](std::function<void()> on_paused) { maintainer_->hold(std::move(on_paused)); },
          .lease_ttl_min_s = [this] { return leases_->lessor().ttl_seconds_min(); },
          .begin_index_files = [this] { return index_->begin_replacement(); },
          .swap_images = std::bind_front(&Node::swap_images, this),
          .on_installed = [this] { on_installed(); }};
}

void Node::create_store() {
  const cluster::MemoryPlan memory = cluster::plan_memory(config_);
  mvcc::Options options;
  if (config_.compaction_batch_limit > 0) options.compaction_batch_rows = static_cast<size_t>(config_.compaction_batch_limit);
  options.hot_bytes_max = environment_.value_cache_bytes.value_or(memory.value_cache);
  options.sorted_value_bytes_max = memory.sorted_values;
  store_ = std::make_unique<mvcc::Store>(backend_, options);
  if (environment_.add_read_worker) store_->set_fetcher(&read_pool_);
  leases_ = std::make_unique<Leases>(Leases::Parts{
      .config = config_,
      .environment = environment_,
      .backend = backend_,
      .store = *store_,
      .membership = membership_,
      .turns = turns_,
      .consensus = *this,
      .leads = [this] { return driver_->leads(); },
      .is_transferring = [this] { return driver_->is_transferring(); },
      .is_silent = [this] { return driver_->is_silent(); },
      .confirm_leader = std::bind_front(&Node::confirm_leader, this),
      .propose_in_term = std::bind_front(&Node::propose_in_term, this),
  });
  store_->set_leases(leases_.get());
  watchers_ = std::make_unique<Watchers>(environment_, config_, *store_, read_pool_, admission_->budget());
  store_->set_observers({&checksums_, watchers_.get()});
  IndexKeeper::Parts index_parts{
      .environment = environment_,
      .store = *store_,
      .consensus = *this,
      .run_task = [this](std::unique_ptr<mvcc::Task> task) { maintainer_->run(std::move(task)); },
      .request_commit = [this] { commits_.request_commit(); },
      .are_watchers_busy = [this] { return watchers_->is_busy(); },
      .on_rebuilt = [this](const base::Status& damage) { repair_->on_file_replaced("rebuilt the index", damage); },
  };
  index_ = std::make_unique<IndexKeeper>(std::move(index_parts), config_.member_dir(), memory.index_file_keys);
}

// The functions that run for every entry are lambdas, which the compiler can see through.
void Node::create_applier() {
  applier_ = std::make_unique<Applier>(Applier::Parts{
      .backend = backend_,
      .store = *store_,
      .alarms = alarms_,
      .membership = membership_,
      .v2_store = *v2_store_,
      .checksums = checksums_,
      .waiters = waiters_,
      .metrics = environment_.metrics,
      .clock = environment_.loop.clock(),
      .begin_entry = [this](base::Index index, base::Term term, const auto& data) { commits_.set_applied(index, term, data); },
      .check_permissions = [this](const wire::InternalRequest& request) { return check_permissions(request); },
      .apply_lease_request = std::bind_front(&Node::apply_lease_request, this),
      .apply_auth_request = std::bind_front(&Access::apply, access_.get()),
      .apply_cluster_version = std::bind_front(&Node::apply_cluster_version, this),
      .add_state_to = [this](AppliedChecksums& checksums) { add_state_to(checksums); },
      .on_empty_entry = std::bind_front(&Node::on_empty_entry, this),
      .on_request_applied = [this](
                                AppliedEntry&& entry, std::unique_ptr<Waiter> waiter,
                                base::Instant deadline) { on_request_applied(std::move(entry), std::move(waiter), deadline); },
      .on_conf_change_applied = std::bind_front(&Node::on_conf_change_applied, this),
  });
}

void Node::create_maintenance(const datadir::DataDir& data) {
  const auto size_bytes = [this] { return db_size_bytes(); };
  const auto in_use_bytes = [this] { return db_size_in_use_bytes(); };
  maintainer_ = std::make_unique<Maintainer>(Maintainer::Parts{
      .config = config_,
      .environment = environment_,
      .store = *store_,
      .commits = commits_,
      .consensus = *this,
      .prepare_compaction = [this] { return index_->prepare_compaction(); },
      .on_compacted = [this] { on_compacted(); },
      .db_size_bytes = size_bytes,
      .db_size_in_use_bytes = in_use_bytes,
  });
  defragmenter_ = std::make_unique<Defragmenter>(Defragmenter::Parts{
      .config = config_,
      .environment = environment_,
      .engine = *engine_,
      .size_bytes = size_bytes,
      .in_use_bytes = in_use_bytes,
      .when_compacted = std::bind_front(&Maintainer::when_compacted, maintainer_.get()),
      .erase_copies =
          [this](const std::function<void()>& done) { index_->start_over([this, done] { copy_remover_->run(done); }); },
  });
  copy_remover_ = std::make_unique<CopyRemover>(CopyRemover::Parts{
      .config = config_,
      .environment = environment_,
      .membership = membership_,
      .store = *store_,
      .engine = *engine_,
      .consensus = *this,
      .maintainer = *maintainer_,
      .is_sound =
          [this] {
            return divergence_->check_verdict().ok() && repair_->store_damage().empty() && repair_->log_damage().empty();
          },
  });
  auto_compactor_ = std::make_unique<AutoCompactor>(config_, environment_.loop, *store_, *this);
  corruption_checker_ = std::make_unique<CorruptionChecker>(config_, environment_, membership_, *store_, *maintainer_, *this);
  quota_ = std::make_unique<SpaceLimit>(SpaceLimit::Parts{
      .config = config_,
      .environment = environment_,
      .membership = membership_,
      .alarms = alarms_,
      .consensus = *this,
      .survey = survey_,
      .disk = {.config = config_,
               .environment = environment_,
               .store_used_bytes = in_use_bytes,
               .uncommitted_bytes = [this] { return backend_.pending_row_bytes(); },
               .segment_left_bytes = [this] { return driver_->wal_segment_bytes_left(); },
               .shrink_wal = [this] { driver_->shrink_wal(); }},
      .lacks_successor = [this] { return leader_placement_->lacks_successor(); },
  });
  prefix_quotas_ = std::make_unique<QuotaTable>(*store_, environment_.loop);
  divergence_ = std::make_unique<DivergenceMonitor>(DivergenceMonitor::Parts{
      .config = config_,
      .environment = environment_,
      .membership = membership_,
      .store = *store_,
      .checksums = checksums_,
      .consensus = *this,
      .maintainer = *maintainer_,
      .is_suspended = [this] { return health_.is_suspended(); },
      .on_diverged = [this] { on_diverged(); },
      .marks = data.marks.store,
  });
  lineage_ = std::make_unique<LineageKeeper>(LineageKeeper::Parts{
      .config = config_,
      .environment = environment_,
      .membership = membership_,
      .maintainer = *maintainer_,
      .consensus = *this,
      .revision = [this] { return store_->current_revision(); },
      .has_same_data = [this](base::NodeId id) { return divergence_->has_same_data(id); },
      .log = [this]() -> const raft::Log& { return driver_->log(); },
      .leads_without =
          [this](base::NodeId id) {
            const std::optional<raft::PeerStatus> peer = driver_->raft().peer(id);
            return driver_->leads() && peer && peer->match == base::Index(0);
          },
      .on_outvoted = [this] { on_outvoted(); },
  });
  releases_ = std::make_unique<ReleaseMonitor>(environment_, membership_, survey_, [this] {
    return cluster::ClusterUse{.auth = access_->enabled(), .alarm = !alarms_.all().empty()};
  });
  go_comparison_ = std::make_unique<GoComparison>(GoComparison::Parts{
      .environment = environment_,
      .membership = membership_,
      .store = *store_,
      .consensus = *this,
      .divergence = *divergence_,
      .maintainer = *maintainer_,
      .on_outvoted = [this](base::Index index) { divergence_->on_outvoted_by_go(index); },
  });
}

void Node::create_repair(const datadir::DataDir& data) {
  repair_ = std::make_unique<SelfRepair>(SelfRepair::Parts{
      .config = config_,
      .environment = environment_,
      .membership = membership_,
      .alarms = alarms_,
      .keys = *store_,
      .store = data.store,
      .saved_index = [this] { return driver_->saved(); },
      .has_room_for_copy = [this] { return quota_->disk().has_room_for(db_size_in_use_bytes()); },
      .rebuild_index = std::bind_front(&IndexKeeper::rebuild, index_.get()),
      .take_snapshot = [this](base::Index index) { driver_->force_snapshot(index); },
      .restart_wal = [this](std::function<void()> done) { driver_->restart_wal(std::move(done)); },
      .marks = data.marks,
  });
  disk_liveness_ = std::make_unique<DiskLiveness>(config_, environment_, [this] {
    // The WAL pauses while a snapshot is installed.
    return DiskLiveness::Sample{.log = {driver_->waits_for_wal() && !installing(), driver_->saved().value()},
                                .store = {backend_.commit_running(), engine_writes_},
                                .is_store_full = driver_->waits_for_store()};
  });
}

void Node::create_replication() {
  // A very large entry is written in parts. While the engine writes one part, at most one more is built in memory.
  const auto must_pause_entry = [this, part_bytes = backend_options(config_).commit_bytes_max] {
    return backend_.commit_running() && backend_.pending_bytes() >= 2 * part_bytes;
  };
  const auto open_snapshot = [this]() -> base::Result<std::unique_ptr<peer::SnapshotBody>> {
    if (base::Status source = divergence_->check_source(); !source.ok()) return source;
    const base::Clock& clock = environment_.loop.clock();
    const auto observe = [&metrics = environment_.metrics, &clock, began = clock.now()] {
      metrics.backend_snapshot_duration.observe_ns((clock.now() - began).count());
    };
    return open_snapshot_body(*maintainer_, *divergence_, environment_.helper, observe);
  };
  driver_ = std::make_unique<RaftDriver>(RaftDriver::Parts{
      .config = config_,
      .environment = environment_,
      .membership = membership_,
      .consensus = *this,
      .canonicalize = [this](raft::Entry& entry) { return canonicalize(entry, loggable_unknown_fields()); },
      .apply = [this](const raft::Entry& entry) { applier_->apply(entry.index, entry.term, entry.data); },
      .apply_conf_change =
          [this](const raft::Entry& entry) { return applier_->apply_conf_change(entry.index, entry.term, entry.data); },
      .save_conf_state = std::bind_front(&Applier::save_conf_state, applier_.get()),
      .allows_change =
          [this](const raft::ConfChange& change) { return !config_.strict_reconfig_check || may_make(membership_, change); },
      .successor = [this] { return leader_placement_->successor(); },
      .store_is_full = [this] { return backend_.must_wait(); },
      .must_pause_entry = must_pause_entry,
      .store_bytes = [this] { return store_->row_bytes(); },
      .open_snapshot = open_snapshot,
      .install_snapshot = std::bind_front(&Node::install_snapshot, this),
      .on_leader_change = std::bind_front(&Node::on_leader_change, this),
      .on_read_state = [this](std::string_view context, base::Index index) { reads_.confirm(context, index); },
      .on_saved = [this] { commits_.on_saved(); },
      .on_removed = [this] { on_removed(base::Duration(0)); },
      .on_wal_unreadable = [this] { repair_->check_log(); },
      .after_turn = [this] { after_turn(); },
      .accepts_message = std::bind_front(&LineageKeeper::accepts, lineage_.get()),
      .lineage = [this] { return datadir::to_text(lineage_->lineage()); },
      .admits_lineage = std::bind_front(&LineageKeeper::admits, lineage_.get()),
  });
  reconfiguration_ = std::make_unique<Reconfiguration>(Reconfiguration::Parts{
      .config = config_,
      .environment = environment_,
      .membership = membership_,
      .driver = *driver_,
      .consensus = *this,
      .is_damaged = [this] { return repair_->is_damage_confirmed(); },
      .successor = [this] { return leader_placement_->successor(); },
      .ask_if_damaged =
          [this](const cluster::Member& member, const std::function<void(bool)>& done) {
            fitness_->check(member, kFitnessPage, [done](const browsepb::MemberFitness& fitness) { done(fitness.damaged()); });
          },
  });
  fitness_ = std::make_unique<FitnessCheck>(FitnessCheck::Parts{
      .config = config_,
      .environment = environment_,
      .membership = membership_,
      .alarms = alarms_,
      .health = health_,
      .repair = *repair_,
      .disk = *disk_liveness_,
      .driver = *driver_,
      .reconfiguration = *reconfiguration_,
      .consensus = *this,
      .leader_priority = [this] { return leader_placement_->priority(); },
  });
  leader_placement_ = std::make_unique<LeaderPlacement>(LeaderPlacement::Parts{
      .config = config_,
      .environment = environment_,
      .membership = membership_,
      .health = health_,
      .repair = *repair_,
      .disk = *disk_liveness_,
      .quota = *quota_,
      .driver = *driver_,
      .fitness = *fitness_,
  });
}

void Node::list_components() {
  components_.emplace(Components{.config = config_,
                                 .environment = environment_,
                                 .consensus = *this,
                                 .membership = membership_,
                                 .survey = survey_,
                                 .alarms = alarms_,
                                 .backend = backend_,
                                 .store = *store_,
                                 .v2_store = *v2_store_,
                                 .access = *access_,
                                 .leases = *leases_,
                                 .watchers = *watchers_,
                                 .leader_guard = *leader_guard_,
                                 .admission = *admission_,
                                 .turns = turns_,
                                 .read_slots = read_slots_,
                                 .read_pool = read_pool_,
                                 .applier = *applier_,
                                 .checksums = checksums_,
                                 .commits = commits_,
                                 .driver = *driver_,
                                 .reconfiguration = *reconfiguration_,
                                 .maintainer = *maintainer_,
                                 .defragmenter = *defragmenter_,
                                 .quota = *quota_,
                                 .prefix_quotas = *prefix_quotas_,
                                 .divergence = *divergence_,
                                 .lineage = *lineage_,
                                 .corruption_checker = *corruption_checker_,
                                 .versions = *versions_,
                                 .releases = *releases_,
                                 .health = health_,
                                 .repair = *repair_,
                                 .disk_liveness = *disk_liveness_,
                                 .fitness = *fitness_,
                                 .leader_placement = *leader_placement_,
                                 .db_size_bytes = [this] { return db_size_bytes(); },
                                 .db_size_in_use_bytes = [this] { return db_size_in_use_bytes(); },
                                 .metrics_text = [this] { return metrics_text(); }});
}

// --- components that others own ---

WatchSession::Parts watch_session_parts(const Node& node) {
  const Components& all = node.components();
  return {.config = all.config,
          .environment = all.environment,
          .store = all.store,
          .watchers = all.watchers,
          .access = all.access,
          .turns = all.turns,
          .consensus = all.consensus};
}

}  // namespace member
