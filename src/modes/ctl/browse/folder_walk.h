// Walks keys as a tree in which "/" ends a folder name. A folder at the requested depth is skipped at a cost of two requests,
// whatever it holds. Uses only Range requests, so it works with any etcd 3.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

#include "base/status.h"
#include "modes/ctl/session.h"
#include "rpc.pb.h"
#include "stamp.pb.h"

namespace ctl {

using RangeReader = std::function<base::Status(const etcdserverpb::RangeRequest&, etcdserverpb::RangeResponse&)>;

// Each request gets --command-timeout, and a page of large values has fewer keys than its limit. The arguments must outlive the
// returned function.
RangeReader range_reader(Connection& connection, const Setup& setup);

struct FolderEntry {
  std::string name;  // the full path; a folder's ends with "/"
  bool is_folder = false;
  uint64_t keys = 0;
  uint64_t bytes = 0;         // of keys and values, if asked for
  int64_t mod_revision = 0;   // of a key
  stamppb::Stamp stamp = {};  // not set by the walk
};

struct WalkOptions {
  std::string prefix;
  uint64_t depth = 1;
  bool sizes = false;  // reads every value, so nothing is skipped
};

// Calls `visit` for each entry in name order; an error from it ends the walk. Each request reads the current revision, so
// concurrent changes may or may not be seen.
base::Status walk_folders(const WalkOptions& options, const RangeReader& read_range,
                          const std::function<base::Status(FolderEntry)>& visit);

// The number of keys that start with `prefix`.
base::Result<uint64_t> count_keys(const RangeReader& read_range, const std::string& prefix);

}  // namespace ctl
