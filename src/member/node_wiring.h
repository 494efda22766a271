// Creates the parts of a member that the Node does not own. Each receives only what it uses. Owner: core loop.
#pragma once

#include <memory>

#include "member/auto_start/auto_member.h"
#include "member/watch/watch_session.h"

namespace member {

class Node;

std::shared_ptr<WatchSession> make_watch_session(Node& node, std::shared_ptr<rpc::ServerStream> stream, Caller caller);
std::unique_ptr<AutoMember> make_auto_member(Node& node);

}  // namespace member
