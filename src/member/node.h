// A member at work: the log, the state machine and what stands between them, without any socket. Everything from outside comes
// through the constructor, so the simulator runs this class unchanged. Owner: core loop, all of it.
//
//   propose()  -> raft -> WAL (disk worker) -> commit -> Applier -> Waiter::done
//   linearizable_read() -> one ReadIndex round for all that wait -> Reader::read
//
// Source of behaviour: etcd server/etcdserver/server.go.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "cluster/config.h"
#include "cluster/membership.h"
#include "datadir/data_dir.h"
#include "member/alarms.h"
#include "member/engine_commits.h"
#include "member/environment.h"
#include "member/maintenance/value_log_gc.h"
#include "member/observe/health.h"
#include "member/read_queue.h"
#include "member/replication/snapshot_installation.h"
#include "member/request_id.h"
#include "member/turns.h"
#include "member/waiters.h"
#include "mvcc/store.h"
#include "storage/backend.h"
#include "wire/codec.h"

namespace auth {
struct Identity;
}

namespace google::protobuf {
class Message;
}

namespace member {

class Access;
class Applier;
class AutoCompactor;
class CorruptionChecker;
class Defragmenter;
class LeaderGuard;
class Leases;
class IndexKeeper;
class Maintainer;
class RaftDriver;
class Reconfiguration;
class V2Store;
class VersionMonitor;
class Watchers;

// etcd's flow limit: entries committed but not applied; twice that for revokes with feature PriorityRequest.
inline constexpr uint64_t kCommitApplyGapMax = 5000;
// Proposals that wait for their entry; over it, `too many requests`. Their bytes are bounded by kUncommittedBytesMax.
inline constexpr size_t kProposalsMax = 200'000;
inline constexpr size_t kReadsMax = 500'000;
// A change of the membership waits as long as its client does, but no longer than this.
inline constexpr auto kConfChangeWaitMax = std::chrono::hours(1);

class Node final : private EngineCommits::Owner, private SnapshotInstallation::Owner {
 public:
  // Reads all state back into memory (store, members, alarms). REQUIRES: data from open_data_dir.
  static base::Result<std::unique_ptr<Node>> open(const cluster::Config& config, Environment environment,
                                                  datadir::DataDir data);
  ~Node();
  Node(const Node&) = delete;
  Node& operator=(const Node&) = delete;

  // Starts ticking and proposing; `on_ready` runs once, when this member has published itself and may serve clients.
  void start(std::function<void()> on_ready);
  // `removed` runs once, when this member was removed from the cluster and the others know: it must stop.
  void set_on_removed(std::function<void()> removed) { on_removed_ = std::move(removed); }
  // The log or another member says that we are out.
  void on_removed(base::Duration delay);
  // Ends every wait with `server stopped`, makes what is applied durable, then runs `done`. Nothing may be called after.
  void stop(std::function<void()> done);
  bool stopping() const { return stopping_; }

  // --- requests ---
  // Puts a request into the log for `who`, as of whose rights it is judged when it is applied; `waiter` hears how that went, or
  // why it will never know. `body`: a well-formed message of `op`. Refusals (size, flow, stop) come at once through the waiter.
  void propose(const auth::Identity& who, wire::Op op, std::string_view body, std::unique_ptr<Waiter> waiter);
  // The same for what this member asks of itself: nobody's rights are looked at.
  void propose_own(wire::Op op, std::string_view body, std::unique_ptr<Waiter> waiter);
  // What only a leader may say, in its own term: it is neither handed to another leader nor kept until there is one. Who does
  // not lead, or hands over, is refused at once.
  void propose_in_term(wire::Op op, std::string_view body, std::unique_ptr<Waiter> waiter);
  // The same for a change of the membership; its id is filled in. `waiter` hears the membership's own words. Without a leader
  // it is kept until there is one; it ends when its client is gone.
  void propose_conf_change(raft::ConfChange change, std::unique_ptr<Waiter> waiter);
  // Runs `reader` when the state machine holds everything that was acknowledged before this call.
  void linearizable_read(std::unique_ptr<Reader> reader);
  void linearizable_barrier(std::function<void(const base::Status&)> done);
  base::Status serializable_read_check() const;

  // --- answers ---
  wire::ResponseHeader header(int64_t revision) const;
  wire::ResponseHeader header() const { return header(store().current_revision()); }

  // --- state ---
  const cluster::Config& config() const { return config_; }
  const Environment& environment() const { return environment_; }
  Metrics& metrics() const { return environment_.metrics; }
  std::string metrics_text();
  const cluster::Membership& membership() const { return membership_; }
  const Alarms& alarms() const { return alarms_; }
  Applier& applier() { return *applier_; }
  mvcc::Store& store() { return *store_; }
  const mvcc::Store& store() const { return *store_; }
  // An entry is applied in part, because it takes several turns: what is in the store is not of one moment.
  bool is_mid_entry() const;
  storage::Backend& backend() { return backend_; }
  const storage::Backend& backend() const { return backend_; }
  Maintainer& maintainer() { return *maintainer_; }
  Defragmenter& defragmenter() { return *defragmenter_; }
  IndexKeeper& index() { return *index_; }
  ValueLogGc& value_log_gc() { return value_log_gc_; }
  Health& health() { return health_; }
  // What may leave this member is commits().whole_view(): it must be gone before the node is. REQUIRES: !is_mid_entry().
  EngineCommits& commits() { return commits_; }
  Watchers& watchers() { return *watchers_; }
  RaftDriver& driver() { return *driver_; }
  Reconfiguration& reconfiguration() { return *reconfiguration_; }
  Leases& leases() { return *leases_; }
  CorruptionChecker& corruption_checker() { return *corruption_checker_; }
  LeaderGuard& leader_guard() { return *leader_guard_; }
  Access& access() { return *access_; }
  const Access& access() const { return *access_; }
  VersionMonitor& versions() { return *versions_; }
  V2Store& v2_store() { return *v2_store_; }
  size_t big_reads = 0;  // range_source counts itself here
  Turns& turns() { return turns_; }

  base::NodeId id() const { return membership_.self(); }
  base::NodeId leader() const;
  base::Term term() const;
  base::Index committed_index() const;
  base::Index applied_index() const;
  bool is_leader() const { return leader() == id(); }
  base::LeaseId new_lease_id();  // positive, of no lease there is, and drawn: no other member gives it out
  bool is_learner() const { return membership_.is_learner(id()); }
  const std::string& cluster_version() const { return membership_.cluster_version(); }
  const std::string& storage_version() const { return storage_version_; }
  int64_t quota_bytes() const;     // as Status shows it; the default filled in
  std::string raft_status_json() const;  // as /debug/vars shows it
  uint64_t db_size_bytes() const;  // engine and what is not there yet
  uint64_t db_size_in_use_bytes() const;
  // True if `cost` more bytes would pass the quota (wire-and-disk 5.3). What counts is in use: the rest comes back by itself.
  bool over_quota(int64_t cost) const;
  // There may be room again, after a compaction or with another quota: then the alarm that this member raised ends.
  void look_for_space();

  // A received snapshot takes the place of everything in the store: `path` is its database. `done` runs when it has.
  void install_snapshot(base::Index index, base::Term term, std::string path, std::function<void()> done);
  bool installing() const { return installation_.running(); }
  bool installs(base::Index index) const { return installation_.installs(index); }

  // --- for Applier and RaftDriver ---
  cluster::Membership& mutable_membership() { return membership_; }
  Alarms& mutable_alarms() { return alarms_; }
  std::unique_ptr<Waiter> take_waiter(uint64_t request_id, base::Instant* deadline = nullptr) {
    return waiters_.take(request_id, deadline);
  }
  std::unique_ptr<Waiter> take_conf_change_waiter(uint64_t request_id) { return conf_change_waiters_.take(request_id); }
  base::Duration request_timeout() const;
  void on_empty_entry(base::Term term);
  void on_leader_change(base::NodeId from, base::NodeId to);
  void on_read_state(std::string_view context, base::Index index) { reads_.confirm(context, index); }
  void after_turn();
  void adopt_cluster_version(const std::string& version);
  bool no_space_proposed() const { return no_space_proposed_; }
  void propose_no_space_alarm();
  // What members tell each other through the log.
  void propose_message(wire::Op op, const google::protobuf::Message& message, std::function<void(const base::Status&)> done);

 private:
  Node(const cluster::Config& config, Environment environment, datadir::DataDir& data);

  // EngineCommits::Owner
  bool may_commit() const override { return !installing() && !is_mid_entry(); }
  bool may_go_ahead() const override { return !installing() && is_mid_entry(); }
  bool awaits_commit() const override;
  base::Index saved_index() const override;
  void on_committed(base::Index index, base::Term term) override;
  void on_went_ahead() override;
  void commit_or_end();  // while stopping
  void read_when_confirmed(std::unique_ptr<Reader> reader, bool is_confirmed);

  // SnapshotInstallation::Owner
  void hold_tasks(std::function<void()> held) override;
  int64_t lease_ttl_min_s() const override;
  base::Result<Exchanged> exchange(Images& images) override;
  void on_installed() override;

  base::Status recover(datadir::DataDir& data);
  base::Status recover_applied();  // what the store has applied
  base::Status recover_store();
  base::Result<raft::ConfState> recover_members(const datadir::DataDir& data);
  void tick();
  void expire_waits(base::Instant now);
  void publish();
  void tell_if_ready();
  base::Status timeout_reason(base::Instant deadline) const;
  void end_lost(const std::vector<uint64_t>& lost);
  // `put_in` gives it to Raft, or keeps it; not ok: refused.
  void propose(const auth::Identity& who, wire::Op op, std::string_view body, std::unique_ptr<Waiter> waiter,
               const std::function<base::Status(uint64_t id, std::shared_ptr<const std::string> data)>& put_in);

  const cluster::Config config_;
  Environment environment_;
  std::unique_ptr<storage::Engine> engine_;
  storage::Backend backend_;
  cluster::Membership membership_;
  Alarms alarms_;
  std::unique_ptr<V2Store> v2_store_;
  std::unique_ptr<Access> access_;
  std::unique_ptr<Leases> leases_;
  std::unique_ptr<mvcc::Store> store_;
  RequestIds request_ids_;
  base::Rng lease_ids_;
  Waiters waiters_;
  Waiters conf_change_waiters_;
  std::vector<uint64_t> given_before_;  // requests that leaders before this one were given, and that were not applied by then
  ReadQueue reads_;
  std::unique_ptr<Applier> applier_;
  std::unique_ptr<IndexKeeper> index_;
  std::unique_ptr<Maintainer> maintainer_;
  std::unique_ptr<Defragmenter> defragmenter_;
  ValueLogGc value_log_gc_{*this};
  Health health_;
  std::unique_ptr<Watchers> watchers_;
  std::unique_ptr<LeaderGuard> leader_guard_;
  std::unique_ptr<VersionMonitor> versions_;
  std::unique_ptr<AutoCompactor> auto_compactor_;
  std::unique_ptr<Reconfiguration> reconfiguration_;
  std::unique_ptr<CorruptionChecker> corruption_checker_;
  std::unique_ptr<RaftDriver> driver_;
  Turns turns_;

  EngineCommits commits_{backend_, environment_, *this};
  SnapshotInstallation installation_{backend_, *engine_, environment_, *this};

  std::string storage_version_;
  base::TimerId tick_timer_ = base::kNoTimer;
  base::Instant next_tick_{};
  base::Instant lost_leader_at_{}, leader_since_{};  // the last time each
  std::function<void()> on_ready_;
  bool publishing_ = false;
  bool published_ = false;
  bool no_space_proposed_ = false, space_proposed_ = false;  // the alarm; its end
  bool stopping_ = false;
  std::function<void()> on_stopped_;
  std::function<void()> on_removed_;
};

}  // namespace member
