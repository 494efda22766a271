#include "lifecycle/start/leader_snapshot.h"

#include <utility>

#include "base/bytes.h"
#include "base/log.h"
#include "datadir/received_database.h"
#include "raft/message_check.h"

namespace lifecycle {
namespace {

// A leader answers each rejection with another append at once.
constexpr base::Duration kRejectionInterval = std::chrono::milliseconds(50);
// A transfer pauses the cluster's writes, for a whole election timeout if it fails.
constexpr base::Duration kTransferRequestInterval = std::chrono::seconds(10);

}  // namespace

LeaderSnapshot::LeaderSnapshot(asio::io_context& loop, const member::Environment& environment, peer::HttpTransport& transport,
                               const std::string& dir, recovery::RepairPlan plan)
    : clock_(environment.loop.clock()),
      transport_(transport),
      dir_(dir),
      plan_(std::move(plan)),
      receiver_(
          loop, environment, dir, transport, [this](const raft::Message& message) { return on_snapshot(message); },
          [] { return uint64_t{0}; }),
      port_(clock_, transport, &receiver_) {
  base::log::info("requesting a snapshot for the repair from the leader");
  datadir::remove_received_databases(environment.files, dir);
  transport_.start(*this);
  for (const cluster::Member& peer : plan_.peers) {
    if (peer.id != base::kNoNode && !peer.peer_urls.empty()) transport_.add_peer(peer.id, peer.peer_urls);
  }
}

raft::Message LeaderSnapshot::reply_to(const raft::Message& message, raft::MessageType type) const {
  raft::Message reply;
  reply.type = type;
  reply.from = plan_.self;
  reply.to = message.from;
  reply.term = message.term;
  return reply;
}

void LeaderSnapshot::on_messages(std::vector<raft::Message> messages) {
  for (const raft::Message& message : messages) {
    if (received_ || message.term < plan_.term) continue;
    if (message.type == raft::MessageType::kHeartbeat) {
      // Without the heartbeat's context, the response confirms no read.
      transport_.send({reply_to(message, raft::MessageType::kHeartbeatResp)});
      // A heartbeat's commit index is at most Match.
      if (message.commit > base::Index(0)) request_transfer(message);
    } else if (message.type == raft::MessageType::kApp && message.index > base::Index(0) &&
               clock_.now() >= next_rejection_at_) {
      next_rejection_at_ = clock_.now() + kRejectionInterval;
      raft::Message rejection = reply_to(message, raft::MessageType::kAppResp);
      rejection.reject = true;
      rejection.index = message.index;
      transport_.send({std::move(rejection)});
    }
  }
}

void LeaderSnapshot::request_transfer(const raft::Message& heartbeat) {
  if (clock_.now() < next_transfer_at_) return;
  std::vector<base::NodeId> candidates;
  for (const cluster::Member& peer : plan_.peers) {
    if (peer.id != heartbeat.from && transport_.reaches(peer.id)) candidates.push_back(peer.id);
  }
  if (candidates.empty()) return;
  next_transfer_at_ = clock_.now() + kTransferRequestInterval;
  raft::Message request = reply_to(heartbeat, raft::MessageType::kTransferLeader);
  request.from = candidates[transfers_++ % candidates.size()];  // Raft names the transferee in this field.
  base::log::warn("requesting a leadership transfer, because only a new leader sends this member a snapshot",
                  {{"leader", base::hex(heartbeat.from.value())}, {"transferee-member-id", base::hex(request.from.value())}});
  transport_.send({std::move(request)});
}

bool LeaderSnapshot::on_snapshot(const raft::Message& message) {
  if (received_ || !raft::is_well_formed(message)) return false;
  received_ = Received{datadir::received_database_path(dir_, message.snapshot->index), message.from, message.term};
  return true;
}

}  // namespace lifecycle
