#include "cli/utl/init/settings.h"

#include <doctest/doctest.h>

#include "cli/server/yaml.h"

namespace cli::utl {

TEST_CASE("init settings: a name that YAML would read as a number or a boolean stays a string") {
  const InitMembers members = parse_members({"010=10.0.0.1 no=[fd00::1]:4001"}).value();
  for (const InitMember& member : members) {
    const YamlValue::Shared file = read_yaml(member_configuration(member, members, "1e3")).value();
    CHECK(file->entries.at("name")->text == member.name);
    CHECK(file->entries.at("initial-cluster-token")->text == "1e3");
    CHECK(file->entries.at("initial-cluster")->text == "010=https://10.0.0.1:2380,no=https://[fd00::1]:4002");
    for (const char* port : {"client-transport-security", "peer-transport-security"}) {
      CHECK(file->entries.at(port)->entries.at("client-cert-auth")->text == "true");
    }
  }
}

TEST_CASE("init settings: a new list of members keeps the user's other lines") {
  const InitMembers members = parse_members({"a=h1 b=[::1]"}).value();
  CHECK(with_members("# initial-cluster: old\ninitial-cluster: x\ninitial-cluster-token: t\n", members) ==
        "# initial-cluster: old\ninitial-cluster: 'a=https://h1:2380,b=https://[::1]:2380'\ninitial-cluster-token: t\n");
  CHECK(with_members("export ETCDCTL_ENDPOINTS=x\nexport A=b", members) ==
        "export ETCDCTL_ENDPOINTS='https://h1:2379,https://[::1]:2379'\nexport A=b");
}

}  // namespace cli::utl
