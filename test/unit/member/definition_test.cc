#include "member/quota/definition.h"

#include <doctest/doctest.h>

namespace member {

TEST_CASE("prefix quota: a role name holds the definition, and other names are no quota") {
  const std::string name = "etcd-quota:/registry/events/,bytes=2000,keys=10,write-rate=5,mode=enforce,version=7";
  CHECK(parse_quota_role_name(name) == QuotaDefinition{"/registry/events/", 2000, 10, 5, false, 7});
  const QuotaDefinition binary{std::string("a,%\0\xff=", 6), 0, 0, 0, true, 1};
  CHECK(parse_quota_role_name(quota_role_name(binary)) == binary);
  for (const char* other : {"root", "etcd-quota:", "etcd-quota:,bytes=1,keys=0,write-rate=0,mode=enforce,version=1",
                            "etcd-quota:a,bytes=0,keys=0,write-rate=0,mode=enforce,version=1",
                            "etcd-quota:a,bytes=1k,keys=1,write-rate=0,mode=enforce,version=1",
                            "etcd-quota:a,keys=1,bytes=0,write-rate=0,mode=enforce,version=1",
                            "etcd-quota:a,bytes=1,keys=0,write-rate=0,mode=other,version=1",
                            "etcd-quota:a,bytes=18446744073709551615,keys=0,write-rate=0,mode=enforce,version=1"}) {
    CAPTURE(other);
    CHECK_FALSE(parse_quota_role_name(other).has_value());
  }
}

}  // namespace member
