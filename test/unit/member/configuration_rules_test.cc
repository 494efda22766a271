#include "member/observe/configuration_rules.h"

#include <doctest/doctest.h>

namespace configuration_rules_test {
namespace {

using Members = std::vector<browsepb::MemberState>;

constexpr int64_t kNow = 1'700'000'000, kHour = 3600, kDay = 86'400;

void add_setting(browsepb::MemberState& state, const char* flag, const char* value) {
  browsepb::Setting& setting = *state.add_settings();
  setting.set_flag(flag);
  setting.set_value(value);
}

Members three_members() {
  Members members(3);
  for (size_t i = 0; i < members.size(); ++i) {
    members[i].mutable_member()->set_name("m" + std::to_string(i));
    members[i].mutable_status()->set_dbsizequota(1000);
    add_setting(members[i], "unsafe-no-fsync", "false");
  }
  return members;
}

std::string observed(const Members& members) {
  std::string out;
  for (const member::Observation& one : member::check_configuration(members, kNow)) {
    out += (out.empty() ? "" : " | ") + std::string(one.check) + " " + one.where + ": " + one.what;
  }
  return out;
}

void add_failure(browsepb::MemberState& state, const char* use) {
  browsepb::ReloadFailure& failure = *state.add_reload_failures();
  failure.set_use(use);
  failure.set_error("bad key");
}

}  // namespace

TEST_CASE("configuration rules: a certificate is judged by the share of its life that is left") {
  struct Row {
    int64_t life, left;  // life 0: the member does not report it
    const char* check;
  };
  const Row rows[] = {
      {7 * kDay, 7 * kDay, ""},
      {7 * kDay, 7 * kDay + 30, ""},
      {7 * kDay, 2 * kDay, ""},
      {7 * kDay, kDay, "certificate_expiring"},
      {kHour, kHour / 2, ""},
      {kHour, 600, "certificate_expiring"},
      {90 * kDay, 25 * kDay, ""},
      {365 * kDay, 27 * kDay, "certificate_expiring"},
      {3650 * kDay, 60 * kDay, ""},
      {7 * kDay, 0, "certificate_expired"},
      {7 * kDay, 8 * kDay, "certificate_expired"},
  };
  for (const Row& row : rows) {
    CAPTURE(row.life);
    CAPTURE(row.left);
    Members members = three_members();
    browsepb::Certificate& certificate = *members[0].add_certificates();
    certificate.set_use("clients");
    certificate.set_not_after(kNow + row.left);
    certificate.set_not_before(kNow + row.left - row.life);
    const std::string text = observed(members);
    CHECK(text.substr(0, text.find(' ')) == row.check);
  }
}

TEST_CASE("configuration rules: each mistake is named once") {
  struct Row {
    void (*change)(Members&);
    const char* observation;
  };
  const Row rows[] = {
      {[](Members& m) { m[2].Clear(); }, ""},
      {[](Members& m) { add_setting(m[1], "backup-url", "file:///a"); }, ""},
      {[](Members& m) { m[2].mutable_status()->set_dbsizequota(-1); },
       "settings_differ cluster: members differ in --quota-backend-bytes: 1000 on m0, m1; unlimited on m2"},
      {[](Members& m) { m[1].mutable_settings(0)->set_value("true"); },
       "settings_differ cluster: members differ in --unsafe-no-fsync: false on m0, m2; true on m1"},
      {[](Members& m) { m.resize(1), m[0].mutable_settings(0)->set_value("true"); },
       "no_fsync cluster: --unsafe-no-fsync is true on m0"},
      {[](Members& m) { m[0].set_force_new_cluster(true); },
       "force_new_cluster m0: runs with --force-new-cluster: another start with that flag removes all other members"},
      {[](Members& m) { add_failure(m[1], "members"); },
       "reload_failed m1: failed to reload its peer TLS files, and still uses the previous ones: bad key"},
      {[](Members& m) { add_failure(m[1], "jwt"); },
       "reload_failed m1: failed to reload its JWT key files, and still uses the previous ones: bad key"},
      {[](Members& m) { add_failure(m[1], "clients"), m[1].add_unreadable_certificates("clients"); },
       "certificate_unreadable m1: the file of its certificate is missing or unreadable"},
      {[](Members& m) { m[1].add_unreadable_certificates("members (authority)"); },
       "certificate_unreadable m1: the file of its peer CA certificate holds no certificate"},
  };
  for (const Row& row : rows) {
    Members members = three_members();
    row.change(members);
    CHECK(observed(members) == row.observation);
  }
}

}  // namespace configuration_rules_test
