// Browse/Clients and Browse/Leases: this member's client connections, and the last client of each lease. Owner: core loop.
#pragma once

#include "api/services.h"

namespace api {

void answer_clients(const Components& parts, member::Caller caller, rpc::UnaryCall call);
void answer_lease_details(const Components& parts, member::Caller caller, rpc::UnaryCall call);

}  // namespace api
