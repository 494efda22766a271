// Compares a member's in-memory state with one rebuilt from its rows: the key index with every version, the leases and their
// keys, the membership, the alarms, and the auth revision.
#pragma once

#include <string>

namespace member {
class Node;
}

namespace sim {

// Returns the first difference, or the empty string. REQUIRES: the node is not installing a snapshot or applying an entry.
std::string compare_state_with_rows(member::Node& node);

}  // namespace sim
