// The errors that a member returns, with etcd's codes and texts (feature map 2.1, 2.2). Clients identify an error by its text,
// so the texts must match byte for byte. The store's errors are in mvcc/request.h.
#pragma once

#include "base/status.h"

namespace member::errors {

using base::Code;
using base::Status;

inline Status no_leader() { return Status(Code::kUnavailable, "etcdserver: no leader"); }
inline Status not_leader() { return Status(Code::kFailedPrecondition, "etcdserver: not leader"); }
inline Status bad_leader_transferee() { return Status(Code::kFailedPrecondition, "etcdserver: bad leader transferee"); }
inline Status leader_changed() { return Status(Code::kUnavailable, "etcdserver: leader changed"); }
inline Status stopped() { return Status(Code::kUnavailable, "etcdserver: server stopped"); }
inline Status cancelled() { return Status(Code::kCancelled, "context canceled"); }
inline Status timeout() { return Status(Code::kUnavailable, "etcdserver: request timed out"); }
inline Status timeout_leader_fail() {
  return Status(Code::kUnavailable, "etcdserver: request timed out, possibly due to previous leader failure");
}
inline Status timeout_connection_lost() {
  return Status(Code::kUnavailable, "etcdserver: request timed out, possibly due to connection lost");
}
// A proposal timed out while there was no leader.
inline Status deadline_exceeded() { return Status(Code::kDeadlineExceeded, "context deadline exceeded"); }
inline Status timeout_waiting_applied() {
  return Status(Code::kUnavailable, "etcdserver: request timed out, waiting for the applied index took too long");
}
// A follower's response to a lease request that another member forwarded.
inline Status not_primary() { return Status(Code::kFailedPrecondition, "not a primary lessor"); }
inline Status request_too_large() { return Status(Code::kInvalidArgument, "etcdserver: request is too large"); }
// etcd defines this code but sends Unknown, which tells no client that it may retry.
inline Status too_many_requests() { return Status(Code::kResourceExhausted, "etcdserver: too many requests"); }
inline Status too_many_parts() {
  return Status(Code::kResourceExhausted, "too many parts: name a longer prefix, or a smaller --depth");
}
inline Status no_space() { return Status(Code::kResourceExhausted, "etcdserver: mvcc: database space exceeded"); }
inline Status corrupt() { return Status(Code::kDataLoss, "etcdserver: corrupt cluster"); }
// Unavailable, so that clients retry on another member.
inline Status diverged() {
  return Status(Code::kUnavailable, "etcdserver: corrupt cluster: this member's data differs from the majority");
}
inline Status other_history() {
  return Status(Code::kUnavailable, "etcdserver: the majority of the members has another history; see this member's log");
}
// The error of an applied write whose response could not begin. For its code, see rpc/call_home.cc.
inline Status unanswered_write(int64_t revision, const Status& cause) {
  return Status(Code::kDataLoss, "etcdserver: the request was applied at revision " + std::to_string(revision) +
                                     ", but its response could not be completed: " + std::string(cause.text()));
}
inline Status cluster_id_mismatch() { return Status(Code::kFailedPrecondition, "etcdserver: cluster ID mismatch"); }
inline Status not_capable() { return Status(Code::kFailedPrecondition, "etcdserver: not capable"); }
inline Status learner_unsupported() { return Status(Code::kFailedPrecondition, "etcdserver: rpc not supported for learner"); }
inline Status invalid_client_api_version() { return Status(Code::kInvalidArgument, "etcdserver: invalid client api version"); }
// What grpc-go answers to bytes that are not the method's message.
inline Status unmarshal() {
  return Status(Code::kInternal, "grpc: error unmarshalling request: proto: cannot parse invalid wire-format data");
}

// --- versions
inline Status wrong_downgrade_format() {
  return Status(Code::kInvalidArgument, "etcdserver: wrong downgrade target version format");
}
inline Status invalid_downgrade_target() {
  return Status(Code::kInvalidArgument, "etcdserver: invalid downgrade target version");
}
inline Status no_cluster_version() {
  return Status(Code::kFailedPrecondition, "etcdserver: cluster version not found during downgrade");
}
inline Status downgrade_in_process() {
  return Status(Code::kFailedPrecondition, "etcdserver: cluster has a downgrade job in progress");
}
inline Status no_downgrade() { return Status(Code::kFailedPrecondition, "etcdserver: no inflight downgrade job"); }

// --- membership
inline Status member_not_found() { return Status(Code::kNotFound, "etcdserver: member not found"); }
inline Status member_exists() { return Status(Code::kFailedPrecondition, "etcdserver: member ID already exist"); }
inline Status peer_urls_exist() { return Status(Code::kFailedPrecondition, "etcdserver: Peer URLs already exists"); }
inline Status bad_member_urls() { return Status(Code::kInvalidArgument, "etcdserver: given member URLs are invalid"); }
inline Status member_not_learner() {
  return Status(Code::kFailedPrecondition, "etcdserver: can only promote a learner member");
}
// The same between members.
inline Status member_not_learner_inside() {
  return Status(Code::kFailedPrecondition, "membership: can only promote a learner member");
}
inline Status learner_not_ready() {
  return Status(Code::kFailedPrecondition, "etcdserver: can only promote a learner member which is in sync with leader");
}
inline Status too_many_learners() {
  return Status(Code::kFailedPrecondition, "etcdserver: too many learner members in cluster");
}
inline Status unhealthy() { return Status(Code::kUnavailable, "etcdserver: unhealthy cluster"); }
// etcd sends both with code Unknown (R2.65, R2.66).
inline Status not_enough_started_members() {
  return Status(Code::kUnknown, "etcdserver: re-configuration failed due to not enough started members");
}
inline Status timeout_leader_transfer() {
  return Status(Code::kUnknown, "etcdserver: request timed out, leader transfer took too long");
}

}  // namespace member::errors
