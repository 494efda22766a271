// Backpressure for unary calls that change nothing and whose handlers build the response whole. Its size is known only then. If
// it has no room, it is dropped, and the handler runs again once that size is reserved (response_queue.h). Owner: the home
// loop.
#pragma once

#include "rpc/server.h"

namespace rpc {

// REQUIRES: `read` may run twice for one call.
UnaryHandler with_reserved_response(UnaryHandler read);

}  // namespace rpc
