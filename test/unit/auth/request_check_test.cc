#include "auth/request_check.h"

#include <doctest/doctest.h>

#include "auth_fixture.h"

namespace {

using auth::Identity;
using authpb::Permission;
using base::LeaseId;
using wire::Op;

using Txn = etcdserverpb::TxnRequest;

Txn txn(const std::function<void(Txn&)>& fill) {
  Txn result;
  fill(result);
  return result;
}

}  // namespace

TEST_CASE("auth: permissions cover both branches of nested transactions") {
  auth_test::Fixture f;
  f.set_up();
  CHECK(f.grant("r", Permission::READ, "read", "ree").ok());
  CHECK(f.grant("r", Permission::WRITE, "write", "writf").ok());
  CHECK(f.grant("r", Permission::READWRITE, "both").ok());
  const auth::LeaseKeys lease_keys = [](LeaseId lease, const std::function<bool(std::string_view)>& visit) {
    if (lease == LeaseId(1)) (void)(visit("both") && visit("write1"));
    if (lease == LeaseId(2)) (void)(visit("both") && visit("read"));
  };
  const auto allowed = [&](Op op, const google::protobuf::Message& request, const char* user = "alice") {
    return auth::check_request(f.store, f.as(user), op, request.SerializeAsString(), lease_keys).ok();
  };
  const auto put = [](const char* key, int64_t lease = 0, bool prev_kv = false) {
    etcdserverpb::PutRequest request;
    request.set_key(key);
    request.set_lease(lease);
    request.set_prev_kv(prev_kv);
    return request;
  };
  const auto erase = [](const char* key, const char* end, bool prev_kv) {
    etcdserverpb::DeleteRangeRequest request;
    request.set_key(key);
    request.set_range_end(end);
    request.set_prev_kv(prev_kv);
    return request;
  };
  CHECK(allowed(Op::kPut, put("write1")));
  CHECK_FALSE(allowed(Op::kPut, put("read")));
  CHECK_FALSE(allowed(Op::kPut, put("write1", 0, true)));
  CHECK(allowed(Op::kPut, put("both", 0, true)));
  CHECK(allowed(Op::kPut, put("both", 1)));
  CHECK_FALSE(allowed(Op::kPut, put("both", 2)));
  CHECK(allowed(Op::kPut, put("both", 3)));
  CHECK(allowed(Op::kPut, put("anything", 2, true), "root"));
  CHECK(allowed(Op::kDeleteRange, erase("write", "writf", false)));
  CHECK_FALSE(allowed(Op::kDeleteRange, erase("write", "writf", true)));
  CHECK_FALSE(allowed(Op::kDeleteRange, erase("write", "writg", false)));
  etcdserverpb::LeaseRevokeRequest revoke;
  revoke.set_id(1);
  CHECK(allowed(Op::kLeaseRevoke, revoke));
  revoke.set_id(2);
  CHECK_FALSE(allowed(Op::kLeaseRevoke, revoke));

  CHECK(allowed(Op::kTxn, txn([](Txn& t) { t.add_compare()->set_key("read"); })));
  CHECK_FALSE(allowed(Op::kTxn, txn([](Txn& t) { t.add_compare()->set_key("write"); })));
  CHECK_FALSE(allowed(Op::kTxn, txn([](Txn& t) {
                        t.add_compare()->set_key("read");
                        t.mutable_compare(0)->set_range_end("z");
                      })));
  CHECK_FALSE(allowed(Op::kTxn, txn([&](Txn& t) { *t.add_failure()->mutable_request_put() = put("read"); })));
  const auto nested = [&](const char* key) {
    return txn([&](Txn& t) {
      Txn* inner = t.add_success()->mutable_request_txn()->add_failure()->mutable_request_txn();
      inner->add_success()->mutable_request_range()->set_key(key);
    });
  };
  CHECK(allowed(Op::kTxn, nested("read")));
  CHECK_FALSE(allowed(Op::kTxn, nested("write")));
  CHECK(allowed(Op::kCompaction, etcdserverpb::CompactionRequest()));
  // No user is logged in; once authentication is off, all requests pass.
  CHECK(auth::check_request(f.store, Identity(), Op::kPut, put("both").SerializeAsString(), lease_keys).text() ==
        "etcdserver: user name is empty");
  CHECK(f.run(Op::kAuthDisable, etcdserverpb::AuthDisableRequest()).ok());
  CHECK(auth::check_request(f.store, Identity(), Op::kPut, put("both").SerializeAsString(), lease_keys).ok());
}
