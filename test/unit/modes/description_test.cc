#include "modes/utl/init/description.h"

#include <doctest/doctest.h>

namespace cli::utl {

TEST_CASE("cluster description: its text keeps every value and type") {
  const ClusterDescription read = parse_description(R"(
ca-rotation: issue
members: [b=h2, "a=[fd00::1]:4001"]
extra-hosts: [LB.example]
clients: {"it's": user, '010': no-common-name}
member-settings: {a: {Leader-Priority: 0}}
settings:
  quota-backend-bytes: 8589934592
  log-outputs: [stderr, 'a, b']
  cors: "two\nlines"
  auth-token: 'true'
  discovery-config: {client: {secure: {key: k}}, token: t}
)")
                                      .value();
  const ClusterDescription again = parse_description(description_text(read)).value();
  CHECK(description_text(again) == description_text(read));
  CHECK(again.rotation == Rotation::kIssue);
  CHECK(again.members.at(1).text() == "a=[fd00::1]:4001:4002:4003");
  CHECK((again.extra_hosts == std::vector<std::string>{"lb.example"}));
  CHECK((again.clients == std::map<std::string, bool>{{"010", false}, {"it's", true}}));
  CHECK(again.member_settings.at("a").at("leader-priority") == "0");
  CHECK((again.settings == Settings{{"quota-backend-bytes", "8589934592"},
                                    {"log-outputs", "['stderr', 'a, b']"},
                                    {"cors", R"("two\nlines")"},
                                    {"auth-token", "'true'"},
                                    {"discovery-config.client.secure.key", "'k'"},
                                    {"discovery-config.token", "'t'"}}));
}

TEST_CASE("cluster description: mistakes are named") {
  using Row = std::pair<const char*, const char*>;
  for (const Row& row : {Row{"members: []", "no members"}, Row{"members: a=h", "list of strings"},
                         Row{"backup-url: s3://b", "goes below `settings`"}, Row{"settings: {name: a}", "same for all"},
                         Row{"settings: {force-new-cluster: true}", "cannot be set"}, Row{"settings: 1", "expected keys"},
                         Row{"member-settings: {b: {cors: x}}", "no member"}, Row{"clients: {../a: user}", "slashes"},
                         Row{"clients: {a: root}", "must be `user`"}, Row{"ca-rotation: x", "must be `trust`"}}) {
    CAPTURE(row.first);
    const std::string text = row.first;
    const base::Status refused = parse_description(text.starts_with("members:") ? text : "members: [a=h]\n" + text).status();
    CHECK(refused.text().find(row.second) != std::string::npos);
  }
}

}  // namespace cli::utl
