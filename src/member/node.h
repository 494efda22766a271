// A running member: the Raft log, the state machine and everything between them, without sockets. All I/O comes in through the
// Environment, so the simulator runs this class unchanged. Owner: core loop.
//
// It owns and connects the parts. Requests take the RequestPath; what runs beside them is in Background.
// Source of behaviour: etcd server/etcdserver/server.go.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "cluster/config.h"
#include "cluster/membership.h"
#include "datadir/data_dir.h"
#include "member/admission/admission.h"
#include "member/alarms.h"
#include "member/applier.h"
#include "member/background.h"
#include "member/components.h"
#include "member/engine_commits.h"
#include "member/environment.h"
#include "member/integrity/applied_checksums.h"
#include "member/integrity/divergence_monitor.h"
#include "member/maintenance/maintainer.h"
#include "member/read_pool.h"
#include "member/read_slots.h"
#include "member/replication/reconfiguration.h"
#include "member/replication/snapshot_installation.h"
#include "member/request_path.h"
#include "member/turns.h"
#include "member/versions/peer_survey.h"
#include "mvcc/store.h"
#include "storage/backend.h"
#include "wire/codec.h"

namespace member {

struct AccessParts;

class Node {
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

  // --- for the wiring and tests ---
  base::NodeId id() const { return membership_.self(); }
  RequestPath& requests() { return requests_; }
  const RequestPath& requests() const { return requests_; }
  const Components& components() const { return *components_; }
  std::string metrics_text();
  uint64_t db_size_bytes() const;  // the engine plus the uncommitted batch
  uint64_t db_size_in_use_bytes() const;
  // Ends each turn of the Raft driver.
  void after_turn();

 private:
  // --- the wiring, in node_wiring.cc ---
  Node(const cluster::Config& config, Environment environment, datadir::DataDir& data);
  RequestPath::Parts request_parts();
  Admission::Parts admission_parts();
  AccessParts access_parts();
  Background::Parts background_parts();
  EngineCommits::Parts commit_parts();
  SnapshotInstallation::Parts installation_parts();
  // In this order, each after the state that it needs has been recovered.
  void create_store();
  void create_applier();
  void create_replication();
  void list_components();

  // --- for the Applier, in node_apply.cc ---
  Outcome apply_lease_request(const wire::InternalRequest& request);
  void apply_cluster_version(base::Index index, const std::string& version);
  void add_state_to(AppliedChecksums& checksums) const;
  void on_empty_entry(base::Term term);
  void on_request_applied(AppliedEntry&& entry, std::unique_ptr<Waiter> waiter, base::Instant deadline);
  void on_conf_change_applied(const raft::ConfChange& change, const base::Status& result);

  // --- events of the other parts ---
  void on_leader_change(base::NodeId from, base::NodeId to);
  void on_outvoted();
  void on_committed(base::Index index, base::Term term);
  void on_written_ahead();
  void install_snapshot(const raft::Snapshot& snapshot, std::string path, std::function<void()> done);
  base::Result<StorePosition> swap_images(Images& images);
  void on_installed();

  Metrics& metrics() const { return environment_.metrics; }
  void continue_shutdown();
  base::Status recover(datadir::DataDir& data);
  base::Status recover_store();
  base::Result<raft::ConfState> recover_members(const datadir::DataDir& data);
  void tick();
  void publish();
  void report_if_ready();

  const cluster::Config config_;
  Environment environment_;
  RequestPath requests_{request_parts()};  // outlives all parts that take the Consensus
  std::unique_ptr<Admission> admission_;   // before all parts that hold calls, whose slots return to it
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
  RequestQueues queues_;
  std::unique_ptr<Applier> applier_;
  Background background_{background_parts()};
  std::unique_ptr<RaftDriver> driver_;
  std::unique_ptr<FitnessCheck> fitness_;  // these two after the driver, which they use
  std::unique_ptr<LeaderPlacement> leader_placement_;
  Turns turns_;
  ReadSlots read_slots_{turns_};
  ReadPool read_pool_{environment_, turns_};  // after the store and the slots, which its queued jobs use

  EngineCommits commits_{commit_parts()};
  SnapshotInstallation installation_{installation_parts()};
  std::optional<Components> components_;  // set once all exist

  base::TimerId tick_timer_ = base::kNoTimer;
  base::Instant next_tick_{};
  std::function<void()> on_ready_;
  bool publishing_ = false;
  bool published_ = false;
  std::function<void()> on_stopped_;
  std::function<void()> on_removed_;
};

}  // namespace member
