// Browse/Clients and Browse/Leases: who is connected to this member, and who uses which lease through it. Owner: core loop.
#pragma once

#include "api/services.h"

namespace api {

void answer_clients(const Components& parts, member::Caller caller, rpc::UnaryCall call);
void answer_lease_details(const Components& parts, member::Caller caller, rpc::UnaryCall call);

}  // namespace api
