// `endpoint status` for a person: one short row per endpoint.
#pragma once

#include "modes/ctl/session.h"

namespace ctl {

// Fails if an endpoint gives no status. The others are printed nevertheless.
Exit print_status_summary(const Setup& setup, const std::vector<std::string>& endpoints, std::ostream& out);

}  // namespace ctl
