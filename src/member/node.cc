#include "member/node.h"

#include <algorithm>
#include <span>
#include <thread>

#include "base/bytes.h"
#include "base/failpoint/failpoint.h"
#include "base/log.h"
#include "base/metrics.h"
#include "base/verify.h"
#include "cluster/conf_state_json.h"
#include "cluster/memory_plan.h"
#include "cluster/v2_store.h"
#include "datadir/force_new_cluster.h"
#include "datadir/takeover/member_rows.h"
#include "member/access/access.h"
#include "member/admission/admission.h"
#include "member/errors.h"
#include "member/integrity/disk_liveness.h"
#include "member/integrity/lineage_keeper.h"
#include "member/integrity/self_repair.h"
#include "member/leases.h"
#include "member/maintenance/database_mirror.h"
#include "member/maintenance/index_keeper.h"
#include "member/metrics.h"
#include "member/operations/fitness_check.h"
#include "member/operations/leader_placement.h"
#include "member/quota/quota_report.h"
#include "member/quota/quota_table.h"
#include "member/replication/raft_driver.h"
#include "member/space/space_limit.h"
#include "member/versions/version_monitor.h"
#include "member/watch/watchers.h"
#include "membership.pb.h"
#include "raft/membership.h"
#include "storage/keyspace.h"
#include "storage/recovery_advice.h"

namespace member {
namespace {

using base::Index;
using base::NodeId;
using base::Status;
using base::Term;
using storage::Bucket;

// The row's key, LevelDB's sequence number and lengths, and its share of filter and index.
constexpr uint64_t kEngineBytesPerRow = 18 + 8 + 4 + 2;
constexpr uint64_t kSmallBucketsBytes = 4096;          // members, versions, the applied index: used even by an empty store
constexpr uint64_t kLeaseBytesParallelMin = 1u << 20;  // above this, reading leases on a second thread is faster
constexpr base::Duration kPublishRetry = std::chrono::seconds(1);

void log_recovered(const cluster::Membership& membership, NodeId self) {
  for (const auto& [id, member] : membership.members()) {
    base::log::info("recovered/added member from store", {{"cluster-id", base::hex(membership.cluster_id())},
                                                          {"local-member-id", base::hex(self.value())},
                                                          {"recovered-remote-peer-id", base::hex(id.value())},
                                                          {"recovered-remote-peer-urls", member.peer_urls},
                                                          {"recovered-remote-peer-is-learner", member.is_learner}});
  }
  const std::string& version = membership.cluster_version();
  if (!version.empty()) {
    base::log::info("set cluster version from store", {{"cluster-version", version.substr(0, version.rfind('.'))}});
  }
}

// Raft's configuration as of the entry `applied`, according to the log. Empty if a change cannot be read.
raft::ConfState logged_members(const datadir::DataDir& data, Index applied) {
  const auto entries =
      std::span(data.log.entries).first(std::min<size_t>(applied - data.snapshot.index, data.log.entries.size()));
  const base::Result<raft::ConfState> state = datadir::conf_state_after(data.snapshot.conf_state, data.snapshot.index, entries);
  return state.ok() ? raft::sorted(*state) : raft::ConfState();
}

void set_alarm_gauges(const Alarms& alarms, Metrics& metrics, bool active) {
  for (const Alarm& alarm : alarms.all()) {
    metrics.set_alarm(base::hex(alarm.member.value()), std::string(alarm_name(alarm.type)), active);
  }
}

}  // namespace

Node::~Node() = default;

base::Result<std::unique_ptr<Node>> Node::open(const cluster::Config& config, Environment environment, datadir::DataDir data) {
  std::unique_ptr<Node> node(new Node(config, environment, data));
  if (Status recovered = node->recover(data); !recovered.ok()) return recovered;
  return node;
}

// Raft's configuration as of the last applied entry.
base::Result<raft::ConfState> Node::recover_members(const datadir::DataDir& data) {
  base::Result<std::optional<std::string>> row = storage::read_row(backend_, Bucket::kMeta, "confState");
  if (!row.ok()) return row.status();
  if (Status status = membership_.recover(); !status.ok()) return status;
  log_recovered(membership_, data.self);
  raft::ConfState state;
  if (row->has_value()) {
    base::Result<raft::ConfState> parsed = cluster::parse_conf_state(**row);
    if (!parsed.ok()) return parsed.status();
    state = std::move(*parsed);
    // Go's etcdutl rewrites the members during a restore, but not this row, which still describes the original cluster.
    const raft::ConfState members = membership_.conf_state();
    const auto ids = [](const raft::ConfState& of) {
      std::set<NodeId> all(of.voters.begin(), of.voters.end());
      all.insert(of.learners.begin(), of.learners.end());
      return all;
    };
    if (!membership_.members().empty() && ids(state) != ids(members)) {
      base::log::warn("the store's confState is from another cluster; using the stored members instead", {{"was", **row}});
      state = members;
      storage::put_row(backend_, Bucket::kMeta, "confState", cluster::conf_state_json(state));
    } else if (state.learners.size() > members.learners.size() && logged_members(data, commits_.index()) == members) {
      // Go etcd sets this row back while it replays its log, so the row may lack a promotion (wire-and-disk 11.2).
      state = members;
      storage::put_row(backend_, Bucket::kMeta, "confState", cluster::conf_state_json(state));
    }
  } else {
    // A received database of an old version has no such row, and ours may not be durable yet.
    state.voters = data.snapshot.conf_state.voters;
    state.learners = data.snapshot.conf_state.learners;
  }
  if (state.voters.empty() && commits_.index() > Index(0)) {
    // An etcd 3.4 database without a snapshot in its log. Its member rows reflect the applied entry.
    state = membership_.conf_state();
  }
  return state;
}

Status Node::recover_store() {
  create_store();
  base::Result<std::unique_ptr<lease::LessorImage>> leases = Status(base::Code::kInternal, "not read");
  std::unique_ptr<mvcc::StoreImage> image;
  {
    const int64_t ttl_min_s = leases_->lessor().ttl_seconds_min();
    const auto read_leases = [&, view = backend_.view()] { leases = lease::LessorImage::read(*view, ttl_min_s); };
    const uint64_t bytes = engine_->range_bytes(storage::row_key(Bucket::kLease, ""), storage::bucket_end(Bucket::kLease));
    std::optional<std::jthread> reader;
    if (bytes >= kLeaseBytesParallelMin) {
      reader.emplace(read_leases);
    } else {
      read_leases();
    }
    image = background_.index->load();
  }
  // Leases come first: the keys that the store finds are attached to them.
  if (!leases.ok()) return leases.status();
  leases_->restart(std::move(*leases));
  const bool has_image = image != nullptr;
  if (has_image) store_->restart(std::move(image));
  if (Status status = has_image ? store_->recover_stamps() : store_->recover(); !status.ok()) return status;
  base::log::info("kvstore restored", {{"current-rev", store_->current_revision()}});
  if (const uint64_t needed = cluster::memory_limit_needed(config_, store_->index_bytes());
      needed > config_.memory_limit_bytes) {
    base::log::warn("the memory limit is too small for the keys; the member may be killed under load",
                    {{"memory-limit-bytes", config_.memory_limit_bytes},
                     {"needed-memory-limit-bytes", needed},
                     {"keys", store_->keys()},
                     {"key-index-bytes", store_->index_bytes()}});
  }
  return {};
}

Status Node::recover(datadir::DataDir& data) {
  // 1. The applied index. It may lag the log, but never the snapshot that the log begins with.
  if (Status applied = commits_.recover(); !applied.ok()) return applied;
  const Index applied = commits_.index();
  base::log::info("restore consistentIndex", {{"index", applied.value()}});
  if (applied < data.snapshot.index) {
    return Status(base::Code::kDataLoss, "the store of " + config_.member_dir() + " ends at entry " +
                                             std::to_string(applied.value()) + ", before the snapshot of the log at " +
                                             std::to_string(data.snapshot.index.value()) +
                                             ": the store was damaged or replaced; " + std::string(storage::kRecoveryAdvice));
  }
  // Go etcd may commit an index with the term of the entry before it (wire-and-disk 11.2).
  if (const size_t count = applied - data.snapshot.index; count > 0 && count <= data.log.entries.size()) {
    const Term logged = data.log.entries[count - 1].term;
    if (logged != commits_.term()) commits_.set_applied(applied, logged, nullptr);
  }

  // 2. Membership, versions, alarms and auth.
  base::Result<raft::ConfState> members = recover_members(data);
  if (!members.ok()) return members.status();
  if (Status status = background_.versions->recover(); !status.ok()) return status;
  if (Status status = alarms_.recover(); !status.ok()) return status;
  if (Status status = v2_store_->recover(); !status.ok()) return status;
  if (Status status = access_->recover(applied); !status.ok()) return status;
  if (!membership_.cluster_version().empty()) {
    base::log::info("enabled capabilities for version", {{"cluster-version", membership_.cluster_version()}});
  }
  if (!membership_.downgrade_target().empty()) {
    base::log::info("cluster is downgrading to target version", {{"target-cluster-version", membership_.downgrade_target()},
                                                                 {"current-server-version", std::string(cluster::kVersion)}});
  }

  // 3. Keys and leases.
  if (Status status = recover_store(); !status.ok()) return status;
  create_applier();
  background_.create_maintenance(data);
  if (Status status = background_.prefix_quotas->recover(); !status.ok()) return status;
  if (Status status = background_.lineage->recover(data, *engine_); !status.ok()) return status;
  background_.create_repair(data);

  // 4. The log: entries after the applied index are applied again.
  create_replication();
  list_components();
  if (Status status = driver_->start(data, applied, commits_.term(), *members); !status.ok()) return status;

  background_.database->open(data.is_imported);
  return {};
}

void Node::start(std::function<void()> on_ready) {
  on_ready_ = std::move(on_ready);
  base::log::info(
      "starting etcd server",
      {{"local-member-id", base::hex(id().value())},
       {"local-server-version", std::string(cluster::kVersion)},
       {"cluster-id", base::hex(membership_.cluster_id())},
       {"cluster-version", membership_.cluster_version().empty() ? "to_be_decided" : membership_.cluster_version()}});
  environment_.metrics.set_server_id(base::hex(id().value()));
  set_alarm_gauges(alarms_, metrics(), true);
  next_tick_ = environment_.loop.clock().now();
  background_.start();
  driver_->start_peers();
  tick();
}

// Ticks Raft's clock once per heartbeat interval. Missed ticks are not made up for.
void Node::tick() {
  const base::Instant now = environment_.loop.clock().now();
  const base::Duration interval = std::chrono::milliseconds(config_.heartbeat_ms);
  next_tick_ = std::max(next_tick_ + interval, now);
  tick_timer_ = environment_.loop.at(next_tick_, [this] { tick(); });
  driver_->tick();
  background_.disk_liveness->measure();
  leader_placement_->tick();
  requests_.expire_waits(now);
  admission_->tick();
  access_->tick(now);
  if (driver_->paused_by_failpoint()) leases_->on_stall(now);
  leases_->tick(now);
  background_.tick(now);
}

void Node::on_removed(base::Duration delay) {
  if (requests_.stopping() || on_removed_ == nullptr) return;
  environment_.loop.after(delay, [this, removed = std::exchange(on_removed_, nullptr)] {
    if (!requests_.stopping()) removed();
  });
}

// Ends each turn of the driver: runs confirmed reads, starts the next ReadIndex round, and schedules the next commit.
void Node::after_turn() {
  // A single voter need not wait for an election timeout.
  if (requests_.leader() == base::kNoNode && !requests_.stopping()) driver_->campaign_if_alone();
  driver_->release_proposals();
  queues_.reads.run(driver_->applied());
  leases_->on_applied();
  std::string context = queues_.reads.take_request(environment_.loop.clock().now());
  if (!context.empty()) driver_->request_read_index(std::move(context));
  // No peer has a sole voter's entries, and a zeroed end of the WAL looks like a torn write. Only the store can tell.
  if (driver_->alone()) backend_.hurry();
  commits_.schedule();
  if (requests_.stopping() && driver_->idle() && !backend_.commit_running() && !requests_.installing()) continue_shutdown();
}

// --- the engine's commits ---------------------------------------------------------------------------------------------------

void Node::on_committed(Index index, Term term) {
  background_.on_committed();
  admission_->on_committed();
  if (requests_.installing()) return installation_.on_commit_finished();
  driver_->wake();  // Applying may have waited for the engine.
  background_.database->on_committed(index, term);
  requests_.stopping() ? continue_shutdown() : commits_.schedule();
}

void Node::on_written_ahead() {
  ++background_.engine_writes;
  if (requests_.installing()) return installation_.on_commit_finished();
  driver_->wake();
  requests_.stopping() ? continue_shutdown() : commits_.schedule();
}

// Shutdown completes once everything applied is durable.
void Node::continue_shutdown() {
  if (requests_.is_mid_entry()) return;  // The driver's next turn calls this again.
  if (commits_.begin() || !on_stopped_) return;
  // Nothing is applied any more: peers have been stopped, and so have proposals.
  // The empty job waits for a step of the index keeper that may still be running.
  environment_.helper.submit([] {},
                             [this, done = std::exchange(on_stopped_, nullptr)] {
                               environment_.engine_writer().submit([this] { background_.finish(); }, done);
                             });
}

// --- a received snapshot ----------------------------------------------------------------------------------------------------

void Node::install_snapshot(const raft::Snapshot& snapshot, std::string path, std::function<void()> done) {
  VERIFY(snapshot.index > commits_.index());
  base::log::info("applying snapshot", {{"current-snapshot-index", commits_.index().value()},
                                        {"current-applied-index", commits_.index().value()},
                                        {"incoming-leader-snapshot-index", snapshot.index.value()},
                                        {"incoming-leader-snapshot-term", snapshot.term.value()}});
  background_.divergence->on_snapshot_received();
  installation_.start(snapshot.index, snapshot.term, std::move(path), std::move(done));
}

base::Result<StorePosition> Node::swap_images(Images& images) {
  const int64_t revision_before = store_->current_revision();
  background_.maintainer->give_up();
  if (images.store != nullptr) background_.index->discard();
  turns_.cancel_long();
  store_->pin_readers(revision_before);
  backend_.thaw();
  Status status = commits_.recover();
  if (status.ok()) status = datadir::complete_member_rows(backend_, environment_.files, config_.snap_dir());
  if (status.ok()) status = membership_.recover();
  if (status.ok()) status = background_.versions->recover();
  set_alarm_gauges(alarms_, metrics(), false);
  if (status.ok()) status = alarms_.recover();
  set_alarm_gauges(alarms_, metrics(), true);
  if (status.ok()) status = v2_store_->recover();
  if (!status.ok()) return status;
  log_recovered(membership_, id());
  base::Result<std::unique_ptr<auth::Image>> access = access_->restart(std::move(images.access), commits_.index());
  if (!access.ok()) return access.status();
  images.access = std::move(*access);
  images.leases = leases_->restart(std::move(images.leases));
  if (images.store == nullptr) {
    store_->restart(std::make_unique<mvcc::StoreImage>()).reset();  // The new index takes the memory of the old one.
    images.store = background_.index->finish_replacement();
  }
  if (images.store == nullptr) {
    base::Result<std::unique_ptr<mvcc::StoreImage>> scanned = mvcc::StoreImage::read(*backend_.view());
    if (!scanned.ok()) return scanned.status();
    images.store = std::move(*scanned);
  }
  images.store = store_->restart(std::move(images.store));
  if (Status stamps = store_->recover_stamps(); !stamps.ok()) return stamps;
  if (Status reloaded = background_.prefix_quotas->reload(); !reloaded.ok()) return reloaded;
  if (!membership_.cluster_version().empty()) {
    leases_->on_cluster_version();
    report_if_ready();
  }
  commits_.on_store_replaced();
  background_.lineage->on_store_replaced();
  background_.watchers->on_restart(revision_before);
  return StorePosition{commits_.index(), store_->current_revision()};
}

void Node::on_installed() {
  background_.database->on_installed();
  if (publishing_ && !published_) {
    // Our proposal may be inside the snapshot, in which case its waiter would never be answered.
    publishing_ = false;
    publish();
  }
  background_.maintainer->resume();
  background_.quota->on_space_freed();
  background_.divergence->on_store_replaced();
  commits_.schedule();
}

// --- the cluster ------------------------------------------------------------------------------------------------------------

void Node::on_leader_change(NodeId from, NodeId to) {
  Metrics& metrics = environment_.metrics;
  metrics.has_leader.set(to == base::kNoNode ? 0 : 1);
  metrics.is_leader.set(to == id() ? 1 : 0);
  if (to != base::kNoNode) metrics.leader_changes_seen.add();
  requests_.note_leader_change(from, to);
  if (to != id()) leases_->on_following();
  if (to == base::kNoNode) return;
  requests_.note_proposals_in_flight();
  publish();
}

// Clients are served only after this process has published its name and URLs through the log.
void Node::publish() {
  if (publishing_ || requests_.stopping() || on_ready_ == nullptr) return;
  publishing_ = true;
  FAILPOINT(beforePublishing);
  membershippb::ClusterMemberAttrSetRequest request;
  request.set_member_id(id().value());
  request.mutable_member_attributes()->set_name(config_.name);
  for (const net::Url& url : config_.advertise_client_urls) request.mutable_member_attributes()->add_client_urls(url.text);
  requests_.propose_message(wire::Op::kClusterMemberAttrSet, request, [this](const Status& published) {
    if (requests_.stopping() || published_) return;
    publishing_ = false;
    if (!published.ok()) {
      base::log::warn("failed to publish local member to cluster through raft",
                      {{"local-member-id", base::hex(id().value())}, {"error", published}});
      environment_.loop.after(kPublishRetry, [this] { publish(); });
      return;
    }
    std::string attributes = "{Name:" + config_.name + " ClientURLs:[";
    for (size_t i = 0; i < config_.advertise_client_urls.size(); ++i) {
      attributes += (i > 0 ? " " : "") + config_.advertise_client_urls[i].text;
    }
    base::log::info("published local member to cluster through raft",
                    {{"local-member-id", base::hex(id().value())},
                     {"local-member-attributes", attributes + "]}"},
                     {"cluster-id", base::hex(membership_.cluster_id())},
                     base::log::Field::duration("publish-timeout", requests_.request_timeout().count())});
    published_ = true;
    access_->on_caught_up();
    report_if_ready();
    background_.quota->on_space_freed();
  });
}

// Until the cluster has a version, every call would be refused.
void Node::report_if_ready() {
  if (published_ && on_ready_ != nullptr && !membership_.cluster_version().empty()) std::exchange(on_ready_, nullptr)();
}

// --- maintenance ---

// A member that is not ready yet serves nobody, and becomes ready if the members of its own history return.
void Node::on_outvoted() {
  if (published_) background_.health.suspend(errors::other_history());
}

uint64_t Node::db_size_bytes() const { return engine_->size_bytes() + backend_.pending_row_bytes(); }
// Estimates the size after a defragmentation from the index. The rest is garbage that LevelDB has not dropped yet.
uint64_t Node::db_size_in_use_bytes() const {
  return std::min(db_size_bytes(), kSmallBucketsBytes + store_->row_bytes() + store_->versions() * kEngineBytesPerRow +
                                       leases_->lessor().size() * lease::kStoredBytesPerLease);
}

// --- shutdown ---------------------------------------------------------------------------------------------------------------

void Node::stop(std::function<void()> done) {
  VERIFY(!requests_.stopping());
  requests_.refuse_all();
  on_stopped_ = std::move(done);
  environment_.loop.cancel(tick_timer_);
  commits_.stop();
  background_.stop();
  fitness_->stop();
  background_.repair->stop();
  admission_->stop();
  access_->stop();
  background_.watchers->stop();
  leases_->stop();
  requests_.fail_all();
  driver_->wake();
}

std::string Node::metrics_text() {
  Metrics& metrics = environment_.metrics;
  const mvcc::Statistics& statistics = store_->statistics();
  metrics.range_total.set_total(statistics.ranges);
  metrics.txn_total.set_total(statistics.txns);
  metrics.put_total.set_total(statistics.puts);
  metrics.delete_total.set_total(statistics.deletes);
  metrics.total_put_size.set(static_cast<double>(statistics.put_bytes));
  metrics.keys_total.set(static_cast<double>(store_->keys()));
  metrics.current_revision.set(static_cast<double>(store_->current_revision()));
  metrics.compact_revision.set(static_cast<double>(store_->compact_revision()));
  metrics.db_total_size.set(static_cast<double>(db_size_bytes()));
  metrics.db_total_size_in_use.set(static_cast<double>(db_size_in_use_bytes()));
  const size_t long_reads = read_slots_.usage_scans + read_slots_.reads.used() + read_slots_.open_responses;
  metrics.db_open_read_transactions.set(static_cast<double>(1 + long_reads));  // As in etcd, one is always open.
  background_.watchers->refresh_metrics();
  admission_->refresh_metrics();
  metrics.known_peers.clear();
  for (const auto& [member, ignored] : membership_.members()) {
    metrics.known_peers.with({base::hex(id().value()), base::hex(member.value())}).set(1);
  }
  for (const NodeId removed : membership_.removed()) {
    for (const AlarmType type : {AlarmType::kNoSpace, AlarmType::kCorrupt}) {
      if (alarms_.all().contains({removed, type})) continue;
      metrics.alarms.remove({base::hex(removed.value()), std::string(alarm_name(type))});
    }
  }
  metrics.is_learner.set(requests_.is_learner() ? 1 : 0);
  metrics.quota_backend_bytes.set(static_cast<double>(background_.quota->limit_bytes()));
  refresh_quota_metrics(*background_.prefix_quotas, access_->enabled(), metrics);
  metrics.proposals_committed.set(static_cast<double>(requests_.committed_index().value()));
  metrics.proposals_applied.set(static_cast<double>(requests_.applied_index().value()));
  metrics.proposals_pending.set(static_cast<double>(queues_.waiters.size()));
  metrics.slow_read_indexes.set_total(queues_.reads.slow());
  metrics.read_indexes_failed.set_total(queues_.reads.failed());
  return metrics.expose();
}

}  // namespace member
