#include "member/space/space_limit.h"

#include <doctest/doctest.h>

#include "storage/backend.h"
#include "storage/memory_engine.h"
#include "unit/member/fake_consensus.h"
#include "unit/member/replication_world.h"
#include "unit/quiet_log.h"
#include "wire/codec.h"

namespace member {
namespace {

// A leader whose proposals all time out.
struct TimingOutConsensus final : FakeConsensus {
  base::NodeId leader() const override { return base::NodeId(1); }
  base::Duration request_timeout() const override { return {}; }
  void propose_message(wire::Op, const google::protobuf::Message&, Done done) override {
    ++proposals;
    done(base::Status(base::Code::kUnavailable, "timed out"));
  }
  void linearizable_barrier(Done done) override { done({}); }

  int proposals = 0;
};

TEST_CASE("quota: an alarm that commits after its proposal timed out is cleared, but one set by hand is not") {
  const QuietLog quiet;
  replication_test::Time time;
  replication_test::Machine machine(time);
  machine.config.quota_backend_bytes = 1000;
  storage::MemoryEngine engine;
  storage::Backend backend(engine);
  Alarms alarms(backend);
  const cluster::Membership membership(backend, base::NodeId(1), 7, 1);
  TimingOutConsensus consensus;
  uint64_t used_bytes = 1000;
  const auto no_bytes = [] { return uint64_t{0}; };
  PeerSurvey survey(machine.environment, membership);
  SpaceLimit quota({.config = machine.config,
                    .environment = machine.environment,
                    .membership = membership,
                    .alarms = alarms,
                    .consensus = consensus,
                    .survey = survey,
                    .disk = {machine.config, machine.environment, [&] { return used_bytes; }, no_bytes, no_bytes, [] {}}});
  const auto wait_clear_delay = [&] {
    quota.tick(time.clock.now());
    time.run_for(SpaceLimit::kClearDelay);
    quota.tick(time.clock.now());
  };
  const Alarm own{base::NodeId(1), AlarmType::kNoSpace};

  quota.on_applied(wire::Op::kPut, wire::encode(wire::PutRequest{"key", "value"}));
  REQUIRE(consensus.proposals == 1);
  used_bytes = 0;
  wait_clear_delay();
  alarms.activate(own);
  wait_clear_delay();
  CHECK(consensus.proposals == 2);

  alarms.deactivate(own);
  wait_clear_delay();
  alarms.activate(own);
  wait_clear_delay();
  CHECK(consensus.proposals == 2);
}

}  // namespace
}  // namespace member
