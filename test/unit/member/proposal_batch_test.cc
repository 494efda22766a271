#include "member/replication/proposal_batch.h"

#include <doctest/doctest.h>

#include "sim/harness/sim_loop.h"

namespace member {

TEST_CASE("proposal batch: it ends with a turn that adds nothing, or at its time or size limit") {
  sim::SimClock clock;
  ProposalBatch batch(clock);
  const auto add = [&batch](size_t bytes) { batch.add({0, std::make_shared<const std::string>(bytes, 'x'), nullptr}); };
  add(kBatchBytesMax - 1);
  CHECK_FALSE(batch.full());
  CHECK(batch.keeps_growing());
  CHECK_FALSE(batch.keeps_growing());
  clock.set(clock.now() + kBatchTimeMax);
  add(1);
  CHECK(batch.full());
  CHECK_FALSE(batch.keeps_growing());
  CHECK(batch.take().size() == 2);
  add(1);
  CHECK_FALSE(batch.full());
  CHECK(batch.keeps_growing());
  add(kBatchBytesMax);
  CHECK_FALSE(batch.keeps_growing());
}

}  // namespace member
