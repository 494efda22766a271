// The JSON of the v2 store in snapshot messages and .snap files. We write only the membership and the cluster version: 3.7
// ignores them, while 3.6 and older parse them and stop on malformed input. Files of 3.5 and older also hold the v2 keys.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "cluster/membership.h"
#include "v2_store.pb.h"

namespace cluster {

std::string v2_store_json(const Membership& membership);

struct V2Snapshot {
  std::vector<Member> members;
  std::vector<base::NodeId> removed;
  std::string cluster_version;
  std::vector<v2storepb::Node> nodes;  // the keys below /1 and the users at and below /2, with their full paths
  uint64_t index = 0;                  // of the last change
  bool had_writes = false;             // of keys or users, even if all were deleted since
};
// kDataLoss: not the JSON of a v2 store.
base::Result<V2Snapshot> parse_v2_store_json(std::string_view json);

}  // namespace cluster
