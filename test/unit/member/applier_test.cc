#include "member/applier.h"

#include <doctest/doctest.h>

#include "cluster/config.h"
#include "cluster/membership.h"
#include "cluster/v2_store.h"
#include "member/alarms.h"
#include "member/errors.h"
#include "member/integrity/applied_checksums.h"
#include "member/metrics.h"
#include "rpc.pb.h"
#include "sim/harness/sim_loop.h"
#include "storage/backend.h"
#include "storage/memory_engine.h"
#include "unit/quiet_log.h"

namespace member {
namespace {

// An Applier on a store in memory, with a fake for the rest of the member.
class ApplierRig {
 public:
  ApplierRig() {
    store.set_observers({&checksums});
    REQUIRE(store.recover().ok());
  }

  base::Status apply(wire::Op op, std::string_view body) {
    const auto data = std::make_shared<const std::string>(wire::encode_internal_request({1, {}, 0}, op, body));
    applier.apply(++index, base::Term(1), data);
    return outcome.status;
  }
  base::Status put(std::string_view key, std::string_view value) {
    return apply(wire::Op::kPut, wire::encode(wire::PutRequest{key, value}));
  }
  base::Status set_alarm(etcdserverpb::AlarmRequest::AlarmAction action) {
    etcdserverpb::AlarmRequest request;
    request.set_action(action);
    request.set_alarm(etcdserverpb::NOSPACE);
    return apply(wire::Op::kAlarm, request.SerializeAsString());
  }
  uint32_t last_checksum() const { return checksums.since(index).at(index); }

  Outcome apply_lease_request(const wire::InternalRequest& request) {
    etcdserverpb::LeaseGrantRequest grant;
    if (!grant.ParseFromString(std::string(request.body))) return {errors::unmarshal(), 0, {}};
    lease_sum += static_cast<uint64_t>(grant.id());
    return {};
  }

  const QuietLog quiet;
  storage::MemoryEngine engine;
  storage::Backend backend{engine};
  AppliedChecksums checksums;
  mvcc::Store store{backend};
  Alarms alarms{backend};
  cluster::Membership membership{backend, base::NodeId(1), 7, 1};
  cluster::V2Store v2_store{backend};
  Waiters waiters;
  const cluster::Config config = cluster::Config::defaults();
  Metrics metrics{config};
  sim::SimClock clock;
  Applier applier{{.backend = backend,
                   .store = store,
                   .alarms = alarms,
                   .membership = membership,
                   .v2_store = v2_store,
                   .checksums = checksums,
                   .waiters = waiters,
                   .metrics = metrics,
                   .clock = clock,
                   .begin_entry = [](base::Index, base::Term, const auto&) {},
                   .check_permissions = [this](const wire::InternalRequest&) { return permission; },
                   .apply_lease_request = std::bind_front(&ApplierRig::apply_lease_request, this),
                   .apply_auth_request = [](base::Index, const wire::InternalRequest&) { return Outcome(); },
                   .apply_cluster_version = [](base::Index, const std::string&) {},
                   .add_state_to = [this](AppliedChecksums& to) { to.add(lease_sum); },
                   .on_empty_entry = [](base::Term) {},
                   .on_request_applied = [this](AppliedEntry&& entry, std::unique_ptr<Waiter>,
                                                base::Instant) { outcome = std::move(entry.outcome); },
                   .on_conf_change_applied = [](const raft::ConfChange&, const base::Status&) {}}};

  base::Index index;
  Outcome outcome;
  base::Status permission;
  uint64_t lease_sum = 0;
};

TEST_CASE("applier: a write that an alarm or a permission refuses has no effect") {
  ApplierRig rig;
  REQUIRE(rig.put("a", "1").ok());
  REQUIRE(rig.set_alarm(etcdserverpb::AlarmRequest::ACTIVATE).ok());
  CHECK((rig.put("b", "1") == errors::no_space()));
  REQUIRE(rig.set_alarm(etcdserverpb::AlarmRequest::DEACTIVATE).ok());
  rig.permission = base::Status(base::Code::kPermissionDenied, "denied");
  CHECK((rig.put("b", "1") == rig.permission));
  CHECK(rig.store.current_revision() == 2);
  rig.permission = {};
  CHECK(rig.put("b", "1").ok());
  CHECK(rig.outcome.revision == 3);
}

TEST_CASE("applier: an explicitly empty range_end in the log means one key") {
  ApplierRig rig;
  REQUIRE(rig.put("a", "1").ok());
  REQUIRE(rig.put("b", "1").ok());
  CHECK(rig.apply(wire::Op::kDeleteRange, std::string("\x0a\x01\x61\x12\x00", 5)).ok());
  CHECK(rig.store.keys() == 1);
}

TEST_CASE("applier: unknown fields that only Go can skip are ignored") {
  const std::string long_size = '\x7a' + std::string(7, '\x80') + '\0';
  const std::string deep_groups = std::string(1000, '\x7b') + std::string(1000, '\x7c');
  for (const std::string& unknown : {long_size, deep_groups}) {
    ApplierRig rig;
    CHECK(rig.apply(wire::Op::kPut, "\x0a\x01k" + unknown).ok());
    CHECK(rig.store.current_revision() == 2);
    CHECK(rig.apply(wire::Op::kLeaseGrant, "\x10\x05" + unknown).ok());
    CHECK(rig.lease_sum == 5);
  }
}

TEST_CASE("applier: the checksum of an entry shows each kind of difference") {
  ApplierRig ours, theirs;
  const auto on_both = [&](wire::Op op, const std::string& body) {
    REQUIRE(ours.apply(op, body).ok());
    REQUIRE(theirs.apply(op, body).ok());
    return ours.last_checksum() == theirs.last_checksum();
  };
  const std::string put_other = wire::encode(wire::PutRequest{"other", "x"});
  REQUIRE(on_both(wire::Op::kPut, put_other));

  SUBCASE("a value, and later the result of a compare that has no effect") {
    REQUIRE(ours.put("k", "1").ok());
    REQUIRE(theirs.put("k", "2").ok());
    CHECK(ours.last_checksum() != theirs.last_checksum());
    REQUIRE(on_both(wire::Op::kPut, put_other));
    etcdserverpb::TxnRequest txn;
    etcdserverpb::Compare& compare = *txn.add_success()->mutable_request_txn()->add_compare();
    compare.set_key("k");
    compare.set_target(etcdserverpb::Compare::VALUE);
    compare.set_value("1");
    CHECK_FALSE(on_both(wire::Op::kTxn, txn.SerializeAsString()));
  }
  SUBCASE("the number of keys, at every later entry") {
    REQUIRE(ours.put("other", "x").ok());
    REQUIRE(theirs.put("extra", "x").ok());
    CHECK_FALSE(on_both(wire::Op::kAuthStatus, ""));
  }
  SUBCASE("the leases") {
    ours.lease_sum = 1;
    CHECK_FALSE(on_both(wire::Op::kPut, put_other));
  }
  SUBCASE("a permission") {
    ours.permission = base::Status(base::Code::kPermissionDenied, "denied");
    REQUIRE_FALSE(ours.apply(wire::Op::kAuthStatus, "").ok());
    REQUIRE(theirs.apply(wire::Op::kAuthStatus, "").ok());
    CHECK(ours.last_checksum() != theirs.last_checksum());
  }
}

}  // namespace
}  // namespace member
