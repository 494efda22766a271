// Goes through keys as if each "/" ended the name of a folder. A folder at the wanted depth is skipped: whatever lies below it
// costs two requests. Plain Range requests, so any etcd 3 will do.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

#include "base/status.h"
#include "ctl/session.h"
#include "rpc.pb.h"

namespace ctl {

using AskRange = std::function<base::Status(const etcdserverpb::RangeRequest&, etcdserverpb::RangeResponse&)>;

// Each request gets --command-timeout. All given must outlive the function.
AskRange ask_range(Connection& connection, const Setup& setup);

struct FolderEntry {
  std::string name;  // from the key's first byte on; a folder's ends with "/"
  bool is_folder = false;
  uint64_t keys = 0;
  uint64_t bytes = 0;  // of keys and values, if asked for
};

struct WalkOptions {
  std::string prefix;
  uint64_t depth = 1;
  bool sizes = false;  // reads every value, so nothing is skipped
};

// Calls `visit` for each entry in the order of their names; an error of its own ends the walk. Each request sees the keys as
// they are then: changes meanwhile may or may not be seen.
base::Status walk_folders(const WalkOptions& options, const AskRange& ask,
                          const std::function<base::Status(FolderEntry)>& visit);

}  // namespace ctl
