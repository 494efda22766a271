// What the next start will make of a directory with damaged files. It tries the repairs on a copy in memory. Blocking.
#pragma once

#include <string>

#include "cluster/config.h"
#include "io/disk.h"

namespace datadir {

// A sentence for the operator. Empty for the directory of Go etcd, and if the files cannot be examined.
std::string predict_start(const cluster::Config& config, io::Disk& disk);

}  // namespace datadir
