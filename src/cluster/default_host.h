// The address at which other hosts can most likely reach this one. Reads /proc and the interfaces; start-up only.
#pragma once

#include <string>

#include "base/status.h"

namespace cluster {

// The IPv4 address of the interface with the default route. kNotFound: `could not find default route`, `could not find default
// host`.
base::Result<std::string> default_host(const std::string& route_file = "/proc/net/route");

}  // namespace cluster
