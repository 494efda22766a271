#include "recovery/decision.h"

#include <doctest/doctest.h>

#include <functional>

namespace recovery {
namespace {

using base::NodeId;
using Action = Decision::Action;
using State = Report::State;

std::string peer_url(uint64_t n) { return "http://10.0.0." + std::to_string(n) + ":2380"; }

// Founder m1 with id 1, after a round in which m1, m2 and m3 are empty and agree.
struct Round {
  Round() {
    local.own.name = "m1";
    local.own.peer_urls = {peer_url(1)};
    local.founders = net::parse_urls_map("m1=" + peer_url(1) + ",m2=" + peer_url(2) + ",m3=" + peer_url(3)).value();
    local.own.token_digest = token_digest("token");
    local.next_id = local.own.id = NodeId(1);
    local.own.founders_digest = founders_digest(local.founders);
    local.has_listened = true;
    local.backup = std::vector<BackedUpCluster>();
    for (uint64_t n = 1; n <= 3; ++n) {
      Report report;
      report.state = State::kEmpty;
      report.id = NodeId(n);
      report.name = "m" + std::to_string(n);
      report.peer_urls = {peer_url(n)};
      report.token_digest = local.own.token_digest;
      report.founders_digest = founders_digest(local.founders);
      report.proposed_cluster_id = cluster_id;
      contacts.push_back({report.name, {peer_url(n)}, report});
    }
  }
  Report& of(size_t n) { return *contacts[n - 1].answer; }
  void time_out(size_t n) { contacts[n - 1].answer = base::Status(base::Code::kDeadlineExceeded, "timeout"); }
  // Member n runs, with m2 as the leader, and knows m1 as `first`.
  Report& runs(size_t n, NodeId first) {
    Report& report = of(n);
    report.state = State::kRunning;
    report.cluster_id = cluster_id;
    report.leader = NodeId(2);
    report.members = {{first, "m1", {peer_url(1)}, {}, false},
                      {NodeId(2), "m2", {peer_url(2)}, {"http://client"}, false},
                      {NodeId(3), "m3", {peer_url(3)}, {"http://client"}, false}};
    return report;
  }
  void has_log() {
    local.volume = VolumeState::kLog;
    local.own.cluster_id = cluster_id;
    local.own.term = base::Term(5);
    local.own.last_term = base::Term(5);
    local.own.last_index = base::Index(100);
    local.own.lineage = {1, false, 0, 0, {1}};
    local.own.members = {{NodeId(2), "m2", {peer_url(2)}, {}, false}, {NodeId(3), "m3", {peer_url(3)}, {}, false}};
  }
  void leader_has_acknowledgement(uint64_t term, uint64_t index) {
    Report& report = runs(2, NodeId(1));
    report.term = base::Term(term);
    report.acknowledged[NodeId(1)] = base::Index(index);
  }
  // Member n starts on a copy of m1's data directory.
  void starts_on_copy(size_t n) {
    of(n).state = State::kHasData;
    of(n).id = local.own.id;
    of(n).cluster_id = cluster_id;
  }
  // Member n runs a cluster of one that was restored later.
  Report& was_restored(size_t n, uint64_t as_cluster) {
    Report& report = runs(n, NodeId(1));
    report.members = {report.members[n - 1]};
    report.cluster_id = as_cluster;
    report.lineage = {2, false, 7, 0, {1, 2}};
    return report;
  }
  Report& has_entries(size_t n, uint64_t term, uint64_t index) {
    Report& report = runs(n, NodeId(1));
    report.last_term = base::Term(term);
    report.last_index = base::Index(index);
    return report;
  }
  void was_forced() { local.own.lineage.extend_chain(9); }
  // m1 was restored with m2 and m3, has drawn the cluster id 50.
  void is_restored() {
    has_log();
    local.own.cluster_id = 50;
    local.own.term = base::Term(1'800'000'000);
    local.own.last_term = base::Term(1);
    local.own.last_index = base::Index(3);
    local.restored_voters = {NodeId(1), NodeId(2), NodeId(3)};
    local.own.lineage = {0, true, 0, 0, {1}};
  }
  Report& waits_as_restored(size_t n, uint64_t as_cluster) {
    Report& report = has_entries(n, 1, 3);
    report.state = State::kHasData;
    report.lineage.is_pending = true;
    report.leader = base::kNoNode;
    report.cluster_id = as_cluster;
    return report;
  }
  Report& runs_since(size_t n, uint64_t term, bool with_us) {
    Report& report = has_entries(n, term, 100);
    report.cluster_id = 7;
    report.lineage = {3, false, 7, 0, {1, 3}};
    report.term = base::Term(term);
    if (with_us) report.members[0].client_urls = {"http://client"};
    return report;
  }
  void turns_on_tls() {
    has_log();
    local.known_as.peer_urls = local.own.peer_urls;
    local.own.peer_urls = of(1).peer_urls = local.listen_peer_urls = {"https://10.0.0.1:2380"};
  }
  void is_forced() {
    has_log();
    local.is_forced = true;
  }

  const uint64_t cluster_id = cluster::cluster_id({NodeId(1), NodeId(2), NodeId(3)});
  LocalState local;
  std::vector<Contact> contacts;
};

constexpr NodeId kOldSelf(9);

}  // namespace

TEST_CASE("auto start: what a member does after a round") {
  struct Row {
    const char* rule;
    std::function<void(Round&)> change;
    Action action;
    const char* reason;
  };
  const std::vector<Row> rows = {
      {"all empty and agreed", [](Round&) {}, Action::kBootstrap, ""},
      {"its own name need not resolve", [](Round& r) { r.time_out(1); }, Action::kBootstrap, ""},
      {"a silent founder", [](Round& r) { r.time_out(3); }, Action::kWait, "no answer from m3"},
      {"a silent former peer", [](Round& r) { r.contacts.push_back({.founder_name = "", .urls = {peer_url(4)}}); },
       Action::kWait, "no answer from http"},
      {"a founder with data", [](Round& r) { r.of(2).state = State::kHasData; }, Action::kWait, "has data"},
      {"other founders", [](Round& r) { r.of(2).founders_digest = "x"; }, Action::kWait, "different --initial-cluster"},
      {"another token", [](Round& r) { r.of(2).token_digest = "x"; }, Action::kWait, "different --initial-cluster"},
      {"a twin at its address", [](Round& r) { r.of(1).id = NodeId(7); }, Action::kWait, "is answered by"},
      {"a copied directory", [](Round& r) { r.of(3).id = NodeId(2); }, Action::kWait, "the same id"},
      {"a founder saw other ids", [](Round& r) { r.of(3).proposed_cluster_id = 5; }, Action::kWait, "to agree"},
      {"too early", [](Round& r) { r.local.has_listened = false; }, Action::kWait, "listening"},
      {"backup unread", [](Round& r) { r.local.backup.reset(); }, Action::kReadBackup, ""},
      {"backup objects", [](Round& r) { r.local.backup = base::Status(base::Code::kUnavailable, "no S3"); }, Action::kWait,
       "no S3"},
      {"damaged", [](Round& r) { r.local.volume = VolumeState::kDamaged; }, Action::kWait, "can only join"},
      {"not a founder", [](Round& r) { r.local.own.name = "m4"; }, Action::kWait, "can only join"},
      {"a late founder", [](Round& r) { r.runs(2, NodeId(1)); }, Action::kBootstrap, ""},
      {"never under the old id", [](Round& r) { r.runs(2, kOldSelf); }, Action::kRequestJoin, ""},
      {"no leader", [](Round& r) { r.runs(2, kOldSelf).leader = base::kNoNode; }, Action::kWait, "missing voters: m1, m3"},
      {"its id has run", [](Round& r) { r.runs(2, NodeId(1)).members[0].client_urls = {"x"}; }, Action::kNewId, "used"},
      {"its id was removed", [](Round& r) { r.runs(2, kOldSelf).removed = {NodeId(1)}; }, Action::kNewId, "used"},
      {"a foreign cluster", [](Round& r) { r.runs(2, kOldSelf).token_digest = "x"; }, Action::kWait, "another cluster"},
      {"two clusters", [](Round& r) { r.runs(2, kOldSelf), r.runs(3, kOldSelf).cluster_id = 5; }, Action::kWait,
       "two clusters"},
      {"added, says the leader", [](Round& r) { r.runs(2, kOldSelf).members[0].name = ""; }, Action::kBootstrap, ""},
      {"added, says a follower", [](Round& r) { r.runs(3, kOldSelf).members[0].name = ""; }, Action::kWait, "to confirm"},
      {"a restart needs no answer", [](Round& r) { r.has_log(), r.time_out(2), r.time_out(3); }, Action::kRun, ""},
      {"a complete log", [](Round& r) { r.has_log(), r.leader_has_acknowledgement(5, 100); }, Action::kRun, ""},
      {"a rolled back log", [](Round& r) { r.has_log(), r.leader_has_acknowledgement(5, 101); }, Action::kExclude, "lacks"},
      {"a deposed leader", [](Round& r) { r.has_log(), r.leader_has_acknowledgement(4, 101); }, Action::kRun, ""},
      {"its own answer", [](Round& r) { r.has_log(), r.starts_on_copy(1); }, Action::kRun, ""},
      {"a copy starts", [](Round& r) { r.has_log(), r.starts_on_copy(2); }, Action::kWait, "a copy"},
      {"a copy runs", [](Round& r) { r.has_log(), r.runs(2, NodeId(1)).id = NodeId(1); }, Action::kExclude, "a copy"},
      {"forced beside a minority", [](Round& r) { r.is_forced(), r.runs(2, NodeId(1)); }, Action::kRun, ""},
      {"forced beside a quorum", [](Round& r) { r.is_forced(), r.runs(2, NodeId(1)), r.runs(3, NodeId(1)); }, Action::kFail,
       "without --force-new-cluster"},
      {"forced beside a quorum without auto",
       [](Round& r) {
         r.is_forced();
         for (const size_t n : {2, 3}) r.runs(n, NodeId(1)).state = State::kPlain, r.of(n).id = base::kNoNode;
       },
       Action::kFail, "a quorum"},
      {"forced beside an equal log", [](Round& r) { r.is_forced(), r.has_entries(2, 5, 100); }, Action::kRun, ""},
      {"forced beside a longer log", [](Round& r) { r.is_forced(), r.has_entries(2, 5, 101); }, Action::kFail, "longer log"},
      {"forced beside a later term", [](Round& r) { r.is_forced(), r.has_entries(2, 6, 90); }, Action::kFail, "longer log"},
      {"forced beside a start", [](Round& r) { r.is_forced(), r.has_entries(2, 5, 90).state = State::kHasData; }, Action::kWait,
       "may complete a quorum"},
      {"restored since", [](Round& r) { r.has_log(), r.was_restored(2, 5); }, Action::kExclude, "different histories"},
      {"restored since, and an old peer runs", [](Round& r) { r.has_log(), r.was_restored(2, 5), r.runs(3, NodeId(1)); },
       Action::kExclude, "different histories"},
      {"restored with the same id", [](Round& r) { r.has_log(), r.was_restored(2, r.cluster_id); }, Action::kExclude,
       "different histories"},
      {"a follower has not applied our addition", [](Round& r) { r.has_log(), r.runs(3, kOldSelf); }, Action::kRun, ""},
      {"the leader has never known us", [](Round& r) { r.has_log(), r.runs(2, kOldSelf); }, Action::kExclude,
       "different histories"},
      {"an unrelated cluster at a member's address",
       [](Round& r) { r.has_log(), r.was_restored(2, 5).name = "other", r.of(2).founders_digest = "x"; }, Action::kRun, ""},
      {"restored, and this log has no lineage", [](Round& r) { r.has_log(), r.was_restored(2, 5), r.local.own.lineage = {}; },
       Action::kExclude, "different histories"},
      {"restored, and this log was forced", [](Round& r) { r.has_log(), r.was_restored(2, 5), r.was_forced(); },
       Action::kExclude, "different histories"},
      {"a volume of an earlier restore, without a quorum",
       [](Round& r) {
         r.has_log(), r.was_restored(2, 5), r.runs(3, NodeId(1));
         r.runs(2, kOldSelf).cluster_id = 5, r.of(2).leader = base::kNoNode;
       },
       Action::kRun, ""},
      {"restored with another token", [](Round& r) { r.has_log(), r.was_restored(2, 5).token_digest = "x"; }, Action::kRun, ""},
      {"restored at an address that was given up",
       [](Round& r) { r.has_log(), r.was_restored(2, 5), r.runs(3, NodeId(1)).members[1] = {NodeId(4), "m4", {peer_url(4)}}; },
       Action::kRun, ""},
      {"a restore that waits for a running cluster",
       [](Round& r) {
         r.has_log(), r.was_restored(2, 5).state = State::kHasData, r.of(2).leader = base::kNoNode, r.runs(3, NodeId(1));
       },
       Action::kRun, ""},
      {"restored, alone so far", [](Round& r) { r.is_restored(); }, Action::kWait, "1 of 3"},
      {"restored, with a quorum", [](Round& r) { r.is_restored(), r.waits_as_restored(2, 50); }, Action::kRun, ""},
      {"restored, a higher id", [](Round& r) { r.is_restored(), r.waits_as_restored(2, 51); }, Action::kRename, ""},
      {"restored, a lower id", [](Round& r) { r.is_restored(), r.waits_as_restored(2, 49); }, Action::kWait, "1 of 3"},
      {"restored, late", [](Round& r) { r.is_restored(), r.runs_since(2, 1'800'000'100, false); }, Action::kRename, ""},
      {"restored, late, beside a member that is starting",
       [](Round& r) { r.is_restored(), r.runs_since(2, 1'800'000'100, false).state = State::kHasData; }, Action::kWait,
       "1 of 3"},
      {"restored beside the old cluster", [](Round& r) { r.is_restored(), r.runs_since(2, 1'700'000'000, true); },
       Action::kExclude, "different histories"},
      {"restored, and not started before the next restore",
       [](Round& r) { r.is_restored(), r.runs_since(2, 1'800'000'100, true), r.waits_as_restored(3, 50); }, Action::kExclude,
       "different histories"},
      {"a removed log", [](Round& r) { r.has_log(), r.runs(2, kOldSelf).removed = {NodeId(1)}; }, Action::kExclude, "removed"},
      {"a log of another cluster", [](Round& r) { r.has_log(), r.runs(2, kOldSelf).cluster_id = 5; }, Action::kExclude,
       "different histories"},
      {"peer TLS was turned on", [](Round& r) { r.turns_on_tls(), r.runs(2, NodeId(1)); }, Action::kWait, "scheme"},
      {"and no member answers", [](Round& r) { r.turns_on_tls(), r.time_out(2), r.time_out(3); }, Action::kWait, "scheme"},
      {"another member knows of the update",
       [](Round& r) { r.turns_on_tls(), r.runs(2, NodeId(1)).members[0].peer_urls = r.local.own.peer_urls; }, Action::kRun, ""},
      {"a proxy terminates TLS", [](Round& r) { r.turns_on_tls(), r.local.listen_peer_urls = {peer_url(1)}; }, Action::kRun,
       ""},
      {"a single member is only warned", [](Round& r) { r.turns_on_tls(), r.local.own.members.clear(); }, Action::kRun,
       "scheme"},
  };
  for (const Row& row : rows) {
    Round round;
    row.change(round);
    const Decision decision = decide(round.local, round.contacts);
    INFO(std::string(row.rule), ": ", decision.reason);
    CHECK(decision.action == row.action);
    CHECK(decision.reason.find(row.reason) != std::string::npos);
  }
}

TEST_CASE("decision: a joiner asks the member that has removed its predecessor, even if another one leads") {
  Round round;
  round.runs(2, kOldSelf);
  round.runs(3, kOldSelf);
  CHECK(recovery::decide(round.local, round.contacts).urls == round.contacts[1].urls);
  round.of(3).awaited = {round.local.next_id};
  CHECK(recovery::decide(round.local, round.contacts).urls == round.contacts[2].urls);
}

TEST_CASE("auto start: a restore replaces only the clusters that the backup held when it was made") {
  using Clusters = std::vector<BackedUpCluster>;
  Round round;
  round.has_log();
  round.local.own.members.clear();
  round.local.restored_voters = {NodeId(1)};
  round.time_out(2);
  const auto action_with = [&round](std::optional<BackupListing> backup) {
    round.local.backup = std::move(backup);
    return decide(round.local, round.contacts).action;
  };
  CHECK(action_with(std::nullopt) == Action::kRun);  // restored by an earlier release
  round.local.replaced_clusters = std::vector<uint64_t>{7};
  CHECK(action_with(std::nullopt) == Action::kReadBackup);
  CHECK(action_with(Clusters{{7}}) == Action::kRun);
  CHECK(action_with(Clusters{{7}, {8, false}}) == Action::kRun);
  CHECK(action_with(base::Status(base::Code::kUnavailable, "no S3")) == Action::kRun);
  CHECK(action_with(Clusters{{7}, {8}}) == Action::kWait);
  CHECK(decide(round.local, round.contacts).reason.starts_with("this restore is outdated"));
}

TEST_CASE("auto start: a member that has given way waits while any member of the other history has its data") {
  Round round;
  round.has_log();
  round.runs(2, NodeId(1)).lineage = round.local.own.lineage;
  round.was_forced();
  round.local.own.members.clear();
  const Report empty = round.of(3);
  round.time_out(3);
  const Decision first = decide(round.local, round.contacts);
  REQUIRE(first.action == Action::kExclude);
  round.local.exclusion = first.exclusion;
  round.contacts[2].answer = empty;

  SUBCASE("it runs without a leader") { round.of(2).leader = base::kNoNode; }
  SUBCASE("its log is damaged") {
    round.of(2).state = State::kHasData;
    round.of(2).leader = base::kNoNode;
    round.of(2).cluster_id = 0;
  }
  SUBCASE("it has never answered") {
    round.of(2) = empty;
    round.time_out(3);
  }
  CHECK(decide(round.local, round.contacts).action == Action::kWait);
  round.contacts[1].answer = round.contacts[2].answer = empty;
  CHECK(decide(round.local, round.contacts).action == Action::kReadmit);
}

TEST_CASE("auto start: a clone does not reach its original cluster through another clone") {
  Round round;
  round.has_log();
  round.local.known_as = {NodeId(1), "p1", {peer_url(11)}, {}, false};
  round.local.own.members = {{NodeId(2), "p2", {peer_url(12)}, {}, false}};
  Report original = round.runs(2, NodeId(1));
  original.id = NodeId(1);
  original.peer_urls = {peer_url(11)};
  original.members = {round.local.known_as, round.local.own.members[0]};
  round.contacts.push_back({"", {peer_url(11)}, original});
  SUBCASE("the other one was forced") { round.of(2).members = {round.of(2).members[1]}; }
  SUBCASE("the other one still lists the original members") { round.of(2).members = original.members; }
  CHECK(decide(round.local, round.contacts).reason.ends_with("names no member of that cluster"));
  CHECK(round.local.report().members.empty());
}

TEST_CASE("auto start: a late founder writes the same first entries as the first one") {
  Round round;
  const discovery::Bootstrap first = decide(round.local, round.contacts).bootstrap;
  round.runs(2, NodeId(1));
  const discovery::Bootstrap late = decide(round.local, round.contacts).bootstrap;
  CHECK(first.founders.size() == 3);
  CHECK(late.founders == first.founders);
  CHECK(late.cluster_id == first.cluster_id);
}

TEST_CASE("auto start: messages survive encoding, and malformed ones are errors") {
  Round round;
  Report& report = round.runs(2, NodeId(1));
  report.removed = {kOldSelf};
  report.gave_way = "why";
  report.revision = 7;
  round.leader_has_acknowledgement(5, 100);
  round.has_entries(2, 4, 99).last_write = base::Index(3);
  CHECK(*parse_report(to_json(report)) == report);
  const std::string nested = R"({"members":)" + std::string(50000, '[') + std::string(50000, ']') + "}";
  for (const std::string& text : {std::string(), std::string("[]"), std::string(R"({"state":"empty"})"), nested}) {
    CHECK(!parse_report(text).ok());
    CHECK(!parse_join_request(text).ok());
  }
  JoinRequest request{1, token_proof("token"), "proof", {NodeId(1), "m1", {peer_url(1)}, {}, false}};
  CHECK(parse_join_request(to_json(request))->member == request.member);
  request.member.peer_urls = {"nonsense"};
  CHECK(!parse_join_request(to_json(request)).ok());
}

}  // namespace recovery
