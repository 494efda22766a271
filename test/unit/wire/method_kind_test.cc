#include "wire/method_kind.h"

#include <doctest/doctest.h>

#include <map>
#include <string>

#include "rpc.pb.h"

TEST_CASE("method kind: of etcd's methods, only these reads may run twice") {
  using wire::MethodKind;
  std::map<std::string, MethodKind> repeatable;
  const google::protobuf::FileDescriptor& file = *etcdserverpb::RangeRequest::descriptor()->file();
  for (int service = 0; service < file.service_count(); ++service) {
    for (int method = 0; method < file.service(service)->method_count(); ++method) {
      const std::string name(file.service(service)->method(method)->name());
      const MethodKind kind = wire::method_kind("/" + std::string(file.service(service)->full_name()) + "/" + name);
      if (kind != MethodKind::kRunOnce) repeatable[name] = kind;
    }
  }
  std::map<std::string, MethodKind> expected{{"Range", MethodKind::kRead}};
  for (const char* name : {"LeaseTimeToLive", "LeaseLeases", "MemberList", "UserGet", "UserList", "RoleGet", "RoleList"})
    expected[name] = MethodKind::kWholeRead;
  CHECK(repeatable == expected);
}

TEST_CASE("method kind: our own services, and unknown methods") {
  CHECK(wire::method_kind("/browsepb.Browse/List") == wire::MethodKind::kWholeRead);
  CHECK(wire::method_kind("/quotapb.Quota/List") == wire::MethodKind::kWholeRead);
  CHECK(wire::method_kind("/quotapb.Quota/Set") == wire::MethodKind::kRunOnce);
  CHECK(wire::method_kind("/other.KV/Range") == wire::MethodKind::kRunOnce);
}
