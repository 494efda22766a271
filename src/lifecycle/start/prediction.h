// What the next start will make of a data directory. It runs the loop of life.h on a copy in memory, and without any peer.
// Blocking.
#pragma once

#include <string>
#include <vector>

#include "cluster/config.h"
#include "cluster/membership.h"
#include "io/disk.h"

namespace lifecycle {

struct PredictedStart {
  std::string sentence;                  // for the operator
  bool runs = false;                     // without another member's store
  std::vector<cluster::Member> members;  // after the import of a Go etcd's database; otherwise empty
};

// `is_sound`: the caller has read all files and found no damage. It raises the log level meanwhile, so no other thread may log.
PredictedStart predict_start(cluster::Config config, io::Disk& disk, bool is_sound);

}  // namespace lifecycle
