// Divides the process's file descriptor limit. Files come first, because the store fails without them; then peer and metrics
// connections; clients get the rest.
#pragma once

#include <cstddef>

namespace cluster {

// For the WAL, the store, locks and outgoing peer connections. With fewer a member does not start.
inline constexpr size_t kDescriptorsReserved = 150;

struct DescriptorShares {
  int store_files;               // tables that the store keeps open
  size_t reserved_from_peers;    // reserve that incoming peer connections cannot use
  size_t reserved_from_clients;  // larger reserve that client connections cannot use
};

// REQUIRES: limit > kDescriptorsReserved.
DescriptorShares share_descriptors(size_t limit);

}  // namespace cluster
