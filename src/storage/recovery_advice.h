// What a person can do about a member whose files are damaged, for the end of error texts. Nobody but them knows whether the
// cluster has another copy, so no text may tell them to remove this one.
#pragma once

#include <string_view>

namespace storage {

inline constexpr std::string_view kWayOut =
    "restore its data directory from a backup, or, if the other members are well, remove this one from the cluster and add it "
    "again with a new data directory; if it stands alone and there is no backup, 'etcdutl salvage' saves what can still be "
    "read; keep the old directory until then, it may be the only copy";

}  // namespace storage
