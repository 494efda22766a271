// node_wiring.cc fills the Parts of the Node's components, and of a watch session, which its stream owns. Owner: core loop.
#pragma once

#include "member/watch/watch_session.h"

namespace member {

class Node;

WatchSession::Parts watch_session_parts(const Node& node);

}  // namespace member
