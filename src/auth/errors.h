// Auth errors, with etcd's codes and texts.
#pragma once

#include "base/status.h"

namespace auth::errors {

using base::Code;
using base::Status;

inline Status root_user_missing() { return Status(Code::kFailedPrecondition, "etcdserver: root user does not exist"); }
inline Status root_role_missing() { return Status(Code::kFailedPrecondition, "etcdserver: root user does not have root role"); }
inline Status user_exists() { return Status(Code::kFailedPrecondition, "etcdserver: user name already exists"); }
inline Status user_empty() { return Status(Code::kInvalidArgument, "etcdserver: user name is empty"); }
inline Status user_not_found() { return Status(Code::kFailedPrecondition, "etcdserver: user name not found"); }
inline Status role_exists() { return Status(Code::kFailedPrecondition, "etcdserver: role name already exists"); }
inline Status role_not_found() { return Status(Code::kFailedPrecondition, "etcdserver: role name not found"); }
inline Status role_empty() { return Status(Code::kInvalidArgument, "etcdserver: role name is empty"); }
inline Status login_failed() {
  return Status(Code::kInvalidArgument, "etcdserver: authentication failed, invalid user ID or password");
}
inline Status no_password_user() {
  return Status(Code::kUnknown, "auth: authentication failed, password was given for no password user");
}
inline Status permission_missing() { return Status(Code::kInvalidArgument, "etcdserver: permission not given"); }
inline Status denied() { return Status(Code::kPermissionDenied, "etcdserver: permission denied"); }
inline Status role_not_granted() { return Status(Code::kFailedPrecondition, "etcdserver: role is not granted to the user"); }
inline Status permission_not_granted() {
  return Status(Code::kFailedPrecondition, "etcdserver: permission is not granted to the role");
}
inline Status not_enabled() { return Status(Code::kFailedPrecondition, "etcdserver: authentication is not enabled"); }
inline Status bad_token() { return Status(Code::kUnauthenticated, "etcdserver: invalid auth token"); }
inline Status bad_management() { return Status(Code::kInvalidArgument, "etcdserver: invalid auth management"); }
inline Status old_revision() { return Status(Code::kInvalidArgument, "etcdserver: revision of auth store is old"); }

// etcd has no error for most of these: it crashes or accepts the request.
inline Status name_too_long() {
  return Status(Code::kInvalidArgument, "etcdserver: the name of a user or role is longer than 32768 bytes");
}
inline Status row_too_long() {
  return Status(Code::kInvalidArgument, "etcdserver: the user or role has too many roles or permissions");
}
inline Status password_too_long() { return Status(Code::kUnknown, "bcrypt: password length exceeds 72 bytes"); }
inline Status password_with_zero() {
  return Status(Code::kInvalidArgument, "etcdserver: a password must not contain a zero byte");
}

}  // namespace auth::errors
