// What the next start will make of a data directory. It runs the loop of life.h with the default flags, on a copy in memory
// and without any peer. Blocking.
#pragma once

#include <string>

#include "cluster/config.h"
#include "io/disk.h"

namespace lifecycle {

struct PredictedStart {
  std::string sentence;  // for the operator
  bool runs = false;     // without another member's store
};

// `is_sound`: the caller has read all files and found no damage. It raises the log level meanwhile, so no other thread may log.
PredictedStart predict_start(cluster::Config config, io::Disk& disk, bool is_sound);

}  // namespace lifecycle
