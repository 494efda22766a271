// The current store as the bbolt database that is sent in a snapshot. It is read from a pinned view on a worker thread, piece
// by piece as the socket drains. Owner: core loop.
#pragma once

#include <functional>
#include <memory>

#include "base/loop.h"
#include "base/status.h"
#include "peer/transport.h"

namespace member {

class DivergenceMonitor;
class Maintainer;

// Errors: too many exports are open; the server has stopped; this member's data is diverged or disputed. The body may
// outlive `maintainer`. `on_read` may be null; it is called when the last piece is handed out.
base::Result<std::unique_ptr<peer::SnapshotBody>> open_snapshot_body(Maintainer& maintainer,
                                                                     const DivergenceMonitor& divergence, base::Worker& worker,
                                                                     std::function<void()> on_read = nullptr);

}  // namespace member
