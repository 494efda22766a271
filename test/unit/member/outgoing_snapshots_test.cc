// A snapshot that cannot be sent is reported to Raft as failed, so that Raft asks again.
#include "member/replication/outgoing_snapshots.h"

#include <doctest/doctest.h>

#include "unit/member/replication_world.h"
#include "unit/quiet_log.h"

namespace outgoing_snapshots_test {
namespace {

struct Reports final : member::OutgoingSnapshots::Owner {
  void report_snapshot(base::NodeId to, base::Term term, bool failed) override {
    CHECK((to == base::NodeId(2) && term == base::Term(3) && failed));
    ++count;
  }
  void on_store_unreadable(const base::Status&) override { FAIL("a refusal is no read error"); }
  int count = 0;
};

TEST_CASE("outgoing snapshots: each refusal is reported once, after a delay that doubles up to its bound") {
  const QuietLog quiet;
  replication_test::Time time;
  Reports reports;
  member::OutgoingSnapshots snapshots(time.loop, nullptr, reports);
  raft::Message request;
  request.to = base::NodeId(2);
  request.term = base::Term(3);
  for (const int delay_ms : {50, 100, 200, 400, 800, 800}) {
    const base::Instant began = time.clock.now();
    reports.count = 0;
    snapshots.refuse(request, snapshots.check_ready());
    CHECK(reports.count == 0);
    while (time.loop.step()) {
    }
    CHECK(reports.count == 1);
    CHECK((time.clock.now() - began == std::chrono::milliseconds(delay_ms)));
  }
}

}  // namespace
}  // namespace outgoing_snapshots_test
