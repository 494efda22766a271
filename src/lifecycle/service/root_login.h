// ETCD_ROOT_PASSWORD and ETCD_ROOT_PASSWORD_FILE, as in Bitnami's image: a new cluster gets the user root and authentication
// before this member serves a client. Owner: core loop.
//
// A cluster is new until its first key is written. One that has been used stays as it is, because its clients may have no
// password. Each step can be repeated, so all members may take them at once, and again after a restart.
#pragma once

#include <functional>

#include "base/status.h"
#include "member/components.h"

namespace lifecycle {

// Whether the password, if one is given, can be read and used.
base::Status check_root_password(const cluster::Config& config);

// Calls `done` when clients may be served, or with the reason why the password cannot be used; never if the member stops first.
// REQUIRES: the member has applied an entry that it proposed since its start.
void set_up_root_login(const member::Components& parts, std::function<void(const base::Status&)> done);

}  // namespace lifecycle
