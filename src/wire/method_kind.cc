#include "wire/method_kind.h"

#include <algorithm>
#include <array>

namespace wire {

MethodKind method_kind(std::string_view path) {
  static constexpr auto kWholeReads = std::to_array<std::string_view>({
      "/etcdserverpb.Lease/LeaseTimeToLive",
      "/etcdserverpb.Lease/LeaseLeases",
      "/etcdserverpb.Cluster/MemberList",
      "/etcdserverpb.Auth/UserGet",
      "/etcdserverpb.Auth/UserList",
      "/etcdserverpb.Auth/RoleGet",
      "/etcdserverpb.Auth/RoleList",
      "/quotapb.Quota/List",
  });
  if (path.starts_with("/browsepb.Browse/") || std::ranges::count(kWholeReads, path) > 0) return MethodKind::kWholeRead;
  return path == "/etcdserverpb.KV/Range" ? MethodKind::kRead : MethodKind::kRunOnce;
}

}  // namespace wire
