#include "member/versions/peer_survey.h"

#include <doctest/doctest.h>

#include "peer/transport.h"
#include "unit/member/fake_peers.h"

namespace peer_survey_test {
namespace {

using base::NodeId;
using namespace std::chrono_literals;

// The same state for the connections to all members.
struct Connections final : peer::Transport {
  void start(peer::Events&) override {}
  void add_peer(NodeId, const std::vector<std::string>&) override {}
  void update_peer(NodeId, const std::vector<std::string>&) override {}
  void remove_peer(NodeId, bool) override {}
  void remove_all() override {}
  void send(std::vector<raft::Message>) override {}
  void send_snapshot(raft::Message, std::unique_ptr<peer::SnapshotBody>) override {}
  std::optional<base::Instant> active_since(NodeId) const override { return since; }
  bool is_linked(NodeId) const override { return carries_traffic; }
  size_t active_peers() const override { return 1; }
  void stop(std::function<void()>) override {}

  std::optional<base::Instant> since = base::Instant();
  bool carries_traffic = true;
};

// The only other member has the id 2, and has answered once.
struct SurveyedPeer : member::FakePeers {
  SurveyedPeer() {
    machine.environment.peers = &connections;
    add(1);
    add(2);
    set_release("3.6.1");
    REQUIRE(release(1min) == "3.6.1");
    time.run_for(1s);
  }
  void set_release(const std::string& text, int status = 200) {
    answers[2] = {status, {}, R"({"etcdserver":")" + text + "\"}"};
  }
  std::vector<member::VersionAnswer> ask_all(base::Duration age_max) {
    std::optional<std::vector<member::VersionAnswer>> all;
    survey.ask_all(age_max, 1s, [&all](std::vector<member::VersionAnswer> got) { all = std::move(got); });
    REQUIRE(time.run_until([&all] { return all.has_value(); }));
    return *all;
  }
  std::string release(base::Duration age_max) {
    const member::VersionAnswer answer = ask_all(age_max).at(0);
    return answer.versions.ok() ? answer.versions->server : "HTTP status " + std::to_string(answer.http_status);
  }

  Connections connections;
  member::PeerSurvey survey{machine.environment, membership};
};

TEST_CASE("peer survey: a fact replaces a request only while it is young and its member has stayed connected") {
  SurveyedPeer peer;
  bool is_asked = true;
  SUBCASE("nothing happens") { is_asked = false; }
  SUBCASE("it is too old") { peer.time.run_for(59s); }
  SUBCASE("the member is disconnected") { peer.connections.since.reset(); }
  SUBCASE("the member has connected again") { peer.connections.since = peer.time.clock.now(); }
  SUBCASE("the link drops packets") { peer.connections.carries_traffic = false; }
  SUBCASE("a request has failed since") {
    peer.answers.clear();
    CHECK(peer.release(0s) == "HTTP status 0");
  }
  SUBCASE("the last response had an error status") {
    peer.set_release("3.6.1", 503);
    peer.release(0s);
  }
  peer.set_release("3.6.2");
  peer.targets.clear();
  CHECK(peer.release(1min) == (is_asked ? "3.6.2" : "3.6.1"));
  CHECK(peer.targets == std::vector<std::string>(is_asked ? 1 : 0, "/version"));
}

TEST_CASE("peer survey: the last facts outlast failed requests, but not their member") {
  SurveyedPeer peer;
  const base::Instant as_of = peer.survey.facts().at(NodeId(2)).as_of;
  peer.answers[2] = {503, {}, "unavailable"};
  CHECK(peer.release(0s) == "HTTP status 503");
  CHECK(peer.survey.facts().at(NodeId(2)).versions.server == "3.6.1");
  CHECK(peer.survey.facts().at(NodeId(2)).as_of == as_of);
  peer.membership.apply({0, raft::ConfChangeType::kRemoveNode, NodeId(2), ""});
  CHECK(peer.ask_all(0s).empty());
  CHECK(peer.survey.facts().empty());
}

TEST_CASE("peer survey: a request to one member serves the others' rules, unless a later one has overtaken it") {
  SurveyedPeer peer;
  const cluster::Member other = *peer.membership.find(NodeId(2));
  const auto ignore = [](const member::VersionAnswer&) {};
  peer.answers.clear();
  peer.survey.ask(other, 5s, ignore);
  peer.time.run_for(1s);
  peer.set_release("3.6.2");
  peer.survey.ask(other, 5s, ignore);
  peer.time.run_for(10s);
  peer.answers.clear();
  CHECK(peer.release(1min) == "3.6.2");
}

}  // namespace
}  // namespace peer_survey_test
