// etcdserverpb.Auth: users, roles and logins. Changes go through the log, and every member checks the permission at apply.
// Queries are answered locally after a read barrier. Source: etcd v3rpc/auth.go, v3_server.go.
#include <optional>

#include "api/proto_call.h"
#include "api/range_source.h"
#include "api/services.h"
#include "auth/errors.h"
#include "member/errors.h"
#include "member/versions/release_monitor.h"

namespace api {
namespace {

using auth::KeyRange;
using base::Result;
using base::Status;
using member::Caller;
using wire::Op;

void answer_auth(const Components& parts, rpc::UnaryCall& call, member::Outcome outcome) {
  if (!outcome.status.ok()) return call.finish(std::move(outcome.status));
  call.finish(with_header(parts.consensus.header(outcome.revision), outcome.fields));
}

class ChangeWaiter : public CallWaiter {
 public:
  ChangeWaiter(const Components& parts, rpc::UnaryCall call) : CallWaiter(std::move(call)), parts_(parts) {}
  void done(member::Outcome outcome) override { answer_auth(parts_, call_, std::move(outcome)); }

 private:
  const Components& parts_;
};

void propose(const Components& parts, const Caller& caller, Op op, const google::protobuf::Message& request,
             rpc::UnaryCall call) {
  propose_for(parts.consensus, caller, op, request.SerializeAsString(), std::make_unique<ChangeWaiter>(parts, std::move(call)));
}

// --- size limits: oversized rows crash Go members ---

Status check_name_length(std::string_view name) {
  return name.size() > auth::kNameBytesMax ? auth::errors::name_too_long() : Status();
}

Status check_row_size(size_t bytes, size_t added_bytes) {
  return bytes + added_bytes > auth::kRowBytesProposedMax ? auth::errors::row_too_long() : Status();
}

template <class Request>
Status check_size(const Components&, const Request&) {
  return {};
}
Status check_size(const Components&, const etcdserverpb::AuthRoleAddRequest& request) {
  return check_name_length(request.name());
}
Status check_size(const Components& parts, const etcdserverpb::AuthUserGrantRoleRequest& request) {
  return check_row_size(parts.access.store().user_bytes(request.user()), request.role().size());
}

// Proposes the request unchanged.
template <class Request, Op op>
void propose_change(const Components& parts, Caller caller, rpc::UnaryCall call) {
  Request request;
  if (!read_request(call, &request)) return;
  if (Status fits = check_size(parts, request); !fits.ok()) return call.finish(std::move(fits));
  propose(parts, caller, op, request, std::move(call));
}

void enable_auth(const Components& parts, Caller caller, rpc::UnaryCall call) {
  parts.releases.check_auth_enable([&parts, who = std::move(caller), call = std::move(call)](const Status& safe) mutable {
    if (!safe.ok()) return call.finish(safe);
    propose_change<etcdserverpb::AuthEnableRequest, Op::kAuthEnable>(parts, who, std::move(call));
  });
}

// --- passwords --------------------------------------------------------------------------------------------------------------

// The log entry holds the hash, never the password.
template <class Request, Op op>
void hash_and_propose(const Components& parts, Caller caller, Request request, rpc::UnaryCall call) {
  // Hashing is expensive, so check the permission first.
  if (Status allowed = parts.access.check_admin(caller); !allowed.ok()) return call.finish(std::move(allowed));
  const std::string password = request.password();
  request.clear_password();
  const auto shared = std::make_shared<rpc::UnaryCall>(std::move(call));
  parts.access.logins().hash(request.name(), password,
                             [&parts, caller, request, shared](const Result<std::string>& hashed) mutable {
                               if (!hashed.ok()) return shared->finish(hashed.status());
                               request.set_hashedpassword(*hashed);
                               propose(parts, caller, op, request, std::move(*shared));
                             });
}

void add_user(const Components& parts, Caller caller, rpc::UnaryCall call) {
  etcdserverpb::AuthUserAddRequest request;
  if (!read_request(call, &request)) return;
  if (Status fits = check_name_length(request.name()); !fits.ok()) return call.finish(std::move(fits));
  if (!request.options().no_password()) {
    return hash_and_propose<etcdserverpb::AuthUserAddRequest, Op::kAuthUserAdd>(parts, std::move(caller), std::move(request),
                                                                                std::move(call));
  }
  request.clear_password();
  propose(parts, caller, Op::kAuthUserAdd, request, std::move(call));
}

void change_password(const Components& parts, Caller caller, rpc::UnaryCall call) {
  etcdserverpb::AuthUserChangePasswordRequest request;
  if (!read_request(call, &request)) return;
  constexpr Op kOp = Op::kAuthUserChangePassword;
  if (request.password().empty()) return propose(parts, caller, kOp, request, std::move(call));
  hash_and_propose<etcdserverpb::AuthUserChangePasswordRequest, kOp>(parts, std::move(caller), std::move(request),
                                                                     std::move(call));
}

void log_in(const Components& parts, Caller, rpc::UnaryCall call) {
  etcdserverpb::AuthenticateRequest request;
  if (!read_request(call, &request)) return;
  const rpc::CallContext& context = call.context();
  auto done = [&parts, call = std::move(call)](member::Outcome outcome) mutable {
    answer_auth(parts, call, std::move(outcome));
  };
  parts.access.logins().log_in(request.name(), request.password(), context, std::move(done));
}

// --- permissions ------------------------------------------------------------------------------------------------------------

// The second half of a change, which is proposed even if its client has gone.
class CompletionWaiter final : public ChangeWaiter {
 public:
  using ChangeWaiter::ChangeWaiter;
  bool abandoned() const override { return false; }
};

// Go members compare a grant only with the first permission that has the same key, so a later one would stay beside the new
// one. Revoking it first removes it on all members.
class GrantAfterRevoke final : public CallWaiter {
 public:
  GrantAfterRevoke(const Components& parts, Caller caller, etcdserverpb::AuthRoleGrantPermissionRequest request,
                   rpc::UnaryCall call)
      : CallWaiter(std::move(call)), parts_(parts), caller_(std::move(caller)), request_(std::move(request)) {}
  void done(member::Outcome outcome) override {
    const Status& status = outcome.status;
    if (!status.ok() && status != auth::errors::permission_not_granted()) return call_.finish(status);
    if (Status allowed = parts_.access.check_admin(caller_); !allowed.ok()) return call_.finish(std::move(allowed));
    propose_for(parts_.consensus, caller_, Op::kAuthRoleGrantPermission, request_.SerializeAsString(),
                std::make_unique<CompletionWaiter>(parts_, std::move(call_)));
  }

 private:
  const Components& parts_;
  Caller caller_;
  const etcdserverpb::AuthRoleGrantPermissionRequest request_;
};

void grant_permission(const Components& parts, Caller caller, rpc::UnaryCall call) {
  etcdserverpb::AuthRoleGrantPermissionRequest request;
  if (!read_request(call, &request)) return;
  const auth::Store& store = parts.access.store();
  const authpb::Permission& permission = request.perm();
  if (Status fits = check_row_size(store.role_bytes(request.name()), permission.ByteSizeLong()); !fits.ok()) {
    return call.finish(std::move(fits));
  }
  const KeyRange range{permission.key(), permission.range_end()};
  if (!request.has_perm() || !store.grant_needs_revoke(request.name(), range)) {
    return propose(parts, caller, Op::kAuthRoleGrantPermission, request, std::move(call));
  }
  etcdserverpb::AuthRoleRevokePermissionRequest revoke;
  revoke.set_role(request.name());
  revoke.set_key(permission.key());
  revoke.set_range_end(permission.range_end());
  const auth::Identity who = caller.who;
  parts.consensus.propose(who, Op::kAuthRoleRevokePermission, revoke.SerializeAsString(),
                          std::make_unique<GrantAfterRevoke>(parts, std::move(caller), std::move(request), std::move(call)));
}

// --- queries ---

template <class Request, Op op>
void answer_query(const Components& parts, Caller caller, rpc::UnaryCall call) {
  Request request;
  if (!read_request(call, &request)) return;
  parts.consensus.linearizable_barrier([&parts, caller, call = std::move(call)](const Status& read) mutable {
    if (!read.ok()) return call.finish(read);
    answer_auth(parts, call, parts.access.query(caller, op, call.request()));
  });
}

}  // namespace

void add_auth_service(Service<Components> service) {
  const auto add = [&service](const std::string& name, Needs needs, Service<Components>::Unary handler) {
    service.unary("/etcdserverpb.Auth/" + name, needs, handler);
  };
  using namespace etcdserverpb;
  add("AuthStatus", Needs::kPermission, answer_query<AuthStatusRequest, Op::kAuthStatus>);
  add("Authenticate", Needs::kNothing, log_in);
  // The root role is checked when the entry is applied.
  add("AuthEnable", Needs::kPermission, enable_auth);
  add("AuthDisable", Needs::kPermission, propose_change<AuthDisableRequest, Op::kAuthDisable>);
  add("UserAdd", Needs::kPermission, add_user);
  add("UserDelete", Needs::kPermission, propose_change<AuthUserDeleteRequest, Op::kAuthUserDelete>);
  add("UserChangePassword", Needs::kPermission, change_password);
  add("UserGrantRole", Needs::kPermission, propose_change<AuthUserGrantRoleRequest, Op::kAuthUserGrantRole>);
  add("UserRevokeRole", Needs::kPermission, propose_change<AuthUserRevokeRoleRequest, Op::kAuthUserRevokeRole>);
  add("RoleAdd", Needs::kPermission, propose_change<AuthRoleAddRequest, Op::kAuthRoleAdd>);
  add("RoleDelete", Needs::kPermission, propose_change<AuthRoleDeleteRequest, Op::kAuthRoleDelete>);
  add("RoleGrantPermission", Needs::kPermission, grant_permission);
  add("RoleRevokePermission", Needs::kPermission,
      propose_change<AuthRoleRevokePermissionRequest, Op::kAuthRoleRevokePermission>);
  // Users may query themselves and their own roles.
  add("UserGet", Needs::kPermission, answer_query<AuthUserGetRequest, Op::kAuthUserGet>);
  add("RoleGet", Needs::kPermission, answer_query<AuthRoleGetRequest, Op::kAuthRoleGet>);
  add("UserList", Needs::kPermission, answer_query<AuthUserListRequest, Op::kAuthUserList>);
  add("RoleList", Needs::kPermission, answer_query<AuthRoleListRequest, Op::kAuthRoleList>);
}

}  // namespace api
