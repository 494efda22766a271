// The calls Stamps and FindTime of browsepb.Browse. They wait for the disk on the read pool. Owner: core loop.
#pragma once

#include "api/services.h"
#include "stamp.pb.h"

namespace api {

void answer_stamps(const Components& parts, member::Caller& caller, const stamppb::StampsRequest& request,
                   rpc::UnaryCall& call);
void answer_find_time(const Components& parts, member::Caller& caller, const stamppb::FindTimeRequest& request,
                      rpc::UnaryCall& call);

}  // namespace api
