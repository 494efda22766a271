#include "auth/request_check.h"

#include "rpc.pb.h"

namespace auth {
namespace {

using base::LeaseId;
using base::Status;
using wire::Op;

class PermissionCheck {
 public:
  PermissionCheck(const Store& store, const Identity& caller, const LeaseKeys& lease_keys)
      : store_(store), caller_(caller), lease_keys_(lease_keys) {}

  Status operator()(const wire::RangeRequest& request) const { return check_read(request.key, request.range_end); }
  Status operator()(const wire::PutRequest& request) const {
    if (Status status = check_write(request.key); !status.ok()) return status;
    // Otherwise a user could attach a key to a lease and be unable to revoke it.
    if (Status status = check_lease(store_, caller_, Right::kWrite, LeaseId(request.lease), lease_keys_); !status.ok()) {
      return status;
    }
    return request.prev_kv ? check_read(request.key) : Status();
  }
  Status operator()(const wire::DeleteRangeRequest& request) const {
    if (Status status = check_write(request.key, request.range_end); !status.ok()) return status;
    return request.prev_kv ? check_read(request.key, request.range_end) : Status();
  }
  Status operator()(const std::unique_ptr<wire::TxnRequest>& request) const { return (*this)(*request); }
  Status operator()(const wire::TxnRequest& request) const {
    for (const wire::Compare& compare : request.compare) {
      if (Status status = check_read(compare.key, compare.range_end); !status.ok()) return status;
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
  Status check_read(std::string_view key, std::string_view range_end = {}) const {
    return store_.check_keys(caller_, Right::kRead, {key, range_end});
  }
  Status check_write(std::string_view key, std::string_view range_end = {}) const {
    return store_.check_keys(caller_, Right::kWrite, {key, range_end});
  }

  const Store& store_;
  const Identity& caller_;
  const LeaseKeys& lease_keys_;
};

template <class Request>
Status check_parsed(const PermissionCheck& check, std::string_view body) {
  Request request;
  return wire::parse(body, request) ? check(request) : Status();
}

}  // namespace

Status check_lease(const Store& store, const Identity& caller, Right right, LeaseId lease, const LeaseKeys& lease_keys) {
  if (lease == base::kNoLease || store.check_admin(caller).ok()) return {};
  Status allowed;
  lease_keys(lease, [&](std::string_view key) {
    allowed = store.check_keys(caller, right, {key, {}});
    return allowed.ok();
  });
  return allowed;
}

Status check_request(const Store& store, const Identity& caller, Op op, std::string_view body, const LeaseKeys& lease_keys) {
  if (!store.enabled()) return {};
  const PermissionCheck check(store, caller, lease_keys);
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
      return check_lease(store, caller, Right::kWrite, LeaseId(request.id()), lease_keys);
    }
    default:
      return {};
  }
}

}  // namespace auth
