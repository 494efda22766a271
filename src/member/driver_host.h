// Connects the Raft driver to the parts of a Node: applier, store, snapshot install, health. Owner: core loop.
#pragma once

#include <memory>

#include "member/replication/raft_driver.h"

namespace member {

class Node;

std::unique_ptr<RaftDriver::Host> make_driver_host(Node& node);

}  // namespace member
