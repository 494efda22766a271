#include "auth/store.h"

#include <doctest/doctest.h>

#include "auth_fixture.h"
#include "base/crc32c.h"

namespace {

using auth::Identity;
using auth::Right;
using auth_test::Fixture;
using authpb::Permission;
using base::Status;
using storage::Bucket;
using wire::Op;
using namespace std::string_view_literals;

// The same numbers as in the Go program that computed the checksums below.
class ReferenceRng {
 public:
  explicit ReferenceRng(uint64_t seed) : state_(seed) {}
  uint64_t operator()(uint64_t limit) {
    state_ = state_ * 6364136223846793005 + 1442695040888963407;
    return (state_ >> 33) % limit;
  }

 private:
  uint64_t state_;
};

template <class Request>
Request request(const std::function<void(Request&)>& fill) {
  Request result;
  fill(result);
  return result;
}

}  // namespace

// 600 random changes and queries per seed, also run on the auth store of etcd 3.7.4: a checksum over every error text, every
// permission check and the final rows.
TEST_CASE("auth: errors, permissions, revision and rows are those of Go members") {
  struct Row {
    uint64_t seed;
    uint32_t sum;
  };
  for (const Row& row : {Row{1, 0x9592e7ff}, Row{2, 0x07d79af4}, Row{3, 0xd6b54a57}, Row{4, 0x74c0721f}, Row{5, 0xe6597caa},
                         Row{6, 0x3ff4f5e1}, Row{7, 0xacb62793}, Row{8, 0xf3ccc6c8}}) {
    CAPTURE(row.seed);
    Fixture f;
    ReferenceRng next(row.seed);
    uint32_t sum = 0;
    const auto add = [&sum](std::string_view text) { sum = base::crc32c_extend(base::crc32c_extend(sum, text), "\0"sv); };
    const std::string users[] = {"root", "a", "b", "c", ""}, roles[] = {"root", "r", "s", "t", ""};
    const std::string keys[] = {"a", "b", "ba", "c", "d", "e", ""},
                      ends[] = {"", std::string(1, '\0'), "b", "bb", "c", "f", "a"};
    const auto run = [&f](Op op, const google::protobuf::Message& message) {
      // Entries are applied as root, which may not exist here: the Go program bypasses that check.
      return f.store.apply_for_test(op, message.SerializeAsString());
    };
    for (int i = 0; i < 600; ++i) {
      const std::string user = users[next(5)], role = roles[next(5)];
      std::string key = keys[next(7)], end = ends[next(7)];
      const auto type = static_cast<Permission::Type>(next(3));
      const std::string hashed = base::base64_encode("$2a$" + std::to_string(i));
      Status status;
      switch (next(20)) {
        case 0:
        case 1:
        case 2:
          status = run(Op::kAuthUserAdd, request<etcdserverpb::AuthUserAddRequest>([&](auto& r) {
                         r.set_name(user);
                         r.set_hashedpassword(hashed);
                       }));
          break;
        case 3:
          status = run(Op::kAuthUserAdd, request<etcdserverpb::AuthUserAddRequest>([&](auto& r) {
                         r.set_name(user);
                         r.mutable_options()->set_no_password(true);
                       }));
          break;
        case 4:
          status = run(Op::kAuthUserDelete, request<etcdserverpb::AuthUserDeleteRequest>([&](auto& r) { r.set_name(user); }));
          break;
        case 5:
          status = run(Op::kAuthUserChangePassword, request<etcdserverpb::AuthUserChangePasswordRequest>([&](auto& r) {
                         r.set_name(user);
                         r.set_hashedpassword(hashed);
                       }));
          break;
        case 6:
        case 7:
        case 8:
          status = run(Op::kAuthUserGrantRole, request<etcdserverpb::AuthUserGrantRoleRequest>([&](auto& r) {
                         r.set_user(user);
                         r.set_role(role);
                       }));
          break;
        case 9:
          status = run(Op::kAuthUserRevokeRole, request<etcdserverpb::AuthUserRevokeRoleRequest>([&](auto& r) {
                         r.set_name(user);
                         r.set_role(role);
                       }));
          break;
        case 10:
        case 11:
          status = run(Op::kAuthRoleAdd, request<etcdserverpb::AuthRoleAddRequest>([&](auto& r) { r.set_name(role); }));
          break;
        case 12:
          if (next(4) == 0) {
            status = run(Op::kAuthRoleDelete, request<etcdserverpb::AuthRoleDeleteRequest>([&](auto& r) { r.set_role(role); }));
          }
          break;
        case 13:
          status = run(Op::kAuthRoleRevokePermission, request<etcdserverpb::AuthRoleRevokePermissionRequest>([&](auto& r) {
                         r.set_role(role);
                         r.set_key(key);
                         r.set_range_end(end);
                       }));
          break;
        case 14:
          status = run(next(2) == 0 ? Op::kAuthEnable : Op::kAuthDisable, etcdserverpb::AuthEnableRequest());
          break;
        default:
          status = run(Op::kAuthRoleGrantPermission, request<etcdserverpb::AuthRoleGrantPermissionRequest>([&](auto& r) {
                         r.set_name(role);
                         r.mutable_perm()->set_permtype(type);
                         r.mutable_perm()->set_key(key);
                         r.mutable_perm()->set_range_end(end);
                       }));
      }
      add(status.text());
      const Identity caller = f.as(users[next(5)]);
      key = keys[next(6)], end = ends[next(7)];
      if (!end.empty() && end != "\0"sv && end <= key) end = "";
      add(f.store.check_keys(caller, Right::kRead, {key, end}).text());
      add(f.store.check_keys(caller, Right::kWrite, {key, end}).text());
      add(f.store.check_admin(caller).text());
    }
    add(std::to_string(f.store.revision()));
    for (const Bucket bucket : {Bucket::kAuth, Bucket::kAuthRoles, Bucket::kAuthUsers}) {
      CHECK(storage::for_each_row(f.backend, bucket, [&](std::string_view key, std::string_view value) {
              add(key);
              add(value);
            }).ok());
    }
    CHECK(sum == row.sum);
  }
}

TEST_CASE("auth: users and roles survive a restart") {
  Fixture f;
  f.set_up();
  CHECK(f.grant("r", Permission::READ, "a", "c").ok());
  auth::Store again(f.backend, nullptr);
  REQUIRE(again.recover().ok());
  CHECK(again.enabled());
  CHECK(again.revision() == f.store.revision());
  CHECK(again.check_keys(f.as("alice"), Right::kRead, {"b", ""}).ok());
  CHECK(again.check_keys(f.as("alice"), Right::kWrite, {"b", ""}).code() == base::Code::kPermissionDenied);
  CHECK(again.check_admin(f.as("root")).ok());
  storage::put_row(f.backend, Bucket::kAuthUsers, "broken", "\xff");
  CHECK(auth::Store(f.backend, nullptr).recover().code() == base::Code::kDataLoss);
}

TEST_CASE("auth: permissions and errors of user and role management") {
  Fixture f;
  f.set_up();
  const auto get_user = [&](const Identity& caller, std::string_view name) {
    return f.store
        .apply(caller, Op::kAuthUserGet,
               request<etcdserverpb::AuthUserGetRequest>([&](auto& r) { r.set_name(std::string(name)); }).SerializeAsString())
        .status();
  };
  const auto get_role = [&](const Identity& caller, std::string_view name) {
    return f.store
        .apply(caller, Op::kAuthRoleGet,
               request<etcdserverpb::AuthRoleGetRequest>([&](auto& r) { r.set_role(std::string(name)); }).SerializeAsString())
        .status();
  };
  const Identity anonymous, alice = f.as("alice"), root = f.as("root"), gone = f.as("gone");
  struct Row {
    const char* rule;
    Status got;
    const char* text;
  };
  for (const Row& row : {
           Row{"oneself", get_user(alice, "alice"), ""},
           Row{"another user", get_user(alice, "root"), "etcdserver: permission denied"},
           Row{"root may", get_user(root, "alice"), ""},
           Row{"not logged in", get_user(anonymous, "alice"), "etcdserver: user name is empty"},
           Row{"a role one has", get_role(alice, "r"), ""},
           Row{"another role", get_role(alice, "root"), "etcdserver: permission denied"},
           Row{"a deleted user", f.store.apply(gone, Op::kAuthUserList, "").status(), "etcdserver: user name not found"},
           Row{"no root", f.store.apply(alice, Op::kAuthUserList, "").status(), "etcdserver: permission denied"},
           Row{"the status needs no login", f.store.apply(anonymous, Op::kAuthStatus, "").status(), ""},
           Row{"root stays root", f.revoke_role("root", "root"), "etcdserver: invalid auth management"},
       }) {
    CAPTURE(row.rule);
    CHECK(row.got.text() == row.text);
  }
  etcdserverpb::AuthStatusResponse status;
  CHECK(status.ParseFromString(*f.store.apply(anonymous, Op::kAuthStatus, "")));
  CHECK(status.enabled());
  CHECK(status.authrevision() == f.store.revision());
}

TEST_CASE("auth: any request with an older auth revision is refused") {
  Fixture f;
  f.set_up();
  CHECK(f.grant("r", Permission::READWRITE, "a").ok());
  const Identity before = f.as("alice");
  CHECK(f.store.check_keys(before, Right::kRead, {"a", ""}).ok());
  CHECK(f.grant("r", Permission::READ, "b").ok());
  CHECK(f.store.check_keys(before, Right::kRead, {"a", ""}).text() == "etcdserver: revision of auth store is old");
  CHECK(f.may("alice", Right::kRead, "b"));
  CHECK_FALSE(f.may("alice", Right::kWrite, "b"));
  CHECK(f.revoke("r", "a").ok());
  CHECK_FALSE(f.may("alice", Right::kRead, "a"));
  CHECK(f.revoke_role("alice", "r").ok());
  CHECK_FALSE(f.may("alice", Right::kRead, "b"));
}

TEST_CASE("auth: the version of a user's permissions changes whenever it loses a right to read, and not for others") {
  Fixture f;
  f.set_up();
  uint64_t version = f.store.permissions_version("alice");
  const auto has_changed = [&] {
    const uint64_t now = f.store.permissions_version("alice");
    return std::exchange(version, now) != now;
  };
  CHECK(f.grant("r", Permission::READ, "a", "c").ok());
  CHECK(f.grant("r", Permission::READ, "x", "\0"sv).ok());
  f.add_role("other");
  CHECK(f.grant("other", Permission::READ, "d").ok());
  CHECK(f.revoke("other", "d").ok());
  CHECK_FALSE(has_changed());
  CHECK(f.grant("r", Permission::WRITE, "a", "c").ok());
  CHECK(has_changed());
  CHECK(f.revoke("r", "x", "\0"sv).ok());
  CHECK(has_changed());
  // A right that was used in between counts.
  CHECK(f.grant_role("alice", "root").ok());
  CHECK(f.may("alice", Right::kRead, "z"));
  CHECK(f.revoke_role("alice", "root").ok());
  CHECK(has_changed());
  CHECK(f.run(Op::kAuthDisable, etcdserverpb::AuthDisableRequest()).ok());
  CHECK(f.enable().ok());
  CHECK(has_changed());
}

TEST_CASE("auth: names that would crash Go members are refused") {
  Fixture f;
  const std::string longest(auth::kNameBytesMax, 'n');
  f.add_user(longest, "x");
  f.add_role(longest);
  const uint64_t revision = f.store.revision();
  etcdserverpb::AuthUserAddRequest user;
  user.set_name(longest + "n");
  CHECK(f.run(Op::kAuthUserAdd, user).code() == base::Code::kInvalidArgument);
  etcdserverpb::AuthRoleAddRequest role;
  role.set_name(longest + "n");
  CHECK(f.run(Op::kAuthRoleAdd, role).code() == base::Code::kInvalidArgument);
  CHECK(f.store.revision() == revision);
}

TEST_CASE("auth: a grant that etcd would add beside an older one is detected") {
  Fixture f;
  f.add_role("r");
  CHECK_FALSE(f.store.grant_needs_revoke("r", {"a", ""}));
  CHECK(f.grant("r", Permission::READWRITE, "a", "b").ok());
  CHECK(f.grant("r", Permission::READWRITE, "a", "c").ok());
  int hidden = 0;
  for (const std::string_view end : {"b"sv, "c"sv}) hidden += f.store.grant_needs_revoke("r", {"a", end});
  CHECK(hidden == 1);
  CHECK_FALSE(f.store.grant_needs_revoke("r", {"a", "d"}));
}

TEST_CASE("auth: a snapshot keeps the age of passwords that did not change") {
  Fixture f, other;
  f.add_user("same", "x");
  f.add_user("changed", "x");
  const uint64_t since = f.store.credentials("same")->since;
  CHECK(since == f.store.revision() - 1);
  storage::put_row(other.backend, Bucket::kAuthUsers, "same", f.row(Bucket::kAuthUsers, "same"));
  for (int i = 0; i < 8; ++i) other.add_role("role" + std::to_string(i));
  other.add_user("changed", "y");
  auto image = auth::Image::read(*other.backend.view());
  REQUIRE(image.ok());
  const uint64_t before = f.store.revision();
  f.store.restart(std::move(*image));
  CHECK(f.store.credentials("same")->since == since);
  CHECK(f.store.credentials("changed")->since == before + 1);
  CHECK(f.store.revision() == other.store.revision());
}
