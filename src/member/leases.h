// A member's leases: connects the lessor to the log, the clock and client requests. On the leader it proposes revokes of
// expired leases and checkpoints of long ones. Requests that need an entry, a revoke or a leader wait here. Owner: core loop.
// Source: feature map 3.8; wire-and-disk 5.6; etcd server/lease, etcdserver/v3_server.go.
//
// Invariants: a lease ends only by a log entry, and never early. At most kRevokesInFlightMax revokes are in flight, so a
// million leases that expire together neither crowd out other proposals nor take longer than the log needs.
#pragma once

#include <absl/container/btree_map.h>

#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/ids.h"
#include "base/loop.h"
#include "base/status.h"
#include "lease/lessor.h"
#include "member/consensus.h"
#include "member/environment.h"
#include "member/waiters.h"
#include "mvcc/store.h"

namespace cluster {
class Membership;
struct Config;
}  // namespace cluster

namespace peer {
struct Question;
}

namespace member {

class Turns;

class Leases final : public mvcc::LeaseRegistry {
 public:
  // A batch that fits one WAL sync and is applied in about a millisecond.
  static constexpr size_t kRevokesInFlightMax = 512;
  // Leases that expire within this time of each other are found by one scan.
  static constexpr base::Duration kScanSpacing = std::chrono::milliseconds(20);
  // The backoff after a failed revoke (an alarm, no leader); about etcd's highest rate.
  static constexpr base::Duration kRevokePause = std::chrono::milliseconds(500);
  static constexpr size_t kCheckpointsPerEntryMax = 1000;
  static constexpr base::Duration kAppliedWaitMax = std::chrono::seconds(1);
  static constexpr size_t kWaitsMax = 100'000;
  static constexpr size_t kLeaseAnswerBytesMax = 100u << 20;  // of the leader's response with a lease's keys; etcd's limit
  // A member that misses this many ticks has stalled. That time does not count against leases.
  static constexpr int kTicksMissedMax = 3;
  // Header fields of a forwarded renewal that Go etcd does not have: the user's name in base64, and a mark that the sender has
  // not applied a revoke of the lease.
  static constexpr std::string_view kUserField = "x-etcd-lease-user", kLeaseExistsField = "x-etcd-lease-exists";
  // The pause between retries of a request forwarded to the leader, and the timeout of each.
  static constexpr base::Duration kAskLeaderPause = std::chrono::milliseconds(50);
  static constexpr base::Duration kAskLeaderTimeout = std::chrono::seconds(2);

  struct Parts {
    const cluster::Config& config;
    const Environment& environment;
    storage::Backend& backend;
    mvcc::Store& store;
    const cluster::Membership& membership;
    Turns& turns;
    Consensus& consensus;
    std::function<bool()> leads;            // RaftDriver::leads()
    std::function<bool()> is_transferring;  // a leadership transfer is in progress
    std::function<bool()> is_silent;        // RaftDriver::is_silent()
    // Like Consensus::linearizable_barrier, but it does not wait for the store.
    std::function<void(Consensus::Done)> confirm_leader;
    // Like Consensus::propose_message, but the request is never forwarded or queued: it is refused unless leads().
    std::function<void(wire::Op, const google::protobuf::Message&, Consensus::Done)> propose_in_term;
  };

  explicit Leases(Parts parts);
  Leases(const Leases&) = delete;
  Leases& operator=(const Leases&) = delete;

  // Replaces all state and returns the old, which is slow to destroy. The image of a snapshot has its keys attached; at a start
  // the store attaches them afterwards.
  std::unique_ptr<lease::LessorImage> restart(std::unique_ptr<lease::LessorImage> image);

  // --- mvcc::LeaseRegistry
  bool exists(base::LeaseId id) const override { return lessor_.exists(id); }
  void attach(base::LeaseId id, std::string_view key) override { lessor_.attach(id, key); }
  void detach(base::LeaseId id, std::string_view key) override { lessor_.detach(id, key); }

  // --- entries of the log; `body` as in the request of that name ------------------------------------------------------------
  Outcome grant(std::string_view body);
  Outcome revoke(std::string_view body);
  Outcome checkpoint(std::string_view body);

  // --- events of the member ---
  void on_leading(base::Term term);  // the first entry of our term is applied; repeated calls in a term do nothing
  void on_following();               // another member leads, or none
  void on_cluster_version();
  void on_applied();
  void tick(base::Instant now);  // of raft's clock
  // Another member may have been elected unnoticed. No lease is renewed until a quorum confirms us again.
  void on_stall(base::Instant now) {
    stalled_ = true;
    stalled_at_ = now;
  }
  void stop();

  // --- requests of clients ---
  // Each runs `done` once, possibly before it returns. They wait for a leader up to the request timeout and forward to it.
  // renew() gives the new TTL. kNotFound: no such lease. If the renewal is forwarded, the leader checks that `user` may write
  // the lease's keys, some of which this member may not know yet: kPermissionDenied. A Go leader does not check that.
  using Renewed = std::function<void(base::Result<int64_t>)>;
  void renew(base::LeaseId id, Renewed done, std::optional<std::string> user = std::nullopt);
  // The fast path, for when nothing has to be waited for; nullopt: call renew().
  std::optional<base::Result<int64_t>> renew_now(base::LeaseId id);
  struct Found {
    int64_t granted_ttl_s = 0;
    int64_t remaining_s = 0;
    std::vector<std::string> keys;
  };
  using FoundDone = std::function<void(base::Result<Found>)>;
  void find(base::LeaseId id, bool with_keys, FoundDone done);

  // --- requests forwarded by another member: kFailedPrecondition unless we lead ---
  void renew_here(base::LeaseId id, Renewed on_renewed);
  // The same, but it does not wait for this member's backlog of entries if the lease is known.
  void renew_ahead(base::LeaseId id, Renewed on_renewed);
  void find_here(base::LeaseId id, bool with_keys, FoundDone done);

  // Called while the revoke that this member proposed for an expired lease is applied: once for each batch of deleted keys, or
  // once without keys.
  using OnExpiry = std::function<void(base::LeaseId id, const std::vector<std::string>& keys, int64_t revision)>;
  void set_on_expiry(OnExpiry on_expiry) { on_expiry_ = std::move(on_expiry); }

  void note_use(base::LeaseId id, lease::LastUse use) { lessor_.note_use(id, std::move(use)); }
  const lease::Lessor& lessor() const { return lessor_; }

 private:
  using Continuation = std::function<void(const base::Status&)>;
  struct Wait {
    base::Index applied;  // 0: for a leader
    base::Instant deadline;
    Continuation resume;
  };

  struct Renewal {
    base::LeaseId id;
    std::optional<std::string> user;
    base::Instant deadline;
    Renewed done;
  };

  // The time, for the lessor. Detects a stall, whichever event is the first after it.
  base::Instant lessor_now();
  std::optional<base::Result<int64_t>> renew_as_leader(base::LeaseId id);
  bool needs_confirmation(base::LeaseId id) const;
  void confirm_leadership(base::LeaseId kept, Continuation resume);
  // `is_confirmed`: a quorum has confirmed this leader since the renewal arrived.
  void try_renewal(const Renewal& renewal, bool is_confirmed = false);
  void forward_renewal(const Renewal& renewal);
  void retry_renewal(const Renewal& renewal);
  void find_until(base::LeaseId id, bool with_keys, base::Instant deadline, FoundDone done);
  // Forwards a request to the leader's peer port; `done` gets the response body. kNotFound: no such lease. kPermissionDenied.
  // kUnavailable: retry with the leader of that time.
  void ask_leader(std::string_view path, peer::Question question, std::function<void(base::Result<std::string>)> done);
  template <class Done>
  void ask_again(base::Instant deadline, const Done& done, std::function<void()> again);
  // We may have stalled long enough for another leader to be elected, so a quorum must confirm us before a lease is renewed.
  bool leadership_in_doubt() const;
  // Resumes with ok once we lead and have applied the grant of lease `id`, if there is one.
  void when_primary(base::LeaseId id, Continuation resume);
  void wait_applied(Continuation resume);
  void wait_leader(Continuation resume);
  void add_wait(std::vector<Wait>& waits, Wait wait);
  void end_waits(std::vector<Wait>& waits, const base::Status& status);
  void checkpoint_and_finish(base::LeaseId id, const Renewed& done);
  void finish_renewal(base::LeaseId id, Renewed done);
  void renewed();
  base::Result<Found> look_up(base::LeaseId id);
  void arm();
  void scan();
  void revoke_expired(base::Instant now);
  void revoke_done(base::LeaseId id, const base::Status& status);
  void propose_checkpoints(base::Instant now);
  bool may_work() const;
  bool has_remote_leader() const;

  const Parts parts_;
  base::Loop& loop_;
  lease::Lessor lessor_;
  const bool fast_keep_alive_;

  OnExpiry on_expiry_;
  std::set<base::LeaseId> expiring_;  // the revokes in flight, if on_expiry_ is set
  size_t revokes_in_flight_ = 0;
  bool checkpoint_in_flight_ = false;
  bool backlog_ = false;  // the last scan left expired leases
  base::Instant paused_until_{}, last_scan_{}, timer_at_{};
  base::TimerId timer_ = base::kNoTimer;
  base::Instant last_tick_{}, stalled_at_{};
  base::Instant last_running_{};  // the last call of lessor_now(), at least once per tick
  bool stalled_ = false;          // and no quorum has confirmed us since
  base::Term leading_term_;       // of the last promotion

  std::multiset<base::LeaseId> renewing_;  // their renewals wait in this member
  std::vector<Wait> applied_waits_, leader_waits_;
  absl::btree_map<base::LeaseId, std::vector<Continuation>> revoke_waits_;  // renewals of expired leases
  size_t revoke_waits_count_ = 0;
};

}  // namespace member
