// What the next start will make of a data directory. It runs the loop of life.h with the default flags, on a copy in memory
// and without any peer. Blocking.
#pragma once

#include <string>

#include "cluster/config.h"
#include "io/disk.h"

namespace lifecycle {

// A sentence for the operator. It raises the log level meanwhile, so no other thread may log.
std::string predict_start(cluster::Config config, io::Disk& disk);

}  // namespace lifecycle
