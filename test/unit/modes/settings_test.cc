#include "modes/utl/init/settings.h"

#include <doctest/doctest.h>

#include "modes/server/yaml.h"

namespace cli::utl {

TEST_CASE("init settings: a name that YAML would read as a number or a boolean stays a string") {
  const InitMembers members = parse_members({"010=10.0.0.1 no=[fd00::1]:4001"}).value();
  const ClusterDescription description{.members = members};
  for (const InitMember& member : members) {
    const YamlValue::Shared file = read_yaml(member_configuration(settings_of(member, description, "1e3"))).value();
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
  CHECK(with_endpoints("export ETCDCTL_ENDPOINTS=x\nexport A=b", members) ==
        "export ETCDCTL_ENDPOINTS='https://h1:2379,https://[::1]:2379'\nexport A=b");
}

TEST_CASE("init settings: an edit of all files becomes shared, and any other stays with its member") {
  ClusterDescription applied = ClusterDescription::initial();
  applied.members = parse_members({"a=h1 b=h2"}).value();
  applied.settings["max-txn-ops"] = "1";
  std::map<std::string, Settings> files;
  for (const InitMember& member : applied.members) {
    Settings& file = files[member.name] = settings_of(member, applied, "t");
    file["backup-url"] = "'s3://b'";
    file["force-new-cluster"] = "true";
    file.erase("peer-transport-security.crl-file");
  }
  files["b"]["leader-priority"] = "0";
  files["b"].erase("listen-metrics-urls");
  ClusterDescription description = applied;
  description.settings["max-txn-ops"] = "2";  // The files' old value is no edit.
  Settings shared = description.settings;
  shared["backup-url"] = "'s3://b'";
  CHECK(adopt_edits(files, applied, "t", description).size() == 3);
  CHECK((description.settings == shared));
  CHECK(description.member_settings["a"].empty());
  CHECK((description.member_settings["b"] == Settings{{"leader-priority", "0"}, {"listen-metrics-urls", "null"}}));
  CHECK_FALSE(settings_of(description.members[1], description, "t").contains("listen-metrics-urls"));
}

}  // namespace cli::utl
