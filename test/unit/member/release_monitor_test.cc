#include "member/versions/release_monitor.h"

#include <doctest/doctest.h>

#include "cluster/version.h"
#include "unit/member/fake_peers.h"

namespace release_monitor_test {
namespace {

using base::Code;
using member::ReleaseMonitor;

// The only other member has the id 2f.
struct MonitoredPeer : member::FakePeers {
  MonitoredPeer(const std::string& cluster_version, const std::string& release) {
    add(1);
    add(0x2f);
    membership.set_cluster_version(cluster_version);
    set_release(release);
    monitor.start();
    wait_for_poll();
  }
  void set_release(const std::string& release) { answers[0x2f] = {200, {}, R"({"etcdserver":")" + release + R"("})"}; }
  void wait_for_poll() { time.run_for(ReleaseMonitor::kInterval + 2 * ReleaseMonitor::kTimeout); }
  Code enable_auth() {
    std::optional<Code> code;
    monitor.check_auth_enable([&code](const base::Status& status) { code = status.code(); });
    REQUIRE(time.run_until([&code] { return code.has_value(); }));
    return *code;
  }

  cluster::ClusterUse use;
  member::PeerSurvey survey{machine.environment, membership};
  ReleaseMonitor monitor{machine.environment, membership, survey, [this] { return use; }};
};

TEST_CASE("release monitor: a problem begins with the use of a feature, and lasts until it is known to be solved") {
  MonitoredPeer peer("3.6.0", "3.6.13");
  CHECK_FALSE(peer.monitor.has_problem());
  peer.use.alarm = true;
  CHECK(peer.monitor.has_problem());
  CHECK(peer.monitor.problem().starts_with("member 2f runs etcd 3.6.13, which "));

  bool is_solved = true;
  SUBCASE("the member is upgraded") { peer.set_release("3.6.14"); }
  SUBCASE("the member is removed") { peer.membership.apply({0, raft::ConfChangeType::kRemoveNode, base::NodeId(0x2f), ""}); }
  SUBCASE("the cluster reaches our version") { peer.membership.set_cluster_version(std::string(cluster::kVersion)); }
  SUBCASE("the member does not answer") {
    peer.answers.clear();
    is_solved = false;
  }
  SUBCASE("its response is no version") {
    peer.answers[0x2f] = {503, {}, "unavailable"};
    is_solved = false;
  }
  peer.wait_for_poll();
  CHECK(peer.monitor.has_problem() == !is_solved);
}

TEST_CASE("release monitor: a release from before an upgrade is no problem after a downgrade") {
  MonitoredPeer peer("3.6.0", "3.6.13");
  peer.use.alarm = true;
  REQUIRE(peer.monitor.has_problem());
  peer.answers.clear();
  for (const std::string_view version : {cluster::kVersion, std::string_view("3.6.0")}) {
    peer.membership.set_cluster_version(std::string(version));
    peer.wait_for_poll();
    CHECK_FALSE(peer.monitor.has_problem());
  }
}

TEST_CASE("release monitor: no member is asked at our cluster version, or after stop()") {
  CHECK(MonitoredPeer(std::string(cluster::kVersion), "3.7.5").targets.empty());
  for (const bool is_polling : {false, true}) {
    CAPTURE(is_polling);
    MonitoredPeer peer("3.6.0", "3.6.13");
    CHECK(peer.targets.at(0) == "/version");
    REQUIRE(peer.time.run_until([&peer, before = peer.targets.size()] { return peer.targets.size() > before; }));
    if (!is_polling) peer.time.run_for(ReleaseMonitor::kInterval / 2);
    peer.monitor.stop();
    peer.targets.clear();
    peer.wait_for_poll();
    CHECK(peer.targets.empty());
  }
}

TEST_CASE("release monitor: enabling authentication is checked against the current releases") {
  MonitoredPeer peer("3.6.0", "3.6.11");
  peer.monitor.stop();
  CHECK(peer.enable_auth() == Code::kOk);
  peer.set_release("3.6.10");
  CHECK(peer.enable_auth() == Code::kFailedPrecondition);
  peer.answers.clear();
  CHECK(peer.enable_auth() == Code::kFailedPrecondition);
  peer.use.auth = true;  // Enabling it again changes nothing.
  CHECK(peer.enable_auth() == Code::kOk);
}

TEST_CASE("release monitor: v2 writes are refused while a 3.5 member may be present") {
  struct Row {
    const char *cluster_version, *release;
    Code code;
  };
  for (const Row& row : {Row{"3.5.0", "3.7.5", Code::kFailedPrecondition}, Row{"3.6.0", "3.6.0", Code::kOk},
                         Row{"3.0.0", "3.5.37", Code::kFailedPrecondition}, Row{"3.0.0", "3.7.5", Code::kOk}}) {
    CAPTURE(row.cluster_version);
    CAPTURE(row.release);
    CHECK(MonitoredPeer(row.cluster_version, row.release).monitor.check_v2_write().code() == row.code);
  }
}

}  // namespace
}  // namespace release_monitor_test
