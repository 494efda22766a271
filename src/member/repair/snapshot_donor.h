// Serves datadir::kRepairSnapshotPage on the peer port: this member's store, for a member that repairs its own. It needs no
// leader, because whatever a member has applied is committed. A member whose own data is in doubt refuses. Owner: core loop.
#pragma once

#include <asio.hpp>
#include <memory>

#include "rpc/server.h"

namespace member {

class Node;

// Returns false, without responding, for any other path. `node` must live as long as `loop` runs.
bool serve_repair_snapshot(asio::io_context& loop, Node& node, const std::shared_ptr<rpc::HttpCall>& call);

}  // namespace member
