#include "sim/checks/read_check.h"

#include "member/replication/raft_driver.h"
#include "raft/membership.h"
#include "sim/harness/cluster.h"

namespace sim {
namespace {

constexpr base::Duration kTimeBetweenReads = std::chrono::seconds(1), kAnswerInterval = std::chrono::milliseconds(100);
// Longer than a round trip and a sync with the slowest links and disks, and shorter than the request timeout.
constexpr size_t kAnsweredIntervalsMax = 30;

}  // namespace

void ReadCheck::on_sent(Cluster& cluster, base::NodeId from, const raft::Message& message) {
  if (message.type != raft::MessageType::kHeartbeatResp || !cluster.network().open(from, message.to)) return;
  Machine* leader = cluster.by_id(message.to);
  if (leader == nullptr || !leader->serves() || leader->paused()) return;
  const member::RaftDriver& driver = leader->node().components().driver;
  if (!leader->node().requests().is_leader() || driver.term() != message.term) return;
  // As in etcd, a read waits for the first commit of the term, and until what is committed is applied.
  if (driver.applied_term() != message.term || driver.applied() < driver.committed()) return;

  const base::Instant now = cluster.world().now();
  std::shared_ptr<Read>& read = reads_[message.term];
  if (read == nullptr || (read->is_done && now - read->began >= kTimeBetweenReads)) {
    read = std::make_shared<Read>();
    read->began = now;
    cluster.at_once(*leader, [read](member::Node& node) {
      node.requests().linearizable_barrier([read](const base::Status&) { read->is_done = true; });
    });
  }
  if (read->is_done) return;
  read->answered_intervals[from].insert((now - read->began) / kAnswerInterval);
  const auto has_answered = [&](base::NodeId id) {
    return id == message.to || read->answered_intervals[id].size() >= kAnsweredIntervalsMax;
  };
  if (has_answered(from) && raft::is_quorum(driver.conf_state(), has_answered)) {
    cluster.fail("the leader of term " + std::to_string(message.term.value()) +
                 " serves no linearizable read, although a quorum answers its heartbeats");
  }
}

}  // namespace sim
