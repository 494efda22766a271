// Gets a snapshot for a repair through Raft, when the peers are Go members whose client ports refuse us. Owner: core loop.
//
// A leader sends a snapshot to a follower that rejects its appends down to the start of its log. But it never goes back below
// what the follower has acknowledged to it (Progress.Match), and only a new leader starts from 0. So this asks a leader that
// remembers our acknowledgements to transfer the leadership.
//
// Invariant: nothing that is sent from here promises anything. There are no votes, no accepted appends and no confirmations of
// reads, and the term, vote and log on disk are not touched. To Raft, this member is a follower whose messages are lost.
#pragma once

#include <asio.hpp>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "member/environment.h"
#include "member/replication/snapshot_receiver.h"
#include "peer/http_transport.h"
#include "recovery/store_repair.h"
#include "web/peer_port.h"

namespace lifecycle {

class LeaderSnapshot final : private peer::Events {
 public:
  struct Received {
    std::string path;  // of the database
    base::NodeId leader;
    base::Term term;
  };

  // Databases are saved in `dir`. The references outlive this, and this must live as long as `loop` runs.
  LeaderSnapshot(asio::io_context& loop, const member::Environment& environment, peer::HttpTransport& transport,
                 const std::string& dir, recovery::RepairPlan plan);

  // For the peer port. False: not one of Raft's paths.
  bool serve(const std::shared_ptr<rpc::HttpCall>& call) { return port_.serve(call); }
  // No other snapshot is requested until discard().
  const std::optional<Received>& received() const { return received_; }
  void set_make_room(std::function<bool()> make_room) { receiver_.set_make_room(std::move(make_room)); }
  bool is_on_its_way() const { return received_.has_value() || receiver_.is_receiving(); }
  bool is_removed() const { return is_removed_; }  // as a peer has answered
  void discard() { received_.reset(); }

 private:
  void on_messages(std::vector<raft::Message> messages) override;
  void on_unreachable(base::NodeId) override {}
  void on_snapshot_sent(base::NodeId, bool) override {}
  void on_gone(base::NodeId) override {}
  void on_self_removed() override { is_removed_ = true; }

  raft::Message reply_to(const raft::Message& message, raft::MessageType type) const;
  void request_transfer(const raft::Message& heartbeat);
  bool on_snapshot(const raft::Message& message);

  const base::Clock& clock_;
  peer::HttpTransport& transport_;
  const std::string dir_;
  const recovery::RepairPlan plan_;
  member::SnapshotReceiver receiver_;
  web::PeerPort port_;

  std::optional<Received> received_;
  base::Instant next_rejection_at_{}, next_transfer_at_{};
  size_t transfers_ = 0;
  bool is_removed_ = false;
};

}  // namespace lifecycle
