// Reads the keys of a snapshot file for `import`. It accepts snapshots of any etcd 3, and the database of a stopped Go member.
// Blocking.
#pragma once

#include <functional>
#include <string>
#include <string_view>

#include "base/status.h"
#include "kv.pb.h"

namespace ctl {

// Whether the file is a snapshot rather than text.
bool is_snapshot(const std::string& path);

// Calls `visit` once with the final value of each key that has `prefix`, in the order of their last changes; an error from it
// ends the read. The file is read twice, and before the first call once more if it has a digest. Uses up to 120 bytes of
// memory per key. kDataLoss: the file is corrupt.
base::Status read_snapshot(const std::string& path, std::string_view prefix,
                           const std::function<base::Status(mvccpb::KeyValue)>& visit);

}  // namespace ctl
