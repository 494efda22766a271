// The clusters that a restore replaces: those that the backup held when the operator ran it. The restored member may first
// start much later, and must not replace a cluster that has begun in between. Blocking.
//
//   member/REPLACES    a digest of the backup URL, and the cluster ids; hexadecimal, separated by blanks
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/status.h"
#include "io/disk.h"

namespace datadir::auto_start {

struct ReplacedClusters {
  std::string backup_url;
  std::vector<uint64_t> ids;
};

base::Status write_replaced_clusters(io::Disk& disk, const std::string& member_dir, const ReplacedClusters& replaced);
// nullopt if the file is missing, is damaged, or is about another backup.
std::optional<std::vector<uint64_t>> read_replaced_clusters(io::Disk& disk, const std::string& member_dir,
                                                            const std::string& backup_url);

}  // namespace datadir::auto_start
