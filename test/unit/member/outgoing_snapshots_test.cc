// A snapshot that cannot be sent is reported to Raft as failed, so that Raft asks again.
#include "member/replication/outgoing_snapshots.h"

#include <doctest/doctest.h>

#include "unit/member/replication_world.h"
#include "unit/quiet_log.h"

namespace outgoing_snapshots_test {
namespace {

TEST_CASE("outgoing snapshots: each refusal is reported once, after a delay that doubles up to its bound") {
  const QuietLog quiet;
  replication_test::Time time;
  int reports = 0;
  const auto report = [&reports](base::NodeId to, base::Term term, base::Index delivered) {
    CHECK((to == base::NodeId(2) && term == base::Term(3) && delivered == base::Index(0)));
    ++reports;
  };
  const auto on_unreadable = [](const base::Status&) { FAIL("a refusal is no read error"); };
  member::OutgoingSnapshots snapshots({time.loop, nullptr, report, on_unreadable});
  raft::Message request;
  request.to = base::NodeId(2);
  request.term = base::Term(3);
  for (const int delay_ms : {50, 100, 200, 400, 800, 800}) {
    const base::Instant began = time.clock.now();
    reports = 0;
    snapshots.refuse(request, snapshots.check_ready());
    CHECK(reports == 0);
    while (time.loop.step()) {
    }
    CHECK(reports == 1);
    CHECK((time.clock.now() - began == std::chrono::milliseconds(delay_ms)));
  }
}

}  // namespace
}  // namespace outgoing_snapshots_test
