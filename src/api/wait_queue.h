// The wait queue shared by Lock and Campaign: each caller has a key NAME/LEASE, and the oldest key is at the front. All reads,
// writes and watches use the caller's permissions. An object lives in the coroutine of its call. Owner: core loop. Source: etcd
// client/v3/concurrency (mutex.go, election.go); feature map 3.13.
//
// Invariants
// - A caller is at the front when no key below NAME/ has a lower create revision and its own key still has its original one.
//   A linearizable read confirms this, unless the caller's own entry just did.
// - A caller that gives up deletes its key; otherwise the next one would wait until the lease expires.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "api/proto_call.h"
#include "api/services.h"
#include "member/access/access.h"
#include "member/watch/key_watch.h"
#include "net/wake.h"
#include "rpc.pb.h"

namespace api {

// The keys of a queue are in the range from "NAME/" to "NAME0".
std::string queue_prefix(std::string_view name);
std::string queue_range_end(std::string_view name);

// Makes `txn` conditional on how the create revision of `key` compares with `created`.
void compare_created(const std::string& key, etcdserverpb::Compare::CompareResult result, int64_t created,
                     etcdserverpb::TxnRequest& txn);
// Why a call has ended. REQUIRES: its stream is closed.
asio::awaitable<base::Status> close_status(rpc::ServerStream& stream);

class WaitQueueEntry {
 public:
  // The TTL in seconds of the lease granted for a caller without one. The lease is renewed while the caller waits.
  static constexpr int64_t kImplicitLeaseSeconds = 60;

  // `kind`: "mutex" or "election", for the text of an error.
  WaitQueueEntry(const Components& parts, const member::Caller& caller, std::shared_ptr<rpc::ServerStream> stream,
                 std::string_view name, const char* kind, asio::any_io_executor executor);

  // Resumes the lease's position in the queue, or appends a new key. With `lease` 0, a lease is granted.
  asio::awaitable<base::Status> enter(int64_t lease, std::string value);
  // Returns at the front of the queue, or when the call ends. Error `... session is expired`: the key was deleted.
  asio::awaitable<base::Status> wait_until_first();
  // Deletes the key if it is still this caller's. No wait is needed: the next request to this member sees the deletion.
  void leave();

  const std::string& key() const { return key_; }
  const std::string& value() const { return value_; }  // when the key entered the queue
  int64_t create_revision() const { return created_; }
  int64_t lease() const { return lease_; }
  // For the response header.
  int64_t revision() const { return revision_; }

 private:
  asio::awaitable<base::Status> try_enter(int64_t lease, std::string value);
  base::Status check_read_permission();
  bool holds_key() const;
  base::Status session_expired() const;

  const Components& parts_;
  member::Caller caller_;
  const std::shared_ptr<rpc::ServerStream> stream_;
  const std::string prefix_, end_;
  const char* const kind_;
  const asio::any_io_executor executor_;
  const std::shared_ptr<net::Wake> wake_;
  const member::Access::Subscription on_change_;
  std::string key_, value_;
  int64_t lease_ = 0, created_ = 0, revision_ = 0;
  bool granted_lease_ = false;
  bool created_key_ = false;
  bool waited_ = false;
  std::optional<int64_t> in_doubt_since_;  // the revision after which the key may exist without our knowledge
};

}  // namespace api
