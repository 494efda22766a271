// Callers in line for a lock or an election: each has a key NAME/LEASE, and who has the oldest is at the front. What Lock and
// Campaign share. Everything is read, written and watched with the caller's own rights. Lives in the coroutine of its call.
// Owner: core loop. Source: etcd client/v3/concurrency (mutex.go, election.go); feature map 3.13.
//
// Invariants
// - A caller is at the front when no key below NAME/ has a lower create revision, and its own key still has the one it was
//   given: a read that all members agree on says so, unless the own entry just did.
// - Who gives up takes its key out of the line, or the next would wait until its lease ends.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "api/services.h"
#include "api/signal.h"
#include "member/access/access.h"
#include "member/watch/key_watch.h"
#include "rpc.pb.h"

namespace api {

// "NAME/" holds the keys of a line, up to "NAME0".
std::string line_prefix(std::string_view name);
std::string line_end(std::string_view name);

// Lets `txn` succeed only while `key` was created in that relation to `created`.
void compare_created(const std::string& key, etcdserverpb::Compare::CompareResult result, int64_t created,
                     etcdserverpb::TxnRequest& txn);
// Why a call is over. REQUIRES: its stream is closed.
asio::awaitable<base::Status> why_closed(rpc::ServerStream& stream);

class KeyLine {
 public:
  // Seconds of a lease that is made for a caller without one. While it waits the lease is renewed.
  static constexpr int64_t kOwnLeaseSeconds = 60;

  // `kind`: "mutex" or "election", for the text of an error.
  KeyLine(member::Node& node, const member::Caller& caller, std::shared_ptr<rpc::ServerStream> stream, std::string_view name,
          const char* kind, asio::any_io_executor executor);

  // Takes the place that the lease has in this line, or puts a new key at its end. `lease` 0: one is made.
  asio::awaitable<base::Status> enter(int64_t lease, std::string value);
  // Returns when the front is reached. `... session is expired`: the key is gone. An end of the call ends the wait.
  asio::awaitable<base::Status> reach_front();
  // Takes the key out, if it is still the one of this caller. Needs no waiting: what is asked of this member next sees it.
  void leave();

  const std::string& key() const { return key_; }
  const std::string& value() const { return value_; }  // of the key when it was entered
  int64_t create_revision() const { return created_; }
  int64_t lease() const { return lease_; }
  // For the header of the answer.
  int64_t revision() const { return revision_; }

 private:
  base::Status check_rights();
  bool holds_key() const;
  base::Status expired() const;

  member::Node& node_;
  member::Caller caller_;
  const std::shared_ptr<rpc::ServerStream> stream_;
  const std::string prefix_, end_;
  const char* const kind_;
  const asio::any_io_executor executor_;
  const std::shared_ptr<Signal> signal_;
  const member::Access::Attention on_change_;
  std::string key_, value_;
  int64_t lease_ = 0, created_ = 0, revision_ = 0;
  bool made_lease_ = false;
  bool made_key_ = false;
  bool waited_ = false;
  std::optional<int64_t> in_doubt_since_;  // the revision after which the key may have been made without our knowing
};

}  // namespace api
