// node_wiring.cc fills the Parts of the Node's components, and of these, which others own. Owner: core loop.
#pragma once

#include <asio.hpp>
#include <memory>

#include "member/auto_start/auto_member.h"
#include "member/watch/watch_session.h"
#include "rpc/server.h"

namespace member {

class Node;

WatchSession::Parts watch_session_parts(const Node& node);
std::unique_ptr<AutoMember> make_auto_member(Node& node);
// donate_snapshot() for this node, which must live as long as `loop` runs.
bool serve_repair_snapshot(asio::io_context& loop, Node& node, const std::shared_ptr<rpc::HttpCall>& call);

}  // namespace member
