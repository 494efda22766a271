// A contender for a lock or an election: a lease that is kept alive, and a key NAME/LEASE attached to it. The oldest key under
// NAME/ wins. It uses only keys, leases and watches, so it works with every server version. Source of behaviour: etcd
// client/v3/concurrency (session.go, mutex.go, election.go).
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "client/lease_keeper.h"
#include "client/watch_client.h"
#include "ctl/interrupts.h"

namespace ctl {

// Must live until the process exits, because its watcher and lease keeper must.
class Contender {
 public:
  static constexpr int64_t kTtlSecondsDefault = 60;

  // `kind` is "mutex" or "election", for error messages.
  Contender(Setup& setup, Connection& connection, std::string kind)
      : setup_(setup),
        connection_(connection),
        kind_(std::move(kind)),
        interrupts_(connection.loop),
        watcher_(*connection.client, connection.loop) {}

  // Creates the lease and the key, and waits until the key is the oldest. On failure it revokes the lease.
  base::Status acquire(const std::string& name, const std::string& value, int64_t ttl_seconds);
  // Revokes the lease, which deletes the key.
  base::Status release();

  const std::string& key() const { return key_; }
  // The cluster's revision when acquire() succeeded; higher than that of any earlier winner.
  int64_t revision() const { return revision_; }
  // The key as acquire() last read it.
  const etcdserverpb::RangeResponse& pair() const { return pair_; }
  bool lost() const { return keeper_ == nullptr || keeper_->stopped() || key_deleted_; }
  // From now on lost() also becomes true as soon as the key is deleted, not only at the next renewal. REQUIRES: acquire()
  // succeeded.
  void watch_own_key();
  // Asks the cluster whether the key still exists. REQUIRES: acquire() succeeded.
  base::Result<bool> still_holds();
  Interrupts& interrupts() { return interrupts_; }

 private:
  base::Status call(std::string_view method, const google::protobuf::MessageLite& request, client::Retry retry,
                    google::protobuf::MessageLite& response);
  base::Status enqueue(const std::string& name, const std::string& value, int64_t ttl_seconds);
  asio::awaitable<void> on_own_key(std::optional<client::WatchUpdate> update);
  base::Status wait_until_first();
  base::Status wait_for_deletion(const mvccpb::KeyValue& pair, int64_t revision);

  Setup& setup_;
  Connection& connection_;
  const std::string kind_;
  Interrupts interrupts_;
  client::WatchClient watcher_;
  std::unique_ptr<client::LeaseKeeper> keeper_;
  std::string prefix_, key_;
  int64_t lease_ = 0, create_revision_ = 0, revision_ = 0;
  bool is_first_ = false, key_deleted_ = false;
  etcdserverpb::RangeResponse pair_;
};

}  // namespace ctl
