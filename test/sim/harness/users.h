// Auth workloads of a simulated cluster. One client repeatedly grants and revokes a permission. Others read and write with it,
// by certificate or by token, including tokens of a user that was deleted and created again.
#pragma once

#include <memory>
#include <string>

#include "sim/harness/clients.h"

namespace sim {

// Enables authentication. All other clients continue as root, identified by certificate. Returns false if that takes more than
// a minute. REQUIRES: no faults yet.
bool enable_users(Cluster& cluster);

// Grants and revokes. Records in the history the current user, and the revisions at which it certainly had no permission.
std::unique_ptr<Client> make_rights_client(Cluster& cluster, History& history, int number, base::Duration pace);
// Sends requests as the current user and as earlier ones.
std::unique_ptr<Client> make_user_client(Cluster& cluster, History& history, int number, base::Duration pace);

}  // namespace sim
