// The keys of a snapshot file, for `import`: of any etcd 3 or ours, or a database that a stopped member of real etcd left.
// Blocking.
#pragma once

#include <functional>
#include <string>
#include <string_view>

#include "base/status.h"
#include "kv.pb.h"

namespace ctl {

// Whether it is such a file, and not a text.
bool is_snapshot(const std::string& path);

// Calls `visit` for each key that begins with `prefix`, once, as it was at the file's end; its own error ends the reading. The
// order is that of their last changes. The file is read twice, and once more for its digest if it has one, before the first
// call. Memory: 40 bytes a key. kDataLoss: damaged.
base::Status read_snapshot(const std::string& path, std::string_view prefix,
                           const std::function<base::Status(mvccpb::KeyValue)>& visit);

}  // namespace ctl
