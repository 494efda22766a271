// The transport over etcd's own peer protocol: one Peer for each we talk to, and what the peer port hands in. Owner: core
// loop.
#pragma once

#include <asio.hpp>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "peer/handshake.h"
#include "peer/peer.h"
#include "peer/transport.h"

namespace peer {

// The HTTP status for a message that is addressed to another member. Senders count it as a failed delivery. etcd answers 403,
// which tells the sender that it was removed and stops it.
inline constexpr int kMisdirected = 421;

// Members that talk to us and that we do not know yet (they were added, our log lags): how many we answer by POST.
inline constexpr size_t kRemotesMax = 16;

class HttpTransport final : public Transport {
 public:
  // All but `us` outlive it; the loop must have run dry of it before (stop()).
  HttpTransport(asio::io_context& loop, const base::Clock& clock, Dialer& dialer, Metrics& metrics, Identity us,
                Timeouts timeouts);
  ~HttpTransport() override;

  void start(Events& events) override;
  void add_peer(base::NodeId id, const std::vector<std::string>& urls) override;
  void update_peer(base::NodeId id, const std::vector<std::string>& urls) override;
  void remove_peer(base::NodeId id, bool for_ever) override;
  void remove_all() override;
  void send(std::vector<raft::Message> messages) override;
  void send_snapshot(raft::Message message, std::unique_ptr<SnapshotBody> body) override;
  std::optional<base::Instant> active_since(base::NodeId id) const override;
  size_t active_peers() const override;
  bool is_linked(base::NodeId id) const override;
  bool is_dialed_by(base::NodeId id) const override;
  bool understands_promises(base::NodeId id) const override;
  base::Duration round_trip(base::NodeId id) const override;
  base::Duration distance(base::NodeId id) const override;
  void stop(std::function<void()> done) override;
  StreamFailure stream_failure(base::NodeId id) const;

  // --- for the peer port ---
  const Identity& us() const { return shared_->us; }
  const Timeouts& timeouts() const { return shared_->timeouts; }
  std::string lineage() const { return shared_->lineage(); }
  // GET /raft/stream/...: null, and the caller begins the answer and calls open_stream(); or what to answer.
  std::optional<Refusal> admit_stream(const Request& request, Channel* channel, base::NodeId* from);
  void open_stream(base::NodeId from, Channel channel, std::shared_ptr<Outlet> outlet);
  // Of all members, as this one is about to stop: they see the streams end instead of break.
  void end_streams();
  // POST /raft and /raft/snapshot, before the body is looked at.
  std::optional<Refusal> admit_post(const Request& request);
  // The body of POST /raft. Null: 204.
  std::optional<Refusal> take_message(std::string_view body);
  // Whether a message that came in may be given to raft; logs why not.
  bool accepts(const raft::Message& message) const;
  // While a snapshot that has arrived is checked, appends of its sender in its term are dropped. A sender that has lost the
  // connection probes with them, and would answer their rejection with another snapshot.
  void begin_ignoring_appends(const raft::Message& snapshot);
  void end_ignoring_appends(const raft::Message& snapshot);
  bool has_removed(base::NodeId id) const { return removed_.contains(id); }
  Metrics& metrics() { return shared_->metrics; }

 private:
  void add_remote(const Request& request);
  std::optional<Refusal> check_lineage(const Request& request) const;
  std::shared_ptr<Peer> find(base::NodeId id) const;

  const std::shared_ptr<Shared> shared_;
  std::map<base::NodeId, std::shared_ptr<Peer>> peers_;
  std::map<base::NodeId, std::shared_ptr<Peer>> remotes_;  // not among peers_
  std::set<base::NodeId> removed_;
};

}  // namespace peer
