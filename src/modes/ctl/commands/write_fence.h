// Lets a client invalidate a transaction whose outcome is unknown, so that it has no effect if the network delivers it late.
// Pure.
//
// Comparing the written keys is not enough: a key that is deleted again looks as if it had never been written. So each
// transaction also requires that one existing key, the fence, has a certain modification revision. Once that key has changed,
// the condition is false for good. To break the fence, the client puts the key again with its value and lease. The key is one
// that the client has written anyway, so nothing is added to the store, and nothing is written twice without a fault.
#pragma once

#include <cstdint>
#include <string>

#include "rpc.pb.h"

namespace ctl {

// Makes `request` depend on the modification revision of `key`, which is 0 if the key does not exist.
void require_mod_revision(const std::string& key, etcdserverpb::Compare::CompareResult relation, int64_t revision,
                          etcdserverpb::TxnRequest& request);
// After so many failures of such a condition in a row, another client keeps writing the keys, and the write goes without it.
inline constexpr int kWriteConflictsMax = 8;

class WriteFence {
 public:
  WriteFence() = default;
  explicit WriteFence(const mvccpb::KeyValue& existing) : key_(existing.key()), revision_(existing.mod_revision()) {}

  bool is_set() const { return !key_.empty(); }
  // Adds the condition, if the fence is set. It replaces the last of several others, so that a full transaction still fits.
  // REQUIRES: `request` has no failure branch.
  void guard(etcdserverpb::TxnRequest& request) const;
  // Once this has any response, no transaction that this fence has guarded can succeed. Safe to retry. REQUIRES: is_set().
  etcdserverpb::TxnRequest breaking_request() const;
  // Follows the key through any transaction of the client. A fence without a key takes the last one that was put.
  void observe(const etcdserverpb::TxnRequest& request, const etcdserverpb::TxnResponse& response);

 private:
  std::string key_;
  int64_t revision_ = 0;
};

}  // namespace ctl
