// A contender for a lock or an election: a lease that is kept alive, and a key NAME/LEASE attached to it. The oldest key under
// NAME/ wins. It uses only keys, leases and watches, so it works with every server version. Source of behaviour: etcd
// client/v3/concurrency (session.go, mutex.go, election.go).
//
// Invariants
// - A waiter keeps its place through any outage, until the cluster says that its lease has expired.
// - A holder relies on its lease for one TTL from when it sent the last renewal that succeeded.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "cli/guarded_child.h"
#include "client/lease_keeper.h"
#include "client/watch_client.h"
#include "modes/ctl/interrupts.h"

namespace ctl {

// Must live until the process exits, because its watcher and lease keeper must.
class Contender {
 public:
  static constexpr int64_t kTtlSecondsDefault = 60;
  static constexpr base::Duration kGraceMax = std::chrono::seconds(10);  // between SIGTERM and SIGKILL for a holder's command

  // `kind` is "mutex" or "election", for error messages.
  Contender(Setup& setup, Connection& connection, Interrupts& interrupts, std::string kind)
      : setup_(setup),
        connection_(connection),
        kind_(std::move(kind)),
        interrupts_(interrupts),
        watcher_(*connection.client, connection.loop, client::WatchClient::OnNoLeader::kResume) {}

  // Creates the lease and the key, and waits until the key is the oldest. On failure it revokes the lease.
  base::Status acquire(const std::string& name, const std::string& value, int64_t ttl_seconds);
  // Revokes the lease, which deletes the key. Waits out an outage, unless another interrupt arrives.
  base::Status release();
  // The same after a failure: gives up after --command-timeout.
  void abandon();

  const std::string& key() const { return key_; }
  // The cluster's revision when acquire() succeeded; higher than that of any earlier winner.
  int64_t revision() const { return revision_; }
  // The key as acquire() last read it.
  const etcdserverpb::RangeResponse& pair() const { return pair_; }
  base::Duration ttl() const { return ttl_; }
  // The lease cannot expire before this time. REQUIRES: acquire() succeeded.
  base::Instant lease_ends() const { return std::max(granted_at_, keeper_->renewed_at()) + ttl_; }
  // Of the last renewal that succeeded. REQUIRES: acquire() succeeded.
  base::Duration round_trip() const { return keeper_->round_trip(); }
  // When a holder's command is ended unless another renewal succeeds. REQUIRES: acquire() succeeded.
  cli::GuardedChild::Deadlines command_deadlines() const;
  // Whether the cluster has said that the lease or the key is gone.
  bool lost() const { return keeper_ == nullptr || keeper_->stopped() || key_deleted_; }
  // Returns true after an interrupt, and false as soon as the key may be gone. REQUIRES: acquire() succeeded.
  bool hold_until_interrupted();
  // From now on lost() also becomes true as soon as the key is deleted, not only at the next renewal. REQUIRES: acquire()
  // succeeded.
  void watch_own_key();
  // Asks the cluster whether the key was deleted before this call. Waits like release(). REQUIRES: acquire() succeeded.
  base::Result<bool> has_held_until_now();
  Interrupts& interrupts() { return interrupts_; }

 private:
  base::Status call(std::string_view method, const google::protobuf::MessageLite& request, client::Retry retry,
                    google::protobuf::MessageLite& response);
  base::Status enqueue(const std::string& name, const std::string& value, int64_t ttl_seconds);
  asio::awaitable<void> on_own_key(std::optional<client::WatchUpdate> update);
  base::Status wait_until_first();
  base::Status wait_for_fresh_lease();
  base::Status revoke(const std::function<bool()>& gives_up);
  std::function<bool()> until_next_interrupt() const;
  base::Status wait_for_deletion(const mvccpb::KeyValue& pair, int64_t revision);

  Setup& setup_;
  Connection& connection_;
  const std::string kind_;
  Interrupts& interrupts_;
  client::WatchClient watcher_;
  std::unique_ptr<client::LeaseKeeper> keeper_;
  std::string prefix_, key_;
  int64_t lease_ = 0, create_revision_ = 0, revision_ = 0;
  base::Duration ttl_{0};
  base::Instant granted_at_{};  // when the grant was sent
  bool is_first_ = false, key_deleted_ = false;
  etcdserverpb::RangeResponse pair_;
};

}  // namespace ctl
