#include "auth/request_check.h"

#include "rpc.pb.h"

namespace auth {
namespace {

using base::LeaseId;
using base::Status;
using wire::Op;

class Check {
 public:
  Check(const Store& store, const Identity& who, const LeaseKeys& lease_keys)
      : store_(store), who_(who), lease_keys_(lease_keys) {}

  Status operator()(const wire::RangeRequest& request) const { return reads(request.key, request.range_end); }
  Status operator()(const wire::PutRequest& request) const {
    if (Status put = writes(request.key); !put.ok()) return put;
    // Otherwise a user could attach a key to a lease and be unable to revoke it.
    if (Status joins = check_lease(store_, who_, Right::kWrite, LeaseId(request.lease), lease_keys_); !joins.ok()) return joins;
    return request.prev_kv ? reads(request.key) : Status();
  }
  Status operator()(const wire::DeleteRangeRequest& request) const {
    if (Status deletes = writes(request.key, request.range_end); !deletes.ok()) return deletes;
    return request.prev_kv ? reads(request.key, request.range_end) : Status();
  }
  Status operator()(const std::unique_ptr<wire::TxnRequest>& request) const { return (*this)(*request); }
  Status operator()(const wire::TxnRequest& request) const {
    for (const wire::Compare& compare : request.compare) {
      if (Status compares = reads(compare.key, compare.range_end); !compares.ok()) return compares;
    }
    for (const auto* branch : {&request.success, &request.failure}) {
      for (const wire::RequestOp& op : *branch) {
        if (Status allowed = std::visit(*this, op); !allowed.ok()) return allowed;
      }
    }
    return {};
  }
  Status operator()(std::monostate) const { return {}; }

 private:
  Status reads(std::string_view key, std::string_view range_end = {}) const {
    return store_.check_keys(who_, Right::kRead, {key, range_end});
  }
  Status writes(std::string_view key, std::string_view range_end = {}) const {
    return store_.check_keys(who_, Right::kWrite, {key, range_end});
  }

  const Store& store_;
  const Identity& who_;
  const LeaseKeys& lease_keys_;
};

template <class Request>
Status check_parsed(const Check& check, std::string_view body) {
  Request request;
  return wire::parse(body, request) ? check(request) : Status();
}

}  // namespace

Status check_lease(const Store& store, const Identity& who, Right right, LeaseId lease, const LeaseKeys& lease_keys) {
  if (lease == base::kNoLease || store.check_admin(who).ok()) return {};
  Status allowed;
  lease_keys(lease, [&](std::string_view key) {
    allowed = store.check_keys(who, right, {key, {}});
    return allowed.ok();
  });
  return allowed;
}

Status check_request(const Store& store, const Identity& who, Op op, std::string_view body, const LeaseKeys& lease_keys) {
  if (!store.enabled()) return {};
  const Check check(store, who, lease_keys);
  switch (op) {
    case Op::kRange:
      return check_parsed<wire::RangeRequest>(check, body);
    case Op::kPut:
      return check_parsed<wire::PutRequest>(check, body);
    case Op::kDeleteRange:
      return check_parsed<wire::DeleteRangeRequest>(check, body);
    case Op::kTxn:
      return check_parsed<wire::TxnRequest>(check, body);
    case Op::kLeaseRevoke: {
      etcdserverpb::LeaseRevokeRequest request;
      if (!request.ParseFromArray(body.data(), static_cast<int>(body.size()))) return {};
      return check_lease(store, who, Right::kWrite, LeaseId(request.id()), lease_keys);
    }
    default:
      return {};
  }
}

}  // namespace auth
