// The network between machines, in memory: what production sends over HTTP streams goes as the same frames (peer/frames.h) with
// delay, over connections that break; what it would POST may be late, reordered and doubled. Links are cut by direction.
// A member sees of the others what it sees over TCP: an outage after a while, a dead process at once.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "cluster/member_client.h"
#include "peer/frames.h"
#include "peer/transport.h"
#include "sim/harness/probe.h"
#include "sim/harness/world.h"

namespace sim {

class SimTransport;

inline constexpr auto kNetworkLook = std::chrono::milliseconds(100);  // how often a member looks after its connections
inline constexpr auto kNetworkStall = std::chrono::seconds(5);        // a connection that carries nothing is given up

class Network {
 public:
  explicit Network(World& world) : world_(world) {}

  World& world() { return world_; }
  // Members by id; those not here have no process.
  void plug(base::NodeId id, SimTransport* transport) { plugged_[id] = transport; }
  // `reset`: the others get a reset and refused connections (the process died); else there is only silence (the power did).
  void unplug(base::NodeId id, bool reset);
  SimTransport* find(base::NodeId id) const;
  bool refuses(base::NodeId id) const { return refusing_.contains(id); }

  void cut(base::NodeId from, base::NodeId to) { cuts_.emplace(from, to); }
  void mend(base::NodeId from, base::NodeId to) { cuts_.erase({from, to}); }
  // Raft's messages still pass in both directions, over the connections that `to` opens.
  void block_dials(base::NodeId from, base::NodeId to) { blocked_dials_.emplace(from, to); }
  bool may_dial(base::NodeId from, base::NodeId to) const { return !blocked_dials_.contains({from, to}); }
  // A dial over a cut link fails at once, as behind a firewall that rejects packets.
  void set_cuts_reject() { cuts_reject_ = true; }
  bool rejects(base::NodeId from, base::NodeId to) const { return cuts_reject_ && !open(from, to); }
  void heal() { cuts_.clear(); }
  bool any_cut() const { return !cuts_.empty(); }
  bool open(base::NodeId from, base::NodeId to) const { return !cuts_.contains({from, to}); }
  const std::set<std::pair<base::NodeId, base::NodeId>>& cuts() const { return cuts_; }

  // Messages that `is_lost` selects never arrive, and their sender finds the receiver unreachable.
  void set_loss(std::function<bool(const raft::Message&)> is_lost) { is_lost_ = std::move(is_lost); }
  bool loses(const raft::Message& message) const { return is_lost_ && is_lost_(message); }

  // That share of the packets to and from `id` is lost. As with TCP, each loss delays what follows on its connection.
  void set_packet_loss(base::NodeId id, uint64_t percent) { packet_loss_[id] = percent; }
  // The first of two peer URLs drops all packets, which costs each request half of its time.
  void set_dead_first_urls() { has_dead_first_urls_ = true; }
  bool has_dead_first_urls() const { return has_dead_first_urls_; }

  // May reorder and change the messages of one turn.
  using BeforeSending = std::function<void(std::vector<raft::Message>&)>;
  void set_before_sending(BeforeSending callback) { before_sending_ = std::move(callback); }
  void before_sending(std::vector<raft::Message>& messages) const {
    if (before_sending_) before_sending_(messages);
  }

  // Told of every message as it leaves a member, whatever becomes of it.
  using OnSent = std::function<void(base::NodeId from, const raft::Message&)>;
  void set_on_sent(OnSent callback) { on_sent_ = std::move(callback); }
  void sent(base::NodeId from, const raft::Message& message) const {
    if (on_sent_) on_sent_(from, message);
  }

  // Called when a snapshot transfer starts, and just before its sender learns that it succeeded.
  struct SnapshotHooks {
    std::function<void(base::NodeId from, const raft::Message&)> started;
    std::function<void(base::NodeId from, base::NodeId to, base::Index)> delivered;
  };
  SnapshotHooks& snapshot_hooks() { return snapshot_hooks_; }
  // Each snapshot transfer takes up to this much longer, as if the store were large.
  void set_snapshot_delay_max(base::Duration delay) { snapshot_delay_max_ = delay; }
  base::Duration snapshot_delay_max() const { return snapshot_delay_max_; }

  // 1: a local network; more: that many times slower, with outliers.
  void set_slowness(int64_t times) { slowness_ = times; }
  void set_posts_in(uint64_t n) { posts_in_ = n; }
  // From now on every message takes exactly this long, and keeps to its stream.
  void set_fixed_delay(base::Duration delay) { fixed_delay_ = delay; }
  base::Duration delay();
  // The same, and the time for repeating lost packets.
  base::Duration delay(base::NodeId from, base::NodeId to);
  // What the transports report. It is long enough for commit promises on all but slow disks, so that seeds exercise them.
  base::Duration nominal_round_trip() const { return fixed_delay_ ? 2 * *fixed_delay_ : std::chrono::milliseconds(20); }
  // One message in so many takes a way of its own, past the streams.
  bool goes_by_post() { return !fixed_delay_ && world_.rng().one_in(posts_in_); }

 private:
  World& world_;
  std::map<base::NodeId, SimTransport*> plugged_;
  std::set<base::NodeId> refusing_;
  std::set<std::pair<base::NodeId, base::NodeId>> cuts_, blocked_dials_;
  std::function<bool(const raft::Message&)> is_lost_;
  std::map<base::NodeId, uint64_t> packet_loss_;
  bool has_dead_first_urls_ = false, cuts_reject_ = false;
  BeforeSending before_sending_;
  OnSent on_sent_;
  SnapshotHooks snapshot_hooks_;
  base::Duration snapshot_delay_max_{0};
  std::optional<base::Duration> fixed_delay_;
  int64_t slowness_ = 1;
  uint64_t posts_in_ = 40;
};

class SimTransport final : public peer::Transport {
 public:
  // Hands a MsgSnap with its database to the member: to a file, then to raft. `done` says whether it was taken.
  using TakeSnapshot = std::function<void(raft::Message, std::string database, std::function<void(bool)> done)>;

  SimTransport(Network& network, MachineLoop& loop, base::NodeId self, TakeSnapshot take);
  ~SimTransport() override;

  void start(peer::Events& events) override;
  void add_peer(base::NodeId id, const std::vector<std::string>& urls) override;
  void update_peer(base::NodeId, const std::vector<std::string>&) override {}
  void remove_peer(base::NodeId id, bool for_ever) override;
  void remove_all() override { peers_.clear(); }
  void send(std::vector<raft::Message> messages) override;
  void send_snapshot(raft::Message message, std::unique_ptr<peer::SnapshotBody> body) override;
  std::optional<base::Instant> active_since(base::NodeId id) const override;
  size_t active_peers() const override;
  bool is_linked(base::NodeId id) const override { return active_since(id) && network_.may_dial(self_, id); }
  bool is_dialed_by(base::NodeId id) const override { return active_since(id) && network_.may_dial(id, self_); }
  bool understands_promises(base::NodeId) const override { return true; }
  base::Duration round_trip(base::NodeId) const override { return network_.nominal_round_trip(); }
  void stop(std::function<void()> done) override;

  base::NodeId self() const { return self_; }

 private:
  // One direction of one connection, from the sender's point of view.
  struct Stream {
    Stream(peer::Channel channel, base::NodeId from, base::NodeId to) : writer(channel), reader(channel, to, from) {}
    peer::FrameWriter writer;
    peer::FrameReader reader;  // the receiver's
    base::Instant last_arrival{};
    bool broken = false;
  };
  struct Peer {
    std::shared_ptr<Stream> streams[2];   // by peer::Channel
    std::optional<base::Instant> active;  // by our clock
    std::optional<base::Instant> silent_since;
    bool told_gone = true;
  };

  void look();
  void look_at(base::NodeId id, Peer& peer);
  void break_streams(Peer& peer);
  void send_one(Peer& peer, raft::Message message);
  void post(const raft::Message& message);
  void unreachable(base::NodeId id);
  void arrive(base::NodeId from, std::vector<raft::Message> messages);
  void pull(std::shared_ptr<peer::SnapshotBody> body, std::shared_ptr<std::string> database, raft::Message message);
  void end_snapshot(base::NodeId to, bool sent);

  Network& network_;
  World& world_;
  MachineLoop& loop_;
  const base::NodeId self_;
  const TakeSnapshot take_;
  peer::Events* events_ = nullptr;
  std::map<base::NodeId, Peer> peers_;
  std::set<base::NodeId> removed_;
  const std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
};

}  // namespace sim
