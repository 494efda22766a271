// An extension of etcd's Authenticate: with this metadata field, the client says that it only wants to save a snapshot. A
// member without a leader, which cannot log anyone in, then checks the password by itself (member/access/logins.h). Go etcd
// ignores it.
#pragma once

#include <string_view>

namespace rpc {

inline constexpr std::string_view kSnapshotLoginField = "etcd-snapshot-login";

}  // namespace rpc
