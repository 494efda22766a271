#include "auth/request_check.h"

#include <memory>
#include <variant>

#include "rpc.pb.h"

namespace auth {
namespace {

// Collects the rights that a request needs. The first one that the caller lacks is the verdict.
class NeededRights {
 public:
  NeededRights(const Store& store, const Identity& caller, const LeaseKeys& lease_keys)
      : store_(store), caller_(caller), lease_keys_(lease_keys) {}

  template <class Request>
  void add_encoded(std::string_view body) {
    if (Request request; wire::parse(body, request)) add(request);
  }

  void add_lease(Right right, base::LeaseId lease) {
    if (!verdict_.ok() || lease == base::kNoLease || store_.check_admin(caller_).ok()) return;
    lease_keys_(lease, [this, right](std::string_view key) {
      add_keys(right, key);
      return verdict_.ok();
    });
  }

  const base::Status& verdict() const { return verdict_; }

 private:
  void add_keys(Right right, std::string_view key, std::string_view range_end = {}) {
    if (verdict_.ok()) verdict_ = store_.check_keys(caller_, right, {key, range_end});
  }

  void add(std::monostate) {}
  void add(const wire::RangeRequest& range) { add_keys(Right::kRead, range.key, range.range_end); }
  void add(const wire::PutRequest& put) {
    if (put.prev_kv) add_keys(Right::kRead, put.key);
    add_keys(Right::kWrite, put.key);
    add_lease(Right::kWrite, base::LeaseId(put.lease));
  }
  void add(const wire::DeleteRangeRequest& erase) {
    if (erase.prev_kv) add_keys(Right::kRead, erase.key, erase.range_end);
    add_keys(Right::kWrite, erase.key, erase.range_end);
  }
  void add(const std::unique_ptr<wire::TxnRequest>& nested) { add(*nested); }
  void add(const wire::TxnRequest& txn) {
    for (const wire::Compare& compare : txn.compare) add_keys(Right::kRead, compare.key, compare.range_end);
    for (const auto* branch : {&txn.success, &txn.failure}) {
      for (const wire::RequestOp& op : *branch) std::visit([this](const auto& request) { this->add(request); }, op);
    }
  }

  const Store& store_;
  const Identity& caller_;
  const LeaseKeys& lease_keys_;
  base::Status verdict_;
};

}  // namespace

base::Status check_request(const Store& store, const Identity& caller, wire::Op op, std::string_view body,
                           const LeaseKeys& lease_keys) {
  if (!store.enabled()) return {};
  NeededRights needs(store, caller, lease_keys);
  if (op == wire::Op::kRange) needs.add_encoded<wire::RangeRequest>(body);
  if (op == wire::Op::kPut) needs.add_encoded<wire::PutRequest>(body);
  if (op == wire::Op::kDeleteRange) needs.add_encoded<wire::DeleteRangeRequest>(body);
  if (op == wire::Op::kTxn) needs.add_encoded<wire::TxnRequest>(body);
  if (op == wire::Op::kLeaseRevoke) {
    etcdserverpb::LeaseRevokeRequest revoke;
    if (!revoke.ParseFromArray(body.data(), static_cast<int>(body.size()))) return {};
    needs.add_lease(Right::kWrite, base::LeaseId(revoke.id()));
  }
  return needs.verdict();
}

base::Status check_lease(const Store& store, const Identity& caller, Right right, base::LeaseId lease,
                         const LeaseKeys& lease_keys) {
  NeededRights needs(store, caller, lease_keys);
  needs.add_lease(right, lease);
  return needs.verdict();
}

}  // namespace auth
