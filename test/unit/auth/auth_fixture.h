// An auth store on an in-memory engine, with entries as members propose them.
#pragma once

#include <doctest/doctest.h>

#include <string>
#include <string_view>

#include "auth/passwords.h"
#include "auth/store.h"
#include "base/bytes.h"
#include "rpc.pb.h"
#include "storage/backend.h"
#include "storage/keyspace.h"
#include "storage/memory_engine.h"

namespace auth_test {

using wire::Op;

struct Fixture {
  storage::MemoryEngine engine;
  storage::Backend backend{engine};
  auth::Store store{backend, [](std::string_view password) { return auth::hash_password(password, 4, "0123456789abcdef"); }};
  Fixture() { REQUIRE(store.recover().ok()); }

  auth::Identity as(std::string_view user) const { return {std::string(user), store.revision()}; }
  // Applies as root; returns the status.
  base::Status run(Op op, const google::protobuf::Message& request) {
    return store.apply(as("root"), op, request.SerializeAsString()).status();
  }
  void apply(Op op, const google::protobuf::Message& request) { CHECK(run(op, request) == base::Status()); }

  // Each has a different salt.
  std::string hashed(std::string_view password) {
    std::string salt(8, 's');
    base::append_be64(salt, ++salts_);
    return base::base64_encode(*auth::hash_password(password, 4, salt));
  }
  void add_user(std::string_view name, std::string_view password) {
    etcdserverpb::AuthUserAddRequest request;
    request.set_name(std::string(name));
    request.set_hashedpassword(hashed(password));
    apply(Op::kAuthUserAdd, request);
  }
  void delete_user(std::string_view name) {
    etcdserverpb::AuthUserDeleteRequest request;
    request.set_name(std::string(name));
    apply(Op::kAuthUserDelete, request);
  }
  etcdserverpb::AuthUserChangePasswordRequest password_change(std::string_view name, std::string_view password) {
    etcdserverpb::AuthUserChangePasswordRequest request;
    request.set_name(std::string(name));
    request.set_hashedpassword(hashed(password));
    return request;
  }
  void add_role(std::string_view name) {
    etcdserverpb::AuthRoleAddRequest request;
    request.set_name(std::string(name));
    apply(Op::kAuthRoleAdd, request);
  }
  base::Status grant_role(std::string_view user, std::string_view role) {
    etcdserverpb::AuthUserGrantRoleRequest request;
    request.set_user(std::string(user));
    request.set_role(std::string(role));
    return run(Op::kAuthUserGrantRole, request);
  }
  base::Status revoke_role(std::string_view user, std::string_view role) {
    etcdserverpb::AuthUserRevokeRoleRequest request;
    request.set_name(std::string(user));
    request.set_role(std::string(role));
    return run(Op::kAuthUserRevokeRole, request);
  }
  base::Status grant(std::string_view role, authpb::Permission::Type type, std::string_view key, std::string_view end = "") {
    etcdserverpb::AuthRoleGrantPermissionRequest request;
    request.set_name(std::string(role));
    request.mutable_perm()->set_permtype(type);
    request.mutable_perm()->set_key(std::string(key));
    request.mutable_perm()->set_range_end(std::string(end));
    return run(Op::kAuthRoleGrantPermission, request);
  }
  base::Status revoke(std::string_view role, std::string_view key, std::string_view end = "") {
    etcdserverpb::AuthRoleRevokePermissionRequest request;
    request.set_role(std::string(role));
    request.set_key(std::string(key));
    request.set_range_end(std::string(end));
    return run(Op::kAuthRoleRevokePermission, request);
  }
  base::Status enable() { return run(Op::kAuthEnable, etcdserverpb::AuthEnableRequest()); }
  // Users root and alice, role `r` of alice; authentication on.
  void set_up() {
    add_user("root", "r");
    add_user("alice", "a");
    add_role("root");
    add_role("r");
    CHECK(grant_role("root", "root").ok());
    CHECK(grant_role("alice", "r").ok());
    CHECK(enable().ok());
  }
  bool may(std::string_view user, auth::Right right, std::string_view key, std::string_view end = "") const {
    return store.check_keys(as(user), right, {key, end}).ok();
  }
  std::string row(storage::Bucket bucket, std::string_view key) {
    return storage::read_row(backend, bucket, key)->value_or("(none)");
  }

 private:
  uint64_t salts_ = 0;
};

}  // namespace auth_test
