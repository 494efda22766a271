// The peer port's endpoints other than Raft and leases: member list, data hash, promotion, downgrade status, health state and
// backup. Owner: core loop. Source: wire-and-disk 3.8; etcd server/etcdserver/api/etcdhttp/peer.go, corrupt.go.
#pragma once

#include <memory>
#include <string>

#include "rpc/server.h"

namespace member {
class Node;
}  // namespace member

namespace web {

// Returns false, without responding, if the path is not one of them.
bool serve_member_page(member::Node& node, const std::shared_ptr<rpc::HttpCall>& call, const std::string& path);

}  // namespace web
