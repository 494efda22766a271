// The remedy for a start that fails because another user owns the data, as on a new volume of a container.
#pragma once

#include "base/status.h"
#include "cluster/config.h"

namespace cli {

// `error`, followed by this process's user, the owner and the remedies if the data directory or the WAL directory has a file
// that is another user's and that this one cannot use. Blocks. REQUIRES: !error.ok().
base::Status with_owner_advice(const base::Status& error, const cluster::Config& config);

}  // namespace cli
