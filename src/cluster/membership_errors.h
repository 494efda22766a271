// Why Membership::validate() refuses a conf change, with etcd's texts. Clients get other texts, from member/errors.h.
#pragma once

#include "base/status.h"

namespace cluster::membership_errors {

using base::Code;
using base::Status;

inline Status id_removed() { return Status(Code::kFailedPrecondition, "membership: ID removed"); }
inline Status id_not_found() { return Status(Code::kNotFound, "membership: ID not found"); }
inline Status id_exists() { return Status(Code::kFailedPrecondition, "membership: ID exists"); }
inline Status peer_url_exists() { return Status(Code::kFailedPrecondition, "membership: peerURL exists"); }
inline Status not_learner() { return Status(Code::kFailedPrecondition, "membership: can only promote a learner member"); }
inline Status too_many_learners() {
  return Status(Code::kFailedPrecondition, "membership: too many learner members in cluster");
}

}  // namespace cluster::membership_errors
