// `endpoint status` for a person: one short row per endpoint.
#pragma once

#include "modes/ctl/session.h"

namespace ctl {

// `cluster`: of all members instead of the given endpoints. Fails if one gives no status; the others are printed nevertheless.
Exit print_status_summary(Setup setup, bool cluster, Terminal& terminal);

}  // namespace ctl
