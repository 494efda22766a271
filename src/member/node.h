// A running member: the Raft log, the state machine and everything between them, without sockets. All I/O comes in through the
// Environment, so the simulator runs this class unchanged. Owner: core loop.
//
//   propose()  -> raft -> WAL (disk worker) -> commit -> Applier -> Waiter::done
//   linearizable_read() -> one ReadIndex round for all waiting reads -> Reader::read
//
// Source of behaviour: etcd server/etcdserver/server.go.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "cluster/config.h"
#include "cluster/membership.h"
#include "datadir/data_dir.h"
#include "member/admission/admission.h"
#include "member/alarms.h"
#include "member/applier.h"
#include "member/components.h"
#include "member/consensus.h"
#include "member/engine_commits.h"
#include "member/environment.h"
#include "member/integrity/applied_checksums.h"
#include "member/integrity/divergence_monitor.h"
#include "member/maintenance/maintainer.h"
#include "member/maintenance/value_log_gc.h"
#include "member/observe/health.h"
#include "member/read_pool.h"
#include "member/read_queue.h"
#include "member/read_slots.h"
#include "member/replication/reconfiguration.h"
#include "member/replication/snapshot_installation.h"
#include "member/request_id.h"
#include "member/turns.h"
#include "member/versions/peer_survey.h"
#include "member/waiters.h"
#include "mvcc/store.h"
#include "storage/backend.h"
#include "wire/canonical.h"
#include "wire/codec.h"

namespace member {

struct AccessParts;
class AutoCompactor;
class CopyRemover;
class GoComparison;
class IndexKeeper;

// etcd's backpressure limit on entries that are committed but not applied. Revokes get twice that with PriorityRequest.
inline constexpr uint64_t kCommitApplyGapMax = 5000;
// Proposals that wait for their entry; further ones get `too many requests`. MemoryPlan::uncommitted bounds their bytes.
inline constexpr size_t kProposalsMax = 200'000;
inline constexpr size_t kReadsMax = 500'000;
// A membership change waits as long as its client does, but no longer than this.
inline constexpr auto kConfChangeWaitMax = std::chrono::hours(1);

class Node final : public Consensus {
 public:
  // Reads all state back into memory (store, members, alarms). REQUIRES: data from open_data_dir.
  static base::Result<std::unique_ptr<Node>> open(const cluster::Config& config, Environment environment,
                                                  datadir::DataDir data);
  ~Node();
  Node(const Node&) = delete;
  Node& operator=(const Node&) = delete;

  // Starts ticking and proposing; `on_ready` runs once, when this member has published itself and may serve clients.
  void start(std::function<void()> on_ready);
  // `removed` runs once, when this member has been removed from the cluster and must stop.
  void set_on_removed(std::function<void()> removed) { on_removed_ = std::move(removed); }
  // The log or another member reports that this member was removed.
  void on_removed(base::Duration delay);
  // Ends every wait with `server stopped`, makes what is applied durable, then runs `done`. Nothing may be called after.
  void stop(std::function<void()> done);

  // --- Consensus ---
  void propose(const auth::Identity& who, wire::Op op, std::string_view body, std::unique_ptr<Waiter> waiter) override;
  void propose_encoded(const auth::Identity& who, wire::Op op, std::string_view body, int64_t cost,
                       std::unique_ptr<Waiter> waiter) override;
  void propose_own(wire::Op op, std::string_view body, std::unique_ptr<Waiter> waiter) override;
  void propose_message(wire::Op op, const google::protobuf::Message& message, Done done) override;
  void propose_conf_change(raft::ConfChange change, std::unique_ptr<Waiter> waiter) override;
  base::LeaseId new_lease_id() override;
  base::Duration request_timeout() const override;
  void linearizable_read(std::unique_ptr<Reader> reader) override;
  void linearizable_barrier(Done done) override;
  void catch_up(Done done) override;
  void after_promise(std::function<void()> resume) override;
  wire::ResponseHeader header(int64_t revision) const override;
  base::NodeId id() const override { return membership_.self(); }
  base::NodeId leader() const override;
  bool is_leaderless() const override;
  bool is_learner() const override { return membership_.is_learner(id()); }
  base::Term term() const override;
  base::Index committed_index() const override;
  bool has_open_promise() const override;
  base::Index applied_index() const override;
  bool is_mid_entry() const override;
  bool installing() const override { return installation_.running(); }
  bool stopping() const override { return stopping_; }

  // For a request that is valid only in the leader's current term: it is never forwarded or queued. It is refused at once
  // unless this member leads and is not transferring the leadership.
  void propose_in_term(wire::Op op, const google::protobuf::Message& message, Done done);

  // --- for the wiring and tests ---
  const Components& components() const { return *components_; }
  std::string metrics_text();
  uint64_t db_size_bytes() const;  // the engine plus the uncommitted batch
  uint64_t db_size_in_use_bytes() const;
  // Ends each turn of the Raft driver.
  void after_turn();

 private:
  // --- the wiring, in node_wiring.cc ---
  Node(const cluster::Config& config, Environment environment, datadir::DataDir& data);
  Admission::Parts admission_parts();
  AccessParts access_parts();
  EngineCommits::Parts commit_parts();
  SnapshotInstallation::Parts installation_parts();
  // In this order, each after the state that it needs has been recovered.
  void create_store();
  void create_applier();
  void create_maintenance(const datadir::DataDir& data);
  void create_repair(const datadir::DataDir& data);
  void create_replication();
  void list_components();

  // --- for the Applier, in node_apply.cc ---
  base::Status check_permissions(const wire::InternalRequest& request) const;
  Outcome apply_lease_request(const wire::InternalRequest& request);
  void apply_cluster_version(base::Index index, const std::string& version);
  void add_state_to(AppliedChecksums& checksums) const;
  base::Status check_for_older_members(const wire::InternalRequest& request) const;
  void on_empty_entry(base::Term term);
  void on_request_applied(AppliedEntry&& entry, std::unique_ptr<Waiter> waiter, base::Instant deadline);
  void on_conf_change_applied(const raft::ConfChange& change, const base::Status& result);

  // --- events of the other parts ---
  void on_leader_change(base::NodeId from, base::NodeId to);
  void on_diverged();
  void on_outvoted();
  void on_compacted();
  void on_committed(base::Index index, base::Term term);
  void on_written_ahead();
  void install_snapshot(const raft::Snapshot& snapshot, std::string path, std::function<void()> done);
  base::Result<StorePosition> swap_images(Images& images);
  void on_installed();

  Metrics& metrics() const { return environment_.metrics; }
  void continue_shutdown();
  void confirm_leader(Done done);
  void read_when_confirmed(std::unique_ptr<Reader> reader, bool is_confirmed);
  // Which unknown fields of a request may enter the log at the cluster's version.
  wire::UnknownFields loggable_unknown_fields() const;
  base::Status recover(datadir::DataDir& data);
  base::Status recover_store();
  base::Result<raft::ConfState> recover_members(const datadir::DataDir& data);
  void tick();
  void expire_waits(base::Instant now);
  void publish();
  void report_if_ready();
  base::Status timeout_reason(base::Instant deadline) const;
  void fail_lost_proposals(const std::vector<uint64_t>& lost);
  struct Proposal {
    const auth::Identity& who;
    wire::Op op;
    std::string_view body;
    std::optional<int64_t> cost = std::nullopt;  // set only for a body in the canonical encoding
    bool is_for_this_term = false;
    bool has_caught_up = false;  // a refusal is final
  };
  void submit(const Proposal& proposal, std::unique_ptr<Waiter> waiter);
  void submit_after_catching_up(const Proposal& proposal, std::unique_ptr<Waiter> waiter);
  bool is_awaited(Waiters& waiters, uint64_t id);

  const cluster::Config config_;
  Environment environment_;
  std::unique_ptr<Admission> admission_;  // before all parts that hold calls, whose slots return to it
  std::unique_ptr<storage::Engine> engine_;
  storage::Backend backend_;
  cluster::Membership membership_;
  PeerSurvey survey_{environment_, membership_};
  Alarms alarms_;
  std::unique_ptr<cluster::V2Store> v2_store_;
  std::unique_ptr<Access> access_;
  std::unique_ptr<Leases> leases_;
  AppliedChecksums checksums_;
  std::unique_ptr<mvcc::Store> store_;
  RequestIds request_ids_;
  base::Rng lease_ids_;
  Waiters waiters_;
  Waiters conf_change_waiters_;
  std::vector<uint64_t> sent_to_old_leader_;  // ids of the requests that were in flight when the leader changed
  ReadQueue reads_;
  std::unique_ptr<Applier> applier_;
  std::unique_ptr<IndexKeeper> index_;
  std::unique_ptr<Maintainer> maintainer_;
  std::unique_ptr<Defragmenter> defragmenter_;
  std::unique_ptr<CopyRemover> copy_remover_;
  ValueLogGc value_log_gc_{environment_, *engine_, [this] { return store_->statistics().put_bytes; }};
  Health health_;
  std::unique_ptr<SelfRepair> repair_;
  std::unique_ptr<DiskLiveness> disk_liveness_;
  uint64_t engine_writes_ = 0;  // completed ones
  std::unique_ptr<Watchers> watchers_;
  std::unique_ptr<LeaderGuard> leader_guard_;
  std::unique_ptr<VersionMonitor> versions_;
  std::unique_ptr<AutoCompactor> auto_compactor_;
  std::unique_ptr<Reconfiguration> reconfiguration_;
  std::unique_ptr<CorruptionChecker> corruption_checker_;
  std::unique_ptr<SpaceLimit> quota_;
  std::unique_ptr<QuotaTable> prefix_quotas_;
  std::unique_ptr<DivergenceMonitor> divergence_;
  std::unique_ptr<LineageKeeper> lineage_;
  std::unique_ptr<ReleaseMonitor> releases_;
  std::unique_ptr<GoComparison> go_comparison_;
  std::unique_ptr<RaftDriver> driver_;
  std::unique_ptr<FitnessCheck> fitness_;
  std::unique_ptr<LeaderPlacement> leader_placement_;
  Turns turns_;
  ReadSlots read_slots_{turns_};
  ReadPool read_pool_{environment_, turns_};  // after the store and the slots, which its queued jobs use

  EngineCommits commits_{commit_parts()};
  SnapshotInstallation installation_{installation_parts()};
  std::optional<Components> components_;  // set once all exist

  base::TimerId tick_timer_ = base::kNoTimer;
  base::Instant next_tick_{};
  base::Instant lost_leader_at_{}, leader_since_{};  // the most recent of each
  std::function<void()> on_ready_;
  bool publishing_ = false;
  bool published_ = false;
  bool stopping_ = false;
  std::function<void()> on_stopped_;
  std::function<void()> on_removed_;
};

}  // namespace member
