// Where a member's data may be, other than at --data-dir. Changes nothing. Blocking.
//
// Go etcd's image keeps the data in NAME.etcd on its volume, and so does a restore with default flags. Our image keeps it at
// the top of the volume.
#pragma once

#include <string>
#include <vector>

#include "io/disk.h"

namespace datadir {

// The variable in which the image names its volume.
inline constexpr const char* kVolumeVariable = "ETCD_DEFAULT_DATA_DIR";

// Also true for a directory that this user may not enter.
bool may_hold_member(io::Disk& disk, const std::string& dir);

// The data directory of the member `name` without --data-dir: `volume`, unless that holds no member and NAME.etcd exists in the
// working directory or in `volume`, or Bitnami's directory holds one. Beside another member's NAME.etcd, it gets one too.
std::string default_data_dir(io::Disk& disk, const std::string& volume, const std::string& name);

// The absolute paths of other data directories that the operator may have meant: the parent of `data_dir`, children of it or
// of the image's volume with customary names, and NAME.etcd beside it or in the working directory.
std::vector<std::string> find_other_data(io::Disk& disk, const std::string& data_dir, const std::string& name);

}  // namespace datadir
