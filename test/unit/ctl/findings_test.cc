#include "ctl/extra/findings.h"

#include <doctest/doctest.h>

#include "api/usage.h"

using ctl::Finding;
using ctl::MemberFacts;

namespace {

std::vector<MemberFacts> healthy(size_t count) {
  std::vector<MemberFacts> members(count);
  for (size_t i = 0; i < count; ++i) {
    MemberFacts& member = members[i];
    member.name = "m" + std::to_string(i);
    member.endpoint = "http://127.0.0.1:1";
    member.id = i + 1;
    member.status.mutable_header()->set_member_id(member.id);
    member.status.set_version("3.7.1");
    member.status.set_leader(1);
    member.status.set_raftindex(10'000);
    member.status.set_raftappliedindex(10'000);
    member.status.set_dbsize(1000);
    member.status.set_dbsizeinuse(900);
    member.status.set_dbsizequota(2'000'000'000);
    member.sync_seconds = 0.002;
    member.clock_ahead_seconds = 0.4;
  }
  return members;
}

// "where: what; "
std::string found(const std::vector<MemberFacts>& members, const std::vector<etcdserverpb::AlarmMember>& alarms = {}) {
  std::string out;
  for (const Finding& finding : judge(members, alarms)) {
    CHECK(!finding.advice.empty());
    out += finding.where + ": " + finding.what + "; ";
  }
  return out;
}

}  // namespace

TEST_CASE("findings: a healthy cluster has none") {
  CHECK(found(healthy(1)).empty());
  CHECK(found(healthy(3)).empty());
}

TEST_CASE("findings: what is wrong with one member of three") {
  struct Row {
    void (*damage)(MemberFacts&);
    const char* finding;
  };
  for (const Row& row :
       {Row{[](MemberFacts& m) { m.endpoint.clear(); }, "m2: was added and has never started; "},
        Row{[](MemberFacts& m) { m.error = "refused"; }, "m2: does not answer at http://127.0.0.1:1: refused; "},
        Row{[](MemberFacts& m) { m.status.mutable_header()->set_member_id(1); },
            "m2: another member answers at http://127.0.0.1:1; "},
        Row{[](MemberFacts& m) { m.status.set_version("3.6.0"); }, "cluster: members run different versions: 3.6.0, 3.7.1; "},
        Row{[](MemberFacts& m) { m.status.set_leader(2); }, "cluster: members follow different leaders; "},
        Row{[](MemberFacts& m) { m.status.set_raftappliedindex(1'000); }, "m2: lags 9000 entries behind; "},
        Row{[](MemberFacts& m) { m.status.set_dbsizequota(1100); },
            "m2: 1.0 kB of 1.1 kB are used: at the end it refuses writes; "},
        Row{[](MemberFacts& m) { m.status.set_dbsize(2'000'000'000), m.status.set_dbsizequota(0); },
            "m2: 2.0 GB of its 2.0 GB hold nothing; "},
        Row{[](MemberFacts& m) { m.sync_seconds = 0.064; },
            "m2: slow disk: one sync of the log in a hundred takes 64 ms or more; "},
        Row{[](MemberFacts& m) { m.clock_ahead_seconds = -60; }, "m2: its clock is 60 s behind this machine's; "},
        Row{[](MemberFacts& m) { m.certificate_seconds = 86'400 * 3.5; }, "m2: its certificate ends in 3 days; "},
        Row{[](MemberFacts& m) { m.certificate_seconds = -1; }, "m2: its certificate has ended; "}}) {
    std::vector<MemberFacts> members = healthy(3);
    row.damage(members[2]);
    CHECK(found(members) == row.finding);
  }
}

TEST_CASE("findings: of the whole cluster") {
  std::vector<MemberFacts> members = healthy(2);
  CHECK(found(members) == "cluster: two voters: it stops when either fails; ");
  members[1].error = "refused";
  CHECK(found(members).starts_with("cluster: 1 of 2 voters answer: it cannot write; "));
  etcdserverpb::AlarmMember alarm;
  alarm.set_memberid(2);
  alarm.set_alarm(etcdserverpb::NOSPACE);
  members = healthy(3);
  CHECK(found(members, {alarm}) == "m1: alarm NOSPACE: the cluster refuses writes; ");
  members[2].status.mutable_header()->set_member_id(2);  // m1 answers at its address, too.
  CHECK(found(members, {alarm}).starts_with("m1: alarm NOSPACE: the cluster refuses writes; "));
}

TEST_CASE("findings: quantiles of a histogram") {
  const char* text =
      "x_bucket{le=\"0.001\"} 90\nx_bucket{le=\"0.002\"} 98\nx_bucket{le=\"0.004\"} 99\nx_bucket{le=\"+Inf\"} 100\nx_sum 1\n"
      "y_bucket{le=\"+Inf\"} 0\n";
  CHECK(ctl::quantile(text, "x", 0.5) == 0.001);
  CHECK(ctl::quantile(text, "x", 0.99) == 0.004);
  CHECK(ctl::quantile(text, "x", 1) == 0.004);
  CHECK(!ctl::quantile(text, "y", 0.99));
  CHECK(!ctl::quantile(text, "z", 0.99));
}

TEST_CASE("usage: the part of a key") {
  using api::usage_part;
  CHECK(usage_part("/registry/pods/default/a", 0, 0) == "/registry/pods/");
  CHECK(usage_part("/registry/example.com/widgets/a/b", 0, 0) == "/registry/example.com/widgets/");
  CHECK(usage_part("/registry/services/specs/a/b", 10, 0) == "/registry/services/specs/");
  CHECK(usage_part("/registry/x", 0, 0) == "/registry/");
  CHECK(usage_part("/registry/pods/default/a", 15, 0) == "/registry/pods/default/");
  CHECK(usage_part("/registry/pods/default/a", 0, 1) == "/registry/");
  CHECK(usage_part("a/b/c", 0, ~0ull) == "a/b/");
  CHECK(usage_part("a", 0, 0).empty());
}
