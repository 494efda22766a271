#include "member/node_wiring.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "cluster/memory_plan.h"
#include "cluster/v2_store.h"
#include "member/access/access.h"
#include "member/entry_check.h"
#include "member/integrity/disk_liveness.h"
#include "member/integrity/lineage_keeper.h"
#include "member/integrity/self_repair.h"
#include "member/leases.h"
#include "member/maintenance/database_mirror.h"
#include "member/maintenance/defragmenter.h"
#include "member/maintenance/index_keeper.h"
#include "member/metrics.h"
#include "member/node.h"
#include "member/operations/fitness_check.h"
#include "member/operations/leader_placement.h"
#include "member/replication/raft_driver.h"
#include "member/replication/reconfiguration.h"
#include "member/replication/snapshot_sender.h"
#include "member/watch/watchers.h"

namespace member {
namespace {

constexpr size_t kCommitsPerPendingBatch = 4;  // so that applying goes on while a commit is written
// A commit costs the disk several times as much as a small write to the WAL, so a lightly used member with peers makes few.
constexpr auto kSmallCommitInterval = std::chrono::seconds(5);
// In member/snap/db: the element of a leaf and the key, and a lease's value too.
constexpr uint64_t kFileBytesPerRevision = 16 + 18, kFileBytesPerLease = 16 + 8 + 16;

storage::BackendOptions backend_options(const cluster::Config& config) {
  storage::BackendOptions options;
  options.pending_bytes_max = cluster::plan_memory(config).pending_batch;
  options.commit_bytes_max = std::min(options.commit_bytes_max, options.pending_bytes_max / kCommitsPerPendingBatch);
  if (config.backend_batch_interval > base::Duration(0)) {
    options.commit_interval = config.backend_batch_interval;
  } else {
    options.small_commit_interval = kSmallCommitInterval;
  }
  if (config.db_file_interval > base::Duration(0)) {  // The other half is for the file's own pause.
    options.commit_interval = std::min(options.commit_interval, config.db_file_interval / 2);
    options.small_commit_interval = std::min(options.small_commit_interval, config.db_file_interval / 2);
  }
  if (config.backend_batch_limit > 0) options.commit_changes_max = static_cast<uint64_t>(config.backend_batch_limit);
  return options;
}

}  // namespace

// --- the components that the node owns ---

Node::Node(const cluster::Config& config, Environment environment, datadir::DataDir& data)
    : config_(config),
      environment_(environment),
      admission_(std::make_unique<Admission>(admission_parts(), cluster::plan_memory(config), requests_.request_timeout())),
      engine_(std::move(data.engine)),
      backend_(*engine_, backend_options(config)),
      membership_(backend_, data.self, data.cluster_id, static_cast<size_t>(std::max<int64_t>(config.max_learners, 0))),
      alarms_(backend_),
      v2_store_(std::make_unique<cluster::V2Store>(backend_)),
      access_(std::make_unique<Access>(access_parts())),
      queues_(environment.seed, data.self),
      turns_(environment.loop) {}

RequestPath::Parts Node::request_parts() {
  return {.config = config_,
          .environment = environment_,
          .membership = membership_,
          .queues = queues_,
          .installation = installation_,
          .access = access_,
          .leases = leases_,
          .applier = applier_,
          .releases = background_.releases,
          .quota = background_.quota,
          .prefix_quotas = background_.prefix_quotas,
          .driver = driver_};
}

// Clients' writes are delayed well before requests_.propose() would refuse them, which leaves room for revokes and compactions.
Admission::Parts Node::admission_parts() {
  const auto backlog = [this]() -> uint64_t { return driver_->committed() - driver_->applied(); };
  return {.loop = environment_.loop,
          .metrics = environment_.metrics,
          .has_leader = [this] { return !driver_->is_leaderless(); },
          .has_room_for_writes = [this, backlog] { return backlog() <= kCommitApplyGapMax / 2 && driver_->has_room(); },
          .apply_backlog = backlog,
          .store_room_bytes = [this] { return backend_.room_bytes(); },
          .is_next_commit_full = [this] { return backend_.is_next_commit_full(); }};
}

// REQUIRES: the membership is constructed.
AccessParts Node::access_parts() {
  return {.config = config_,
          .environment = environment_,
          .backend = backend_,
          .consensus = requests_,
          .cluster_id = membership_.cluster_id(),
          .current_revision = [this] { return store_->current_revision(); },
          .lease_keys = [this](base::LeaseId lease, const auto& visit) { leases_->lessor().for_each_key(lease, visit); }};
}

Background::Parts Node::background_parts() {
  return {.config = config_,
          .environment = environment_,
          .consensus = requests_,
          .engine = *engine_,
          .backend = backend_,
          .membership = membership_,
          .survey = survey_,
          .alarms = alarms_,
          .access = *access_,
          .checksums = checksums_,
          .commits = commits_,
          .store = store_,
          .driver = driver_,
          .db_size_bytes = [this] { return db_size_bytes(); },
          .db_size_in_use_bytes = [this] { return db_size_in_use_bytes(); },
          .lacks_successor = [this] { return leader_placement_->lacks_successor(); },
          .on_outvoted = [this] { on_outvoted(); }};
}

EngineCommits::Parts Node::commit_parts() {
  return {.backend = backend_,
          .environment = environment_,
          .flush = [this] { store_->stamps().flush(); },
          .may_commit = [this] { return !requests_.installing() && !requests_.is_mid_entry(); },
          .may_write_ahead = [this] { return !requests_.installing() && requests_.is_mid_entry(); },
          .awaits_commit =
              [this] {
                return background_.maintainer->awaits_commit() || background_.index->is_starting_over() ||
                       background_.database->awaits_commit() || (driver_ != nullptr && driver_->awaits_commit());
              },
          .saved_index = [this] { return driver_->saved(); },
          .on_committed = std::bind_front(&Node::on_committed, this),
          .on_written_ahead = [this] { on_written_ahead(); },
          .follow =
              [this](const storage::Commit& commit) {
                if (datadir::DatabaseKeeper* const keeper = background_.database->keeper()) keeper->follow(commit);
              }};
}

SnapshotInstallation::Parts Node::installation_parts() {
  const auto keeps = [this](uint64_t bytes) {
    datadir::DatabaseKeeper* const keeper = background_.database->keeper();
    return keeper != nullptr && keeper->make_way_for_snapshot(bytes);
  };
  return {.backend = backend_,
          .engine = *engine_,
          .environment = environment_,
          .options = {.write_bytes = cluster::plan_memory(config_).install_batch,
                      .keeps = keeps,
                      .kept_path = config_.paths().database()},
          .pause_tasks = [this](std::function<void()> on_paused) { background_.maintainer->hold(std::move(on_paused)); },
          .lease_ttl_min_s = [this] { return leases_->lessor().ttl_seconds_min(); },
          .begin_index_files = [this] { return background_.index->begin_replacement(); },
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
      .consensus = requests_,
      .leads = [this] { return driver_->leads(); },
      .is_transferring = [this] { return driver_->is_transferring(); },
      .is_silent = [this] { return driver_->is_silent(); },
      .confirm_leader = std::bind_front(&RequestPath::confirm_leader, &requests_),
      .propose_in_term = std::bind_front(&RequestPath::propose_in_term, &requests_),
  });
  store_->set_leases(leases_.get());
  background_.watchers = std::make_unique<Watchers>(environment_, config_, *store_, read_pool_, admission_->budget());
  store_->set_observers({&checksums_, background_.watchers.get()});
  background_.database = std::make_unique<DatabaseMirror>(DatabaseMirror::Parts{
      .config = config_,
      .environment = environment_,
      .consensus = requests_,
      .engine = *engine_,
      .commits = commits_,
      .health = background_.health,
      .row_bytes =
          [this] {
            return store_->row_bytes() + store_->versions() * kFileBytesPerRevision +
                   leases_->lessor().size() * kFileBytesPerLease;
          },
      .is_compacting = [this] { return store_->finished_compact_revision() < store_->compact_revision(); },
      .when_compacted = [this](DatabaseMirror::Done done) { background_.maintainer->when_compacted(std::move(done)); },
      .has_diverged = [this] { return background_.divergence->has_diverged(); },
      .is_defragmenting = [this] { return background_.defragmenter->is_running(); },
      .is_snapshot_due = [this] { return driver_->awaits_commit(); },
      .on_durable = [this](base::Index index, base::Term term) { driver_->on_durable(index, term); },
  });
  background_.create_index();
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
      .waiters = queues_.waiters,
      .metrics = environment_.metrics,
      .clock = environment_.loop.clock(),
      .begin_entry = [this](base::Index index, base::Term term, const auto& data) { commits_.set_applied(index, term, data); },
      .check_permissions = [this](const wire::InternalRequest& request) { return access_->check_entry(request); },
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

void Node::create_replication() {
  // A very large entry is written in parts. While the engine writes one part, at most one more is built in memory.
  const auto must_pause_entry = [this, part_bytes = backend_options(config_).commit_bytes_max] {
    return backend_.commit_running() && backend_.pending_bytes() >= 2 * part_bytes;
  };
  const auto open_snapshot = [this]() -> base::Result<std::unique_ptr<peer::SnapshotBody>> {
    if (base::Status source = background_.divergence->check_source(); !source.ok()) return source;
    const base::Clock& clock = environment_.loop.clock();
    const auto observe = [&metrics = environment_.metrics, &clock, began = clock.now()] {
      metrics.backend_snapshot_duration.observe_ns((clock.now() - began).count());
    };
    return open_snapshot_body(*background_.maintainer, *background_.divergence, environment_.helper, observe);
  };
  driver_ = std::make_unique<RaftDriver>(RaftDriver::Parts{
      .config = config_,
      .environment = environment_,
      .membership = membership_,
      .consensus = requests_,
      .canonicalize = [this](raft::Entry& entry) { return canonicalize(entry, requests_.loggable_unknown_fields()); },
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
      .on_read_state = [this](std::string_view context, base::Index index) { queues_.reads.confirm(context, index); },
      .on_saved = [this] { commits_.on_saved(); },
      .on_removed = [this] { on_removed(base::Duration(0)); },
      .on_wal_unreadable = [this] { background_.repair->check_log(); },
      .after_turn = [this] { after_turn(); },
      .accepts_message = std::bind_front(&LineageKeeper::accepts, background_.lineage.get()),
      .lineage = [this] { return datadir::to_text(background_.lineage->lineage()); },
      .admits_lineage = std::bind_front(&LineageKeeper::admits, background_.lineage.get()),
      .on_stream_opened = [this](base::NodeId id) { background_.lineage->compare_logs(id); },
  });
  background_.reconfiguration = std::make_unique<Reconfiguration>(Reconfiguration::Parts{
      .config = config_,
      .environment = environment_,
      .membership = membership_,
      .driver = *driver_,
      .consensus = requests_,
      .is_damaged = [this] { return background_.repair->is_damage_confirmed(); },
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
      .health = background_.health,
      .repair = *background_.repair,
      .disk = *background_.disk_liveness,
      .driver = *driver_,
      .reconfiguration = *background_.reconfiguration,
      .consensus = requests_,
      .leader_priority = [this] { return leader_placement_->priority(); },
  });
  leader_placement_ = std::make_unique<LeaderPlacement>(LeaderPlacement::Parts{
      .config = config_,
      .environment = environment_,
      .membership = membership_,
      .health = background_.health,
      .repair = *background_.repair,
      .disk = *background_.disk_liveness,
      .quota = *background_.quota,
      .driver = *driver_,
      .fitness = *fitness_,
  });
}

void Node::list_components() {
  components_.emplace(Components{.config = config_,
                                 .environment = environment_,
                                 .consensus = requests_,
                                 .membership = membership_,
                                 .survey = survey_,
                                 .alarms = alarms_,
                                 .backend = backend_,
                                 .store = *store_,
                                 .v2_store = *v2_store_,
                                 .access = *access_,
                                 .leases = *leases_,
                                 .watchers = *background_.watchers,
                                 .leader_guard = *background_.leader_guard,
                                 .admission = *admission_,
                                 .turns = turns_,
                                 .read_slots = read_slots_,
                                 .read_pool = read_pool_,
                                 .applier = *applier_,
                                 .checksums = checksums_,
                                 .commits = commits_,
                                 .driver = *driver_,
                                 .reconfiguration = *background_.reconfiguration,
                                 .maintainer = *background_.maintainer,
                                 .defragmenter = *background_.defragmenter,
                                 .quota = *background_.quota,
                                 .prefix_quotas = *background_.prefix_quotas,
                                 .divergence = *background_.divergence,
                                 .lineage = *background_.lineage,
                                 .corruption_checker = *background_.corruption_checker,
                                 .versions = *background_.versions,
                                 .releases = *background_.releases,
                                 .health = background_.health,
                                 .repair = *background_.repair,
                                 .disk_liveness = *background_.disk_liveness,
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

bool refuses_as_learner(const cluster::Config& config, const Consensus& consensus) {
  return consensus.is_learner() && !config.is_auto();
}

}  // namespace member
