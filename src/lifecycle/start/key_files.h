// Reads the certificates and keys of a configuration as a start does, without writing a file or opening a port. Blocking.
#pragma once

#include "base/status.h"
#include "cluster/config.h"

namespace lifecycle {

base::Status check_key_files(cluster::Config config);

}  // namespace lifecycle
