// Commands in this group cannot be abbreviated, so a prefix such as "t" still selects the command that etcd's etcdctl selects.
#pragma once

namespace cli {

inline constexpr const char* kFullNamesGroup = "Commands that only this etcdctl has";

}  // namespace cli
