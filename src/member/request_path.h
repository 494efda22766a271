// The request path of a member: what happens to a proposal or a read between its handler and Raft, and how long it waits.
// Owner: core loop. Source of behaviour: etcd server/etcdserver/v3_server.go.
//
//   propose()  -> raft -> WAL (disk worker) -> commit -> Applier -> Waiter::done
//   linearizable_read() -> one ReadIndex round for all waiting reads -> Reader::read
#pragma once

#include <memory>
#include <optional>
#include <vector>

#include "cluster/config.h"
#include "cluster/membership.h"
#include "member/components.h"
#include "member/consensus.h"
#include "member/environment.h"
#include "member/read_queue.h"
#include "member/replication/snapshot_installation.h"
#include "member/request_id.h"
#include "member/waiters.h"
#include "wire/canonical.h"

namespace member {

// etcd's backpressure limit on entries that are committed but not applied. Revokes get twice that with PriorityRequest.
inline constexpr uint64_t kCommitApplyGapMax = 5000;
// Proposals that wait for their entry; further ones get `too many requests`. MemoryPlan::uncommitted bounds their bytes.
inline constexpr size_t kProposalsMax = 200'000;
inline constexpr size_t kReadsMax = 500'000;
// A membership change waits as long as its client does, but no longer than this.
inline constexpr auto kConfChangeWaitMax = std::chrono::hours(1);

// The requests that wait. They refer to the store and to other parts that use the RequestPath, so they are destroyed before it.
struct RequestQueues {
  explicit RequestQueues(uint64_t seed, base::NodeId self)
      : request_ids(seed ^ self.value()), lease_ids(~seed ^ self.value()) {}

  RequestIds request_ids;
  base::Rng lease_ids;
  Waiters waiters;
  Waiters conf_change_waiters;
  ReadQueue reads{request_ids};
};

class RequestPath final : public Consensus {
 public:
  // Nearly every part takes the Consensus, so this is built first. The pointers are set by the time Raft starts.
  struct Parts {
    const cluster::Config& config;
    const Environment& environment;
    const cluster::Membership& membership;
    RequestQueues& queues;
    const SnapshotInstallation& installation;
    const std::unique_ptr<Access>& access;
    const std::unique_ptr<Leases>& leases;
    const std::unique_ptr<Applier>& applier;
    const std::unique_ptr<ReleaseMonitor>& releases;
    const std::unique_ptr<SpaceLimit>& quota;
    const std::unique_ptr<QuotaTable>& prefix_quotas;
    const std::unique_ptr<RaftDriver>& driver;
  };
  explicit RequestPath(const Parts& parts) : parts_(parts) {}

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
  void after_promise(std::move_only_function<void()> resume) override;
  wire::ResponseHeader header(int64_t revision) const override;
  base::NodeId id() const override { return parts_.membership.self(); }
  base::NodeId leader() const override;
  bool is_leaderless() const override;
  bool is_learner() const override { return parts_.membership.is_learner(id()); }
  base::Term term() const override;
  base::Index committed_index() const override;
  bool has_open_promise() const override;
  base::Index applied_index() const override;
  bool is_mid_entry() const override;
  bool installing() const override { return parts_.installation.running(); }
  bool stopping() const override { return stopping_; }

  // For a request that is valid only in the leader's current term: it is never forwarded or queued. It is refused at once
  // unless this member leads and is not transferring the leadership.
  void propose_in_term(wire::Op op, const google::protobuf::Message& message, Done done);
  // Waits for a quorum to confirm the leader, but not for this member to apply anything.
  void confirm_leader(Done done);
  // Which unknown fields of a request may enter the log at the cluster's version.
  wire::UnknownFields loggable_unknown_fields() const;

  // --- events ---
  void expire_waits(base::Instant now);
  void note_leader_change(base::NodeId from, base::NodeId to);
  // A new leader may never get these. Those that still wait soon after its empty entry are failed.
  void note_proposals_in_flight();
  void on_empty_entry(base::Term term);
  // A stop first refuses new requests, and fails the waiting ones once the other parts have stopped.
  void refuse_all() { stopping_ = true; }
  void fail_all();

 private:
  struct Proposal {
    const auth::Identity& who;
    wire::Op op;
    std::string_view body;
    std::optional<int64_t> cost = std::nullopt;  // set only for a body in the canonical encoding
    bool is_for_this_term = false;
    bool is_final = false;  // see decide_again.h
  };
  void submit(const Proposal& proposal, std::unique_ptr<Waiter> waiter);
  void submit_again(const Proposal& proposal, std::unique_ptr<Waiter> waiter);
  base::Status check_for_older_members(const wire::InternalRequest& request) const;
  bool is_awaited(Waiters& waiters, uint64_t id);
  void read_when_confirmed(std::unique_ptr<Reader> reader, bool is_confirmed);
  base::Status timeout_reason(base::Instant deadline) const;
  void fail_lost_proposals(const std::vector<uint64_t>& lost);

  const Parts parts_;
  const cluster::Config& config_ = parts_.config;
  const Environment& environment_ = parts_.environment;
  RequestQueues& queues_ = parts_.queues;
  const std::unique_ptr<RaftDriver>& driver_ = parts_.driver;
  std::vector<uint64_t> sent_to_old_leader_;         // ids of the requests that were in flight when the leader changed
  base::Instant lost_leader_at_{}, leader_since_{};  // the most recent of each
  bool stopping_ = false;
};

}  // namespace member
