#include "sim/checks/catch_up_check.h"

#include "member/node.h"
#include "member/replication/raft_driver.h"
#include "member/replication/wal_catch_up.h"
#include "sim/harness/probe.h"

namespace sim {
namespace {

// A leader may stop keeping its WAL for a follower after a time or a number of segments. The check stays well within both:
// the entries of the workloads average less than 1 KB, and storage::kWalSegmentsHeldMax small segments hold 1 MB.
constexpr base::Duration kCatchUpTimeChecked = member::kCatchUpSilenceMax / 2;
constexpr uint64_t kCatchUpEntriesChecked = 400;

}  // namespace

std::string CatchUpCheck::on_started(member::Node& leader, const raft::Message& snapshot, base::Instant now) {
  const Transfer previous =
      std::exchange(latest_[{leader.id(), snapshot.to}], Transfer{snapshot.term, snapshot.snapshot->index, now});
  if (!previous.needs_wal || previous.term != snapshot.term || now - previous.started > kCatchUpTimeChecked) return {};
  if (!leader.requests().is_leader() || leader.requests().term() != snapshot.term) return {};
  if (leader.components().driver.log().last_index() > previous.index + kCatchUpEntriesChecked) return {};
  const std::optional<raft::PeerStatus> peer = leader.components().driver.raft().peer(snapshot.to);
  if (!peer || peer->match != previous.index) return {};
  return "a follower that installed the snapshot at " + std::to_string(previous.index.value()) +
         " gets another one instead of the entries in the WAL";
}

void CatchUpCheck::on_delivered(member::Node& leader, base::NodeId follower, base::Index index) {
  Transfer& transfer = latest_[{leader.id(), follower}];
  if (transfer.index != index || leader.components().driver.log().first_index() <= index + 1) return;
  transfer.needs_wal = true;
  probe("threshold: the log in memory moved on during a snapshot transfer");
}

}  // namespace sim
