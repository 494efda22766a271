// The checks of a received message that need no state (wire-and-disk 4.1). The rest of the core relies on them.
#pragma once

#include "raft/types.h"

namespace raft {

// Beyond the protocol's rules, the sender must not be 0, entry types must be known, and no term or index may exceed 2^62.
// Raft::receive() applies this itself; an owner that acts on a message sooner must apply it too.
bool is_well_formed(const Message& message);

}  // namespace raft
