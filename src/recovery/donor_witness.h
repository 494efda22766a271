// Go etcd has no checksums for its values, so it hands out a rotten one like any other. Its snapshot is therefore used for a
// repair only if another voter has the same HashKV. Blocking.
#pragma once

#include "base/status.h"
#include "cluster/membership.h"
#include "peer/dialer.h"
#include "recovery/store_repair.h"

namespace recovery {

// Ok if a voter other than `donor` and the member of `plan` has the donor's hash. Otherwise the error says what each answered.
base::Status find_witness(const peer::DialOptions& dial_options, const RepairPlan& plan, const cluster::Member& donor);

}  // namespace recovery
