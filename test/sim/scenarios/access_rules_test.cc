// Auth on a member that lags, was partitioned or restarts: permissions revoked elsewhere, tokens that it has not seen, and keys
// attached to leases by entries that it has not applied.
#include <doctest/doctest.h>

#include <chrono>
#include <optional>
#include <string>
#include <utility>

#include "browse.pb.h"
#include "member/access/access.h"
#include "member/leases.h"
#include "sim/harness/clients.h"
#include "sim/harness/three.h"
#include "sim/harness/users.h"

namespace {

using sim::Answer;
using sim::Machine;

constexpr std::string_view kDenied = "etcdserver: permission denied", kBadToken = "etcdserver: invalid auth token";

rpc::LocalCaller with_certificate(const std::string& user) {
  rpc::LocalCaller caller;
  caller.tls_common_name = user;
  return caller;
}

rpc::LocalCaller with_token(const std::string& token) {
  rpc::LocalCaller caller;
  caller.metadata.add("token", token);
  return caller;
}

bool error_contains(const Answer& answer, std::string_view text) { return answer.error.find(text) != std::string::npos; }

// Authentication is on; user ann, with a password, may read and write keys from "k" to "l".
struct AuthGroup : sim::Three {
  AuthGroup() {
    REQUIRE(sim::enable_users(cluster));
    etcdserverpb::AuthRoleAddRequest role;
    role.set_name("r");
    as_root("Auth/RoleAdd", role);
    etcdserverpb::AuthRoleGrantPermissionRequest permission;
    permission.set_name("r");
    permission.mutable_perm()->set_permtype(authpb::Permission::READWRITE);
    permission.mutable_perm()->set_key("k");
    permission.mutable_perm()->set_range_end("l");
    as_root("Auth/RoleGrantPermission", permission);
    add_user("ann", "r");
  }
  void add_user(const std::string& name, const std::string& role) {
    etcdserverpb::AuthUserAddRequest user;
    user.set_name(name);
    user.set_password("secret");
    as_root("Auth/UserAdd", user);
    etcdserverpb::AuthUserGrantRoleRequest grant;
    grant.set_user(name);
    grant.set_role(role);
    as_root("Auth/UserGrantRole", grant);
  }
  void as_root(const std::string& method, const google::protobuf::Message& request) {
    const Answer answer = call(*cluster.leader(), method, request, sim::as_root());
    CAPTURE(answer.error);
    REQUIRE(answer.kind == Answer::kOk);
  }
  Answer call(Machine& machine, const std::string& method, const google::protobuf::Message& request, rpc::LocalCaller caller) {
    std::optional<Answer> answer;
    cluster.call(
        machine,
        [&machine, path = "/etcdserverpb." + method, body = request.SerializeAsString(), caller = std::move(caller)](
            member::Node&, sim::Cluster::Reply reply) { machine.serve(path, body, caller, std::move(reply)); },
        sim::kPatience, [&answer](Answer got) { answer = std::move(got); });
    REQUIRE(cluster.world().run_while_not(2 * sim::kPatience, [&answer] { return answer.has_value(); }));
    return *answer;
  }
  std::string log_in(const std::string& user) {
    etcdserverpb::AuthenticateRequest request;
    request.set_name(user);
    request.set_password("secret");
    etcdserverpb::AuthenticateResponse response;
    const Answer answer = call(*cluster.leader(), "Auth/Authenticate", request, {});
    REQUIRE(answer.kind == Answer::kOk);
    REQUIRE(response.ParseFromString(answer.fields));
    return response.token();
  }
  Answer read(Machine& machine, const std::string& token) {
    etcdserverpb::RangeRequest request;
    request.set_key("k");
    return call(machine, "KV/Range", request, with_token(token));
  }
  // Returns a follower that is cut off from the leader.
  Machine& partition_follower() {
    Machine& lagging = follower();
    cluster.network().cut(cluster.leader()->id(), lagging.id());
    return lagging;
  }
  // Calls the partitioned member, and heals the network 100 ms later.
  Answer call_lagging(Machine& lagging, const std::string& method, const google::protobuf::Message& request,
                      rpc::LocalCaller caller) {
    (void)cluster.world().after(std::chrono::milliseconds(100), [this] { cluster.network().heal(); });
    return call(lagging, method, request, std::move(caller));
  }
  // The leader starts serving ann's request, and her role is revoked before it continues.
  Answer serve_and_revoke(std::string path, std::string body) {
    Machine& leader = *cluster.leader();
    std::optional<Answer> answer;
    cluster.call(
        leader,
        [&leader, path = std::move(path), body = std::move(body)](member::Node& node, sim::Cluster::Reply reply) {
          leader.serve(path, body, with_certificate("ann"), std::move(reply));
          etcdserverpb::AuthUserRevokeRoleRequest revoke;
          revoke.set_name("ann");
          revoke.set_role("r");
          const std::string bytes = revoke.SerializeAsString();
          wire::InternalRequest entry;
          entry.header.username = "root";
          entry.header.auth_revision = node.components().access.store().revision();
          entry.op = wire::Op::kAuthUserRevokeRole;
          entry.body = bytes;
          REQUIRE(node.components().access.apply(node.requests().applied_index(), entry).status.ok());
        },
        sim::kPatience, [&answer](Answer got) { answer = std::move(got); });
    REQUIRE(cluster.world().run_while_not(2 * sim::kPatience, [&answer] { return answer.has_value(); }));
    return *answer;
  }
  void disable_and_enable_auth() {
    as_root("Auth/AuthDisable", etcdserverpb::AuthDisableRequest());
    as_root("Auth/AuthEnable", etcdserverpb::AuthEnableRequest());
  }
};

}  // namespace

TEST_CASE("access rules: a lagging member refuses a user whose root role was revoked") {
  AuthGroup group;
  group.add_user("boss", "root");
  group.settle();
  Machine& lagging = group.partition_follower();
  etcdserverpb::AuthUserRevokeRoleRequest revoke;
  revoke.set_name("boss");
  revoke.set_role("root");
  group.as_root("Auth/UserRevokeRole", revoke);
  const auth::Store& store = lagging.node().components().access.store();
  REQUIRE(store.check_admin({"boss", store.revision()}).ok());
  CHECK(error_contains(
      group.call_lagging(lagging, "Maintenance/HashKV", etcdserverpb::HashKVRequest(), with_certificate("boss")), kDenied));
}

TEST_CASE("access rules: a long read is refused if its permission is revoked while it is queued") {
  AuthGroup group;
  for (int i = 0; i < 20; ++i) {
    etcdserverpb::TxnRequest puts;
    for (int k = 0; k < 128; ++k) puts.add_success()->mutable_request_put()->set_key("k" + std::to_string(1000 * i + k));
    group.as_root("KV/Txn", puts);
  }
  etcdserverpb::TxnRequest txn;
  etcdserverpb::RangeRequest& range = *txn.add_success()->mutable_request_range();
  range.set_key("k");
  range.set_range_end("l");
  range.set_revision(2);
  range.set_serializable(true);
  browsepb::UsageRequest usage;
  usage.set_prefix("k");
  usage.set_serializable(true);
  const std::string body = txn.SerializeAsString(), usage_body = usage.SerializeAsString();
  SUBCASE("a transaction") { CHECK(error_contains(group.serve_and_revoke("/etcdserverpb.KV/Txn", body), kDenied)); }
  SUBCASE("a usage report") { CHECK(error_contains(group.serve_and_revoke("/browsepb.Browse/Usage", usage_body), kDenied)); }
}

TEST_CASE("access rules: a lagging member accepts a token whose login or user it has not applied yet") {
  AuthGroup group;
  group.settle();
  Machine& lagging = group.partition_follower();
  group.add_user("bob", "r");
  const std::string token = group.log_in("bob");
  REQUIRE_FALSE(lagging.node().components().access.store().credentials("bob").has_value());
  etcdserverpb::RangeRequest request;
  request.set_key("k");
  CHECK(group.call_lagging(lagging, "KV/Range", request, with_token(token)).error.empty());
}

TEST_CASE("access rules: a member that has not applied `auth enable` accepts a token from after it") {
  AuthGroup group;
  group.as_root("Auth/AuthDisable", etcdserverpb::AuthDisableRequest());
  group.settle();
  Machine& lagging = group.partition_follower();
  group.as_root("Auth/AuthEnable", etcdserverpb::AuthEnableRequest());
  const std::string token = group.log_in("ann");
  etcdserverpb::PutRequest put;
  put.set_key("k");
  SUBCASE("a token") { CHECK(group.call_lagging(lagging, "KV/Put", put, with_token(token)).error == ""); }
  SUBCASE("a certificate") { CHECK(group.call_lagging(lagging, "KV/Put", put, with_certificate("ann")).error == ""); }
}

TEST_CASE("access rules: a lagging member neither lists nor renews a lease with forbidden keys") {
  AuthGroup group;
  etcdserverpb::LeaseGrantRequest lease;
  lease.set_id(77);
  lease.set_ttl(600);
  group.as_root("Lease/LeaseGrant", lease);
  group.settle();
  Machine& lagging = group.partition_follower();
  etcdserverpb::PutRequest put;
  put.set_key("secret");
  put.set_lease(77);
  group.as_root("KV/Put", put);
  etcdserverpb::LeaseTimeToLiveRequest lookup;
  lookup.set_id(77);
  lookup.set_keys(true);
  CHECK(error_contains(group.call_lagging(lagging, "Lease/LeaseTimeToLive", lookup, with_certificate("ann")), kDenied));
  lookup.set_keys(false);
  CHECK(group.call(lagging, "Lease/LeaseTimeToLive", lookup, with_certificate("ann")).error.empty());
}

TEST_CASE("access rules: the leader checks a forwarded renewal against keys that the follower lacks") {
  AuthGroup group;
  const base::LeaseId id(77);
  etcdserverpb::LeaseGrantRequest lease;
  lease.set_id(id.value());
  lease.set_ttl(600);
  group.as_root("Lease/LeaseGrant", lease);
  group.settle();
  Machine &leader = *group.cluster.leader(), &lagging = group.follower();
  const auto renew_as = [&](const std::string& user) {
    std::optional<base::Status> result;
    group.cluster.at_once(lagging, [&](member::Node& node) {
      node.components().leases.renew(id, [&result](const base::Result<int64_t>& ttl) { result = ttl.status(); }, user);
    });
    REQUIRE(group.cluster.world().run_while_not(sim::kPatience, [&result] { return result.has_value(); }));
    return *result;
  };
  CHECK(renew_as("ann").ok());
  group.cluster.network().cut(leader.id(), lagging.id());
  etcdserverpb::PutRequest put;
  put.set_key("secret");
  put.set_lease(id.value());
  group.as_root("KV/Put", put);
  group.cluster.network().heal();
  REQUIRE(lagging.node().components().leases.lessor().keys(id)->empty());
  const uint64_t renewed = leader.node().components().environment.metrics.lease_renewed.value();
  CHECK(renew_as("ann").text() == kDenied);
  CHECK(leader.node().components().environment.metrics.lease_renewed.value() == renewed);
  CHECK(renew_as("root").ok());
}

TEST_CASE("access rules: invalidating all tokens is permanent, also on members that were partitioned") {
  AuthGroup group;
  const std::string token = group.log_in("ann");
  Machine& lagging = group.follower();
  CHECK(group.read(lagging, token).error.empty());
  // The member learns of the change from a snapshot.
  group.cut_off(lagging);
  group.cluster.world().run_for(sim::kPatience);
  group.disable_and_enable_auth();
  group.write_a_lot();
  group.cluster.network().heal();
  group.settle();
  for (int starts = 0; starts < 2; ++starts) {
    const std::string fresh_token = group.log_in("ann");
    for (const auto& machine : group.cluster.machines()) {
      CAPTURE(machine->number());
      CHECK(error_contains(group.read(*machine, token), kBadToken));
      CHECK(group.read(*machine, fresh_token).error.empty());
    }
    for (const auto& machine : group.cluster.machines()) machine->kill();
    group.bring_back();
  }
  CHECK(group.cluster.failure().empty());
}
