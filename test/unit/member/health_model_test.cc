#include "member/observe/health_model.h"

#include <doctest/doctest.h>

namespace health_model_test {
namespace {

using browsepb::MemberState;
using member::AddressProblem;
using member::ClusterFacts;

constexpr int64_t kNow = 1'700'000'000, kDay = 86'400;

// Members m0, m1, ... with ids 1, 2, ...; m0 leads.
ClusterFacts healthy(uint64_t voters, uint64_t learners = 0) {
  ClusterFacts facts;
  facts.unix_s = kNow;
  for (uint64_t id = 1; id <= voters + learners; ++id) {
    MemberState& state = facts.members.emplace_back();
    state.mutable_member()->set_id(id);
    state.mutable_member()->set_name("m" + std::to_string(id - 1));
    state.mutable_member()->set_islearner(id > voters);
    etcdserverpb::StatusResponse& status = *state.mutable_status();
    status.mutable_header()->set_revision(50);
    status.set_version("3.7.1");
    status.set_leader(1);
    status.set_raftterm(2);
    status.set_raftindex(10'000);
    status.set_raftappliedindex(10'000);
    status.set_dbsize(1000);
    status.set_dbsizeinuse(900);
    status.set_dbsizequota(2'000'000'000);
    state.set_unix_ms(kNow * 1000);
    state.set_clock_ahead_ms(400);
    state.mutable_hash()->set_hash(7);
    state.mutable_hash()->set_hash_revision(50);
    state.set_peers_known(true);
    for (uint64_t peer = 1; peer <= voters + learners; ++peer) {
      if (peer != id) state.add_connected_peers(peer);
    }
  }
  return facts;
}

void stop(MemberState& state) {
  const etcdserverpb::Member listed = state.member();
  state.Clear();
  *state.mutable_member() = listed;
  state.set_endpoint("http://a:1");
  state.set_error("refused");
}

void cut(ClusterFacts& facts, size_t a, size_t b) {
  for (const auto& [from, to] : {std::pair(a, b), std::pair(b, a)}) {
    auto& peers = *facts.members[from].mutable_connected_peers();
    peers.erase(std::find(peers.begin(), peers.end(), to + 1));
  }
}

void add_certificate(MemberState& state, const char* use, int64_t seconds_left) {
  browsepb::Certificate& certificate = *state.add_certificates();
  certificate.set_use(use);
  certificate.set_name("ca");
  certificate.set_not_after(kNow + seconds_left);
}

// `slow` of `count` syncs took `slow_us`, the others under a millisecond.
void add_syncs(MemberState& state, uint64_t count, uint64_t slow, int64_t slow_us) {
  state.mutable_wal_syncs()->set_count(count);
  for (int64_t bound = 1000; bound < 10'000'000; bound *= 2) {
    browsepb::Latencies::Bucket& bucket = *state.mutable_wal_syncs()->add_buckets();
    bucket.set_bound_us(bound);
    bucket.set_count(bound >= slow_us ? count : count - slow);
  }
}

std::string findings_of(const ClusterFacts& facts) {
  const browsepb::HealthReport report = member::assess_health(facts);
  std::string out;
  for (const browsepb::Finding& finding : report.findings()) {
    CHECK(!finding.advice().empty());
    out += (out.empty() ? "" : "; ") + finding.where() + ": " + finding.what();
  }
  return out;
}

int tolerated(const ClusterFacts& facts) { return member::assess_health(facts).failures_tolerated(); }

}  // namespace

TEST_CASE("health model: the advice for a cut link names a leader that reaches all") {
  ClusterFacts facts = healthy(3, 0);
  cut(facts, 0, 1);
  // The follower still has its leader if the leader can dial it.
  CHECK(member::assess_health(facts).findings(0).advice().find("`etcdctl move-leader 3`") != std::string::npos);
  facts.members[1].mutable_status()->set_leader(0);
  CHECK(member::assess_health(facts).findings(0).advice().find("`etcdctl move-leader 3`") != std::string::npos);
  cut(facts, 1, 2);
  CHECK(member::assess_health(facts).findings(0).advice().find("move-leader") == std::string::npos);
}

TEST_CASE("health model: a member without a leader has one finding, whatever its lag and its backup") {
  ClusterFacts facts = healthy(3, 0);
  facts.members[2].mutable_status()->set_raftappliedindex(1);
  facts.members[2].mutable_backup()->set_error("it cannot tell");
  CHECK(member::assess_health(facts).findings_size() == 2);
  facts.members[2].mutable_status()->set_leader(0);
  CHECK(findings_of(facts) == "m2: is cut off from the leader, m0");
}

TEST_CASE("health model: a full store says how much must be freed") {
  ClusterFacts facts = healthy(1, 0);
  facts.members[0].mutable_status()->set_dbsizeinuse(1'950'000'000);
  facts.members[0].mutable_status()->add_errors("memberID:1 alarm:NOSPACE");
  facts.members[0].set_alarm_free_bytes(200'000'000);
  CHECK(findings_of(facts).ends_with("the alarm ends when 200.0 MB are free, which is 150.0 MB more than now"));
}

TEST_CASE("health model: the certificates of clients") {
  ClusterFacts facts = healthy(3, 0);
  const auto add = [&facts](size_t at, const std::string& name, int64_t life_s, int64_t left_s, int64_t idle_s) {
    browsepb::ClientCertificate& client = *facts.members[at].add_client_certificates();
    client.mutable_certificate()->set_name(name);
    client.mutable_certificate()->set_not_before(kNow + left_s - life_s);
    client.mutable_certificate()->set_not_after(kNow + left_s);
    client.set_address("a");
    client.set_used_unix_ms((kNow - idle_s) * 1000);
  };
  add(0, "rotating", 3600, 1800, 0);
  add(1, "rotating", 3600, -600, 700);
  add(0, "new", 4 * 3600, 4 * 3600, 0);
  add(0, "long gone", 3600, -1000, 0);
  CHECK(findings_of(facts).empty());
  add(0, "app", 90 * kDay, 7200, 60);
  add(1, "app", 90 * kDay, 7200, 70);
  const std::string finding = "cluster: the client certificate \"app\", last used from a, ends in 2 hours";
  CHECK(findings_of(facts) == finding);
  SUBCASE("a renewal counts at any member") {
    add(2, "app", 90 * kDay, 89 * kDay, 50);
    CHECK(findings_of(facts).empty());
  }
  SUBCASE("but not if the old one was used since") {
    add(2, "app", 90 * kDay, 89 * kDay, 65);
    CHECK(findings_of(facts) == finding);
  }
  SUBCASE("a new one with less than three hours is due, even if it is doctor's own") {
    add(0, "job", 9000, 9000, 0);
    facts.observer_certificates.push_back(facts.members[0].client_certificates().rbegin()->certificate());
    CHECK(findings_of(facts).ends_with("\"job\", last used from a, ends in 2 hours"));
  }
  SUBCASE("one that has stopped rotating is due") {
    add(0, "stuck", 3600, -3000, 3100);
    add(0, "stuck", 3600, 600, 0);
    CHECK(findings_of(facts).starts_with("cluster: the client certificate \"stuck\", last used from a, ends in 10 minutes"));
  }
  SUBCASE("many give a bounded number of findings") {
    for (int i = 0; i < 30; ++i) add(0, std::to_string(i), 90 * kDay, kDay, 0);
    CHECK(findings_of(facts).starts_with(finding));
    CHECK(findings_of(facts).ends_with("not shown: 21 more that end later"));
  }
}

TEST_CASE("health model: the advice names no leader that the others cannot dial") {
  ClusterFacts facts = healthy(3, 0);
  for (const int index : {0, 1}) {
    facts.members[index].clear_connected_peers();
    facts.members[index].add_connected_peers(facts.members[1 - index].member().id());
  }
  const browsepb::HealthReport report = member::assess_health(facts);
  REQUIRE(report.findings_size() > 0);
  for (const browsepb::Finding& finding : report.findings()) CHECK(finding.advice().find("move-leader") == std::string::npos);
}

TEST_CASE("health model: healthy clusters have no finding") {
  for (const auto& [voters, learners] : {std::pair(1, 0), std::pair(1, 1), std::pair(3, 0), std::pair(3, 1), std::pair(5, 2)}) {
    CHECK(findings_of(healthy(voters, learners)) == "");
    CHECK(tolerated(healthy(voters, learners)) == voters / 2);
  }
  struct Row {
    const char* situation;
    void (*change)(ClusterFacts&, MemberState&);
  };
  const Row rows[] = {
      {"one slow sync at startup", [](ClusterFacts&, MemberState& m) { add_syncs(m, 8, 1, 900'000); }},
      {"syncs of 9 ms, in the 16 ms bucket", [](ClusterFacts&, MemberState& m) { add_syncs(m, 500, 500, 9000); }},
      {"a certificate for 30 days", [](ClusterFacts&, MemberState& m) { add_certificate(m, "clients", 30 * kDay - 60); }},
      {"an old CA beside its successor",
       [](ClusterFacts&, MemberState& m) {
         add_certificate(m, "members (authority)", -1);
         add_certificate(m, "members (authority)", 900 * kDay);
       }},
      {"a compaction between two hashes",
       [](ClusterFacts&, MemberState& m) {
         m.mutable_hash()->set_compact_revision(40);
         m.mutable_hash()->set_hash(8);
       }},
      {"Go etcd's status read during a write",
       [](ClusterFacts&, MemberState& m) {
         m.clear_unix_ms();
         m.mutable_status()->mutable_header()->set_revision(49);
       }},
      {"statuses read one after another under load",
       [](ClusterFacts& f, MemberState& m) {
         f.committed_index = 9000;
         m.mutable_status()->set_raftindex(90'000);
       }},
      {"Go etcd seen through its peer port",
       [](ClusterFacts&, MemberState& m) {
         stop(m);
         m.mutable_status()->set_version("3.7.1");
       }},
      {"another patch release", [](ClusterFacts&, MemberState& m) { m.mutable_status()->set_version("3.7.5"); }},
      {"only a follower has the backup", [](ClusterFacts&, MemberState& m) { m.set_backup_configured(true); }},
      {"a mapped port",
       [](ClusterFacts& f, MemberState&) { f.addresses.push_back({AddressProblem::Kind::kAdvertised, 3, "u", "refused"}); }},
  };
  for (const Row& row : rows) {
    CAPTURE(std::string(row.situation));
    ClusterFacts facts = healthy(3);
    row.change(facts, facts.members[2]);
    CHECK(findings_of(facts) == "");
    CHECK(tolerated(facts) == 1);
  }
}

TEST_CASE("health model: each fault of one member in three is reported exactly once") {
  struct Row {
    void (*inject)(ClusterFacts&, MemberState&);
    const char* finding;
    int tolerated = 1;
  };
  const Row rows[] = {
      {[](ClusterFacts&, MemberState& m) { stop(m); }, "m2: does not answer at http://a:1: refused", 0},
      {[](ClusterFacts&, MemberState& m) { stop(m), m.clear_error(), m.mutable_member()->clear_name(); },
       "3: was added and has never started", 0},
      {[](ClusterFacts& f, MemberState&) { cut(f, 2, 0), cut(f, 2, 1); },
       "m2: is cut off from its peers: it has no connection to any other member", 0},
      {[](ClusterFacts&, MemberState& m) { m.mutable_status()->set_leader(0); }, "m2: is cut off from the leader, m0", 0},
      {[](ClusterFacts& f, MemberState&) { cut(f, 1, 2); }, "m1: has no connection to m2", 0},
      {[](ClusterFacts&, MemberState& m) { m.set_wal_stalled(true); },
       "m2: its disk is stalled: a WAL write has not finished for a second", 0},
      {[](ClusterFacts&, MemberState& m) { m.set_disk_error("stalled"); }, "m2: fails /livez: stalled", 0},
      {[](ClusterFacts&, MemberState& m) { m.set_read_stalled(true); },
       "m2: fails /readyz: a linearizable read has not finished for a second", 0},
      {[](ClusterFacts&, MemberState& m) { m.mutable_hash()->set_hash(8); },
       "m2: holds different data than the majority: its hash differs at revision 50"},
      {[](ClusterFacts&, MemberState& m) { m.mutable_status()->mutable_header()->set_revision(51); },
       "m2: holds different data than the majority: its revision differs after log entry 10000"},
      {[](ClusterFacts&, MemberState& m) { m.mutable_status()->add_errors("memberID:2 alarm:NOSPACE "); },
       "m1: alarm NOSPACE: the cluster refuses writes"},
      {[](ClusterFacts&, MemberState& m) { m.mutable_status()->add_errors("data diverged: differs (log index 9)"); },
       "m2: holds different data than the majority: the member detected it at log index 9", 0},
      {[](ClusterFacts&, MemberState& m) { m.mutable_status()->add_errors("alarm:CORRUPT"); },
       "cluster: alarm CORRUPT: the members' data differs, and the cluster refuses writes"},
      {[](ClusterFacts&, MemberState& m) { m.mutable_status()->set_version("3.6.0"); },
       "cluster: members run different versions: 3.6.0, 3.7.1"},
      {[](ClusterFacts&, MemberState& m) { m.mutable_status()->set_leader(2); }, "cluster: members follow different leaders"},
      {[](ClusterFacts&, MemberState& m) { m.mutable_status()->set_raftappliedindex(1000); }, "m2: lags 9000 entries behind",
       0},
      {[](ClusterFacts&, MemberState& m) { m.mutable_status()->set_dbsizeinuse(1'900'000'000); },
       "m2: uses 1.9 GB of its quota of 2.0 GB; at the quota it refuses writes"},
      {[](ClusterFacts&, MemberState& m) { m.mutable_status()->set_dbsize(1'500'000'900); },
       "m2: 1.5 GB of its 1.5 GB on disk are unused"},
      {[](ClusterFacts&, MemberState& m) { m.set_disk_free_bytes(30'000'000); }, "m2: its disk has only 30.0 MB free"},
      {[](ClusterFacts&, MemberState& m) { add_syncs(m, 40, 20, 50'000); },
       "m2: slow disk: 20 of 40 WAL syncs took longer than 16 ms"},
      {[](ClusterFacts&, MemberState& m) { add_syncs(m, 1000, 10, 900'000); },
       "m2: slow disk: 10 of 1000 WAL syncs took longer than 512 ms"},
      {[](ClusterFacts&, MemberState& m) { m.set_open_fds(1000), m.set_max_fds(1024); },
       "m2: uses 1000 of 1024 file descriptors"},
      {[](ClusterFacts&, MemberState& m) { m.set_memory_limit_bytes(128 << 20), m.set_memory_needed_bytes(160 << 20); },
       "m2: its memory limit of 128 MiB is too small for its keys"},
      {[](ClusterFacts&, MemberState& m) { m.set_clock_ahead_ms(-60'000); }, "m2: its clock is 60 s behind this machine's"},
      {[](ClusterFacts&, MemberState& m) { add_certificate(m, "clients", 3 * kDay + 5); },
       "m2: its certificate ends in 3 days"},
      {[](ClusterFacts&, MemberState& m) { add_certificate(m, "members", -1); }, "m2: its peer certificate has expired"},
      {[](ClusterFacts&, MemberState& m) { add_certificate(m, "clients (authority)", 60); },
       "m2: its client CA certificate \"ca\" ends in less than a day"},
      {[](ClusterFacts&, MemberState& m) { m.add_unreadable_certificates("members"); },
       "m2: the file of its peer certificate is missing or unreadable"},
      {[](ClusterFacts&, MemberState& m) { m.mutable_backup()->set_error("disk full"); },
       "m2: the backup is failing: disk full"},
      {[](ClusterFacts&, MemberState& m) { m.mutable_condition()->set_stopping(true); }, "m2: is stopping", 0},
      {[](ClusterFacts&, MemberState& m) { m.mutable_repair()->set_store_damage("x"); }, "m2: its store is damaged: x", 0},
      {[](ClusterFacts&, MemberState& m) { m.mutable_status()->add_errors("memberID:3 alarm:CORRUPT "); },
       "m2: alarm CORRUPT: the members' data differs, and the cluster refuses writes", 0},
      {[](ClusterFacts& f, MemberState& m) {
         quotapb::State& quota = *m.add_full_quotas();
         quota.mutable_definition()->set_prefix("/a/");
         quota.mutable_definition()->set_keys(10);
         quota.set_used_keys(10);
         *f.members[0].add_full_quotas() = quota;
       },
       "cluster: the quota of the prefix /a/ is full or nearly so, 10 of 10 keys"},
      {[](ClusterFacts& f, MemberState&) { f.addresses.push_back({AddressProblem::Kind::kOtherMember, 3, "u", ""}); },
       "m2: another member answers at u"},
      {[](ClusterFacts& f, MemberState&) { f.commit = base::Status(base::Code::kDeadlineExceeded, "timeout"); },
       "cluster: it has a leader, but a test request was not committed: timeout", -1},
  };
  for (const Row& row : rows) {
    CAPTURE(std::string(row.finding));
    ClusterFacts facts = healthy(3);
    row.inject(facts, facts.members[2]);
    CHECK(findings_of(facts) == row.finding);
    CHECK(tolerated(facts) == row.tolerated);
  }
}

TEST_CASE("health model: only voters count toward the quorum") {
  CHECK(findings_of(healthy(2, 1)) == "cluster: two voters: it stops when either fails");
  CHECK(member::assess_health(healthy(2, 1)).findings(0).advice().starts_with("promote the learner"));
  CHECK(member::assess_health(healthy(2)).findings(0).advice() == "add a third voter");
  CHECK(findings_of(healthy(4)) == "cluster: 4 voters, an even number: they survive no more failures than 3");
  CHECK(tolerated(healthy(4)) == 1);
  ClusterFacts facts = healthy(3, 1);
  MemberState& learner = facts.members[3];
  stop(learner);
  CHECK(tolerated(facts) == 1);
  learner.clear_error();
  learner.mutable_member()->clear_name();
  CHECK(member::assess_health(facts).findings(0).advice() == "start it, or remove it");
  facts = healthy(3, 2);
  stop(facts.members[1]);
  stop(facts.members[2]);
  CHECK(findings_of(facts).starts_with("cluster: 1 of 3 voters answer: it cannot write; "));
  CHECK(tolerated(facts) == -1);
  facts.commit = base::Status();  // The observer is wrong about the two.
  CHECK(findings_of(facts).starts_with("m1: does not answer"));
}

TEST_CASE("health model: without a majority of equal hashes, no member is trusted") {
  ClusterFacts facts = healthy(3);
  facts.members[0].clear_hash();
  facts.members[1].mutable_hash()->set_hash(8);
  const browsepb::HealthReport report = member::assess_health(facts);
  REQUIRE(report.findings_size() == 2);
  CHECK(report.findings(0).advice().starts_with("no majority agrees"));
  CHECK(report.members_compared() == 2);
}

TEST_CASE("health model: a store that was copied from another member has no vote") {
  ClusterFacts facts = healthy(3);
  facts.members[2].mutable_hash()->set_hash(8);
  facts.members[2].mutable_repair()->set_is_copy(true);
  CHECK(member::assess_health(facts).findings(0).advice().starts_with("replace the member"));
  facts.members[1].mutable_hash()->set_hash(8);
  const browsepb::HealthReport report = member::assess_health(facts);
  REQUIRE(report.findings_size() == 3);
  for (const browsepb::Finding& finding : report.findings()) CHECK(finding.advice().starts_with("no majority agrees"));
}

TEST_CASE("health model: the advice depends on the cause") {
  const auto advice_of = [](const ClusterFacts& facts) { return member::assess_health(facts).findings(0).advice(); };
  ClusterFacts facts = healthy(3);
  facts.members[2].mutable_status()->add_errors("data diverged: differs (log index 9)");
  CHECK(advice_of(facts).starts_with("replace the member"));
  facts.members[2].mutable_repair()->set_automatic(true);
  CHECK(advice_of(facts).starts_with("it repairs itself"));
  facts = healthy(3);
  facts.members[0].mutable_status()->add_errors("memberID:3 alarm:NOSPACE ");
  CHECK(advice_of(facts).find("#free-space") != std::string::npos);
  facts.members[2].set_disk_free_bytes(1);
  CHECK(advice_of(facts).find("#a-nearly-full-disk") != std::string::npos);
}

TEST_CASE("health model: a member that may hold the only copy is not simply replaced") {
  const auto advice_of = [](const ClusterFacts& facts) { return member::assess_health(facts).findings(0).advice(); };
  ClusterFacts facts = healthy(3);
  facts.members[2].mutable_hash()->set_hash(8);
  CHECK(advice_of(facts).starts_with("replace the member"));
  facts.members[2].mutable_repair()->set_keeps_store(true);
  CHECK(advice_of(facts).starts_with("it may hold the only copy"));
  facts = healthy(3);
  facts.members[2].mutable_status()->mutable_header()->set_revision(51);
  CHECK(advice_of(facts).starts_with("it may hold the only copy"));
}

TEST_CASE("health model: different histories are one finding, which blames neither a member nor the network") {
  ClusterFacts facts = healthy(3);
  for (MemberState& state : facts.members) state.set_lineage("a/0/0/a");
  CHECK(findings_of(facts) == "");
  MemberState& apart = facts.members[2];
  apart.set_lineage("b/c/0/b");
  apart.mutable_hash()->set_hash(8);
  apart.mutable_status()->mutable_header()->set_revision(900);
  apart.mutable_status()->set_leader(0);
  apart.mutable_status()->set_raftappliedindex(1000);
  cut(facts, 2, 0);
  cut(facts, 2, 1);
  facts.addresses.push_back({AddressProblem::Kind::kEndpoint, 0, "http://a:1", "timeout"});
  CHECK(findings_of(facts) ==
        "cluster: its members belong to different histories, and exchange no data: m0, m1 at revision 50 (a, founded empty); "
        "m2 at revision 900 (b, restored from state c)");
}

TEST_CASE("health model: the cause of a failed connection blames a certificate, and its text does not") {
  ClusterFacts facts = healthy(3);
  facts.addresses.push_back({AddressProblem::Kind::kEndpoint, 0, "u", "certificate has expired, or was revoked"});
  CHECK(findings_of(facts).find("does not answer at u") != std::string::npos);
  facts.addresses[0].cause = member::error_cause({base::Code::kUnavailable, "failed", base::Cause::kRevokedCertificate});
  CHECK(findings_of(facts).ends_with("a certificate for u has been revoked"));
}

TEST_CASE("health model: a full store is one finding, whichever members report it") {
  ClusterFacts facts = healthy(3);
  for (MemberState& state : facts.members) state.mutable_status()->set_dbsizeinuse(1'900'000'000);
  CHECK(findings_of(facts) == "cluster: uses 1.9 GB of its quota of 2.0 GB; at the quota it refuses writes");
  facts.members[0].mutable_status()->add_errors("memberID:2 alarm:NOSPACE ");
  facts.members[0].mutable_status()->add_errors("memberID:3 alarm:NOSPACE ");
  CHECK(findings_of(facts) ==
        "cluster: alarm NOSPACE: the cluster refuses writes; the store uses 1.9 GB of its quota of 2.0 GB");
}

TEST_CASE("health model: a member that is down is critical") {
  ClusterFacts facts = healthy(3);
  stop(facts.members[2]);
  CHECK(member::assess_health(facts).findings(0).severity() == "critical");
}

TEST_CASE("health model: a slow response is not taken for clock skew") {
  CHECK(member::clock_ahead_ms(5000, 0, 9000) == 0);
  CHECK(member::clock_ahead_ms(12'000, 0, 9000) == 3000);
  CHECK(member::clock_ahead_ms(-3000, 0, 9000) == -3000);
}

TEST_CASE("health model: the advice for a member with another history keeps its data directory") {
  ClusterFacts facts = healthy(3);
  stop(facts.members[2]);
  const auto advises_emptying = [&] {
    return member::assess_health(facts).SerializeAsString().find("with an empty data directory") != std::string::npos;
  };
  CHECK(advises_emptying());
  facts.members[0].add_other_incarnations()->set_name("m2");
  CHECK(!advises_emptying());
}

}  // namespace health_model_test
