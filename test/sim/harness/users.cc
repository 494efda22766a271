#include "sim/harness/users.h"

#include <array>
#include <optional>
#include <utility>
#include <vector>

namespace sim {

using base::Duration;
using wire::Op;
using namespace std::chrono_literals;

namespace {

constexpr std::string_view kBegin = "k", kEnd = "l";  // the range of the permission
constexpr uint64_t kUserKeys = 8;

std::string auth_path(std::string_view method) { return "/etcdserverpb.Auth/" + std::string(method); }

etcdserverpb::AuthUserAddRequest new_user(const std::string& name, const std::string& password) {
  etcdserverpb::AuthUserAddRequest request;
  request.set_name(name);
  request.set_password(password);
  request.mutable_options()->set_no_password(password.empty());
  return request;
}

etcdserverpb::AuthRoleAddRequest new_role(const std::string& name) {
  etcdserverpb::AuthRoleAddRequest request;
  request.set_name(name);
  return request;
}

etcdserverpb::AuthUserGrantRoleRequest grant_role_request(const std::string& user, const std::string& role) {
  etcdserverpb::AuthUserGrantRoleRequest request;
  request.set_user(user);
  request.set_role(role);
  return request;
}

etcdserverpb::AuthRoleGrantPermissionRequest grant_permission_request(const std::string& role) {
  etcdserverpb::AuthRoleGrantPermissionRequest request;
  request.set_name(role);
  request.mutable_perm()->set_permtype(authpb::Permission::READWRITE);
  request.mutable_perm()->set_key(std::string(kBegin));
  request.mutable_perm()->set_range_end(std::string(kEnd));
  return request;
}

struct Step {
  std::string method, request;
};
template <class Request>
Step step(std::string method, const Request& request) {
  return {std::move(method), request.SerializeAsString()};
}

// --- granting and revoking ---

// Each user and role gets a new name, so that a delayed request for an earlier one cannot grant it anything.
class RightsClient final : public Client {
 public:
  using Client::Client;

 private:
  enum class Revocation { kPermission, kRole, kRoleIsDeleted, kUserIsDeleted };

  void act() override { history_.user.name.empty() ? create_user() : revoke(); }

  void create_user() {
    const std::string number = std::to_string(++users_created_);
    role_ = "r" + number;
    next_ = {"u" + number, "u" + number, rng().one_in(2) ? "secret " + number : ""};
    steps_ = {step("RoleAdd", new_role(role_)), step("RoleGrantPermission", grant_permission_request(role_)),
              step("UserAdd", new_user(next_.name, next_.password)),
              step("UserGrantRole", grant_role_request(next_.name, role_))};
    run_grant_steps();
  }

  // Runs all steps, then publishes the user. A failed step may still be applied later, so the user is then abandoned.
  void run_grant_steps() {
    if (stopped_) return;
    if (steps_.empty()) {
      history_.user = next_;
      return think();
    }
    const Step first = std::move(steps_.front());
    steps_.erase(steps_.begin());
    send_as_root(first, [this](const Answer& answer) {
      if (answer.kind == Answer::kOk) return run_grant_steps();
      history_.user = {};
      think();
    });
  }

  void revoke() {
    if (stopped_) return;
    revocation_ = static_cast<Revocation>(rng().below(4));
    Step revoke_step;
    if (revocation_ == Revocation::kPermission) {
      etcdserverpb::AuthRoleRevokePermissionRequest request;
      request.set_role(role_);
      request.set_key(std::string(kBegin));
      request.set_range_end(std::string(kEnd));
      revoke_step = step("RoleRevokePermission", request);
    } else if (revocation_ == Revocation::kRole) {
      etcdserverpb::AuthUserRevokeRoleRequest request;
      request.set_name(history_.user.name);
      request.set_role(role_);
      revoke_step = step("UserRevokeRole", request);
    } else if (revocation_ == Revocation::kRoleIsDeleted) {
      etcdserverpb::AuthRoleDeleteRequest request;
      request.set_role(role_);
      revoke_step = step("RoleDelete", request);
    } else {
      etcdserverpb::AuthUserDeleteRequest request;
      request.set_name(history_.user.name);
      revoke_step = step("UserDelete", request);
    }
    retry_until_revoked(std::move(revoke_step));
  }

  // "Not granted" and "not found" mean that an earlier attempt succeeded and its response was lost.
  void retry_until_revoked(Step revoke_step) {
    send_as_root(revoke_step, [this, revoke_step](const Answer& answer) {
      if (stopped_) return;
      const auto error_contains = [&answer](std::string_view text) { return answer.error.find(text) != std::string::npos; };
      if (answer.kind == Answer::kOk || error_contains("not granted") || error_contains("name not found"))
        return record_denial();
      retry_until_revoked(revoke_step);
    });
  }

  // Writes a revision that is known to come after the revocation.
  void record_denial() {
    etcdserverpb::PutRequest request;
    request.set_key("rights");
    request.set_value(history_.value());
    run(Op::kPut, request.SerializeAsString(), false, [this](const Operation& put) {
      if (stopped_) return;
      if (put.outcome != Operation::kOk) return record_denial();
      history_.denials.push_back({history_.user.label, put.revision});
      (void)cluster_.world().after(cluster_.world().random(2s), [this] { grant_again(); });
    });
  }

  void grant_again() {
    if (stopped_) return;
    probe("a permission was revoked");
    next_ = history_.user;
    if (revocation_ == Revocation::kPermission || revocation_ == Revocation::kRole) {
      // Revisions after the newest applied one may include the new grant.
      history_.denials.back().until = cluster_.oracle().revision();
      steps_ = {revocation_ == Revocation::kPermission ? step("RoleGrantPermission", grant_permission_request(role_))
                                                       : step("UserGrantRole", grant_role_request(next_.name, role_))};
      return run_grant_steps();
    }
    if (revocation_ == Revocation::kUserIsDeleted && !next_.password.empty()) {
      // A new user with the same name. The tokens of the deleted one must stay invalid.
      probe("a deleted user was created again");
      next_.password += "'";
      next_.label += "'";
      steps_ = {step("UserAdd", new_user(next_.name, next_.password)),
                step("UserGrantRole", grant_role_request(next_.name, role_))};
      return run_grant_steps();
    }
    history_.user = {};
    think();
  }

  void send_as_root(const Step& auth_step, Cluster::Done done) {
    Machine& machine = some_machine();
    call(
        machine,
        [&machine, auth_step](member::Node&, Cluster::Reply reply) {
          machine.serve(auth_path(auth_step.method), auth_step.request, as_root(), std::move(reply));
        },
        std::move(done));
  }

  UserInPlay next_;
  std::string role_;
  std::vector<Step> steps_;
  Revocation revocation_ = Revocation::kPermission;
  int users_created_ = 0;
};

// --- using the permission ---

class UserClient final : public Client {
 public:
  using Client::Client;

 private:
  struct Session {
    UserInPlay user;
    std::string token;  // empty: by certificate
  };

  void act() override {
    const UserInPlay& current = history_.user;
    if (!current.name.empty() && (sessions_.empty() || sessions_.back().user.label != current.label)) return log_in(current);
    if (sessions_.empty()) return think();
    // Earlier sessions are tried too.
    const Session& session = rng().one_in(4) ? sessions_[rng().below(sessions_.size())] : sessions_.back();
    rpc::LocalCaller caller;
    if (session.token.empty()) {
      caller.tls_common_name = session.user.name;
    } else {
      caller.metadata.add("token", session.token);
    }
    set_caller(std::move(caller), session.user.label);
    rng().one_in(3) ? put() : read();
  }

  void log_in(const UserInPlay& user) {
    if (user.password.empty()) {
      sessions_.push_back({user, {}});
      return think();
    }
    etcdserverpb::AuthenticateRequest request;
    request.set_name(user.name);
    request.set_password(user.password);
    Machine& machine = some_machine();
    call(
        machine,
        [&machine, bytes = request.SerializeAsString()](member::Node&, Cluster::Reply reply) {
          machine.serve(auth_path("Authenticate"), bytes, {}, std::move(reply));
        },
        [this, user](const Answer& answer) {
          etcdserverpb::AuthenticateResponse response;
          if (answer.kind == Answer::kOk && response.ParseFromString(answer.fields)) {
            probe("a user logged in");
            sessions_.push_back({user, response.token()});
          }
          think();
        });
  }

  void read() {
    etcdserverpb::RangeRequest request;
    request.set_serializable(rng().one_in(2));
    request.set_key(rng().one_in(2) ? some_key("k", kUserKeys) : std::string(kBegin));
    if (request.key() == kBegin) request.set_range_end(std::string(kEnd));
    run(Op::kRange, request.SerializeAsString(), request.serializable());
  }

  void put() {
    etcdserverpb::PutRequest request;
    request.set_key(some_key("k", kUserKeys));
    request.set_value(history_.value());
    request.set_prev_kv(rng().one_in(2));
    run(Op::kPut, request.SerializeAsString(), false);
  }

  std::vector<Session> sessions_;
};

}  // namespace

bool enable_users(Cluster& cluster) {
  for (const Step& auth_step :
       {step("UserAdd", new_user("root", "")), step("RoleAdd", new_role("root")),
        step("UserGrantRole", grant_role_request("root", "root")), step("AuthEnable", etcdserverpb::AuthEnableRequest())}) {
    std::optional<Answer> answer;
    Machine* leader = cluster.leader();
    if (leader == nullptr) return false;
    cluster.call(
        *leader,
        [leader, &auth_step](member::Node&, Cluster::Reply reply) {
          leader->serve(auth_path(auth_step.method), auth_step.request, as_root(), std::move(reply));
        },
        kClientPatience, [&answer](Answer got) { answer = std::move(got); });
    if (!cluster.world().run_while_not(60s, [&answer] { return answer.has_value(); }) || answer->kind != Answer::kOk)
      return false;
  }
  return true;
}

std::unique_ptr<Client> make_rights_client(Cluster& cluster, History& history, int number, Duration pace) {
  return std::make_unique<RightsClient>(cluster, history, number, pace * 4);
}

std::unique_ptr<Client> make_user_client(Cluster& cluster, History& history, int number, Duration pace) {
  return std::make_unique<UserClient>(cluster, history, number, pace / 2);
}

}  // namespace sim
