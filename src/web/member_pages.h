// The peer port's endpoints other than Raft and leases: member list, data hash, promotion, downgrade status, health state and
// backup. Owner: core loop. Source: wire-and-disk 3.8; etcd server/etcdserver/api/etcdhttp/peer.go, corrupt.go.
#pragma once

#include <memory>
#include <string>

#include "member/components.h"
#include "member/integrity/lineage_keeper.h"
#include "rpc/server.h"

namespace member {
class Reconfiguration;
}  // namespace member

namespace web {

// `parts` outlives the call. Returns false, without responding, if the path is not one of them.
bool serve_member_page(const member::Components& parts, const std::shared_ptr<rpc::HttpCall>& call, const std::string& path);

}  // namespace web
