#include "member/activity/collector.h"

#include <doctest/doctest.h>

#include "member/activity/recorder.h"
#include "member/alarms.h"
#include "member/engine_commits.h"
#include "member/integrity/self_repair.h"
#include "member/maintenance/maintainer.h"
#include "member/observe/health.h"
#include "mvcc/store.h"
#include "unit/member/fake_consensus.h"
#include "unit/member/fake_peers.h"

namespace collector_test {
namespace {

// The recorder is never started, so it reports only what the test puts into `history`.
struct Collector : member::FakePeers {
  historypb::ClusterHistory collect() {
    std::vector<historypb::ClusterHistory> results;
    member::collect_activity(machine.environment, membership, recorder, std::chrono::seconds(60),
                             [&results](const historypb::ClusterHistory& all) { results.push_back(all); });
    time.run_for(std::chrono::seconds(5));
    REQUIRE(results.size() == 1);
    return results[0];
  }

  member::FakeConsensus consensus;
  member::Alarms alarms{backend};
  mvcc::Store store{backend};
  member::EngineCommits commits{{backend, machine.environment}};
  member::Maintainer maintainer{{machine.config, machine.environment, store, commits, consensus}};
  member::SelfRepair repair{{machine.config, machine.environment, membership, alarms, store, nullptr}};
  member::ActivityLog activity;
  member::ActivityRecorder recorder{{machine.config, machine.environment, consensus, membership, alarms, maintainer, repair},
                                    activity};
};

// One sample, which is 100 ms old.
peer::Answer history_of(uint64_t cluster_id, uint64_t id, int status = 200) {
  historypb::MemberHistory activity;
  activity.set_cluster_id(cluster_id);
  activity.set_id(id);
  activity.add_samples()->set_age_ms(100);
  return {status, {}, activity.SerializeAsString()};
}

TEST_CASE("history collector: a member's response is used only if it is that member's history") {
  struct Row {
    const char* rule;
    peer::Answer answer;
    std::string error;
    bool is_unsupported = false;
  };
  for (const Row& row : {Row{"its history", history_of(7, 0x2f), ""}, Row{"Go etcd", {404, {}, "404 page not found"}, "", true},
                         Row{"an error", history_of(7, 0x2f, 503), "unexpected response with HTTP status 503"},
                         Row{"another format", {200, {}, "<html>"}, "unexpected response with HTTP status 200"},
                         Row{"another member", history_of(7, 3), "another member answers at its peer URL"},
                         Row{"another cluster", history_of(8, 0x2f), "another member answers at its peer URL"}}) {
    CAPTURE(row.rule);
    Collector collector;
    collector.add(1);
    collector.add(0x2f);
    collector.answers[0x2f] = row.answer;
    const historypb::ClusterHistory all = collector.collect();
    CHECK(collector.targets == std::vector<std::string>{"/members/history?range_s=60"});
    REQUIRE(all.members_size() == 2);
    const historypb::MemberHistory& other = all.members(1);
    CHECK(other.id() == 0x2f);
    CHECK(other.name() == "2f");
    CHECK(other.error() == row.error);
    CHECK(other.unsupported() == row.is_unsupported);
    CHECK(other.samples_size() == (row.error.empty() && !row.is_unsupported ? 1 : 0));
  }
}

TEST_CASE("history collector: it needs no quorum, and ages include the wait for members that do not answer") {
  Collector collector;
  for (uint64_t id = 1; id <= 5; ++id) collector.add(id, "m" + std::to_string(id));
  collector.answers[5] = history_of(7, 5);
  collector.activity.add(collector.time.clock.now(), {historypb::Event::START, "started", ""});
  const historypb::ClusterHistory all = collector.collect();
  REQUIRE(all.members_size() == 5);
  for (int i = 0; i < 5; ++i) {
    CHECK(all.members(i).name() == "m" + std::to_string(i + 1));
    CHECK(all.members(i).error() == (i == 0 || i == 4 ? "" : "context deadline exceeded"));
  }
  REQUIRE(all.events_size() == 1);
  CHECK(all.events(0).age_ms() == 2000);
  REQUIRE(all.members(4).samples_size() == 1);
  CHECK(all.members(4).samples(0).age_ms() == 2100);
}

TEST_CASE("history collector: it also finishes if there is no member to ask") {
  Collector collector;
  CHECK(collector.collect().members_size() == 0);
  collector.add(1);
  CHECK(collector.collect().members_size() == 1);
}

}  // namespace
}  // namespace collector_test
