// How members reach each other. The server hands messages down and gets events up; who carries them is behind this face: HTTP
// (http_transport.h, etcd's own peer protocol) in a process, memory in the simulator. Owner: core loop, all of it; nothing here
// waits, and no event comes from inside of a call.
// The entries of a message stay shared with the log until a stream writes them.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/clock.h"
#include "base/ids.h"
#include "base/status.h"
#include "raft/types.h"

namespace peer {

// A database on its way to another member, produced while the socket drains. Bounded: one piece is asked for at a time.
class SnapshotBody {
 public:
  using Done = std::function<void(base::Result<std::string>)>;
  virtual ~SnapshotBody() = default;
  // Calls `done` with its size in bytes once that is known, on the core loop.
  virtual void open(std::function<void(base::Result<uint64_t>)> done) = 0;
  // The next piece, on the core loop, now or later; empty: that was all. Never called while one is under way.
  virtual void next(Done done) = 0;
};

// What the transport tells its owner. On the core loop, never from inside of a call of Transport.
class Events {
 public:
  virtual ~Events() = default;
  // What came in one read of one connection, in order. `to` of each is this member; MsgSnap comes by its own way
  // (member/replication/snapshot_receiver.h), after its database is on disk.
  virtual void on_messages(std::vector<raft::Message> messages) = 0;
  // A message to `id` was lost: its queue was full, or sending failed.
  virtual void on_unreachable(base::NodeId id) = 0;
  // Once for each send_snapshot().
  virtual void on_snapshot_sent(base::NodeId id, bool sent) = 0;
  // The process of `id` is gone: its connections broke and its port refuses new ones. Not told for one that hangs.
  virtual void on_gone(base::NodeId id) = 0;
  // Another member says that we were removed from the cluster.
  virtual void on_self_removed() = 0;

  // The text of this member's lineage (datadir/lineage.h), and whether one that another member names fits it. Empty: none.
  virtual std::string lineage() const { return {}; }
  virtual bool admits_lineage(base::NodeId /*from*/, std::string_view /*lineage*/) { return true; }
  // A stream from `id`, which this member has dialled, is open. No message has been read from it yet.
  virtual void on_stream_opened(base::NodeId /*id*/) {}
};

class Transport {
 public:
  virtual ~Transport() = default;

  // Before anything else; outlives this, or stop() came before.
  virtual void start(Events& events) = 0;

  // --- who is there. `urls`: peer URLs, not empty.
  // Starts to talk to a member. Known already: as update_peer.
  virtual void add_peer(base::NodeId id, const std::vector<std::string>& urls) = 0;
  virtual void update_peer(base::NodeId id, const std::vector<std::string>& urls) = 0;
  // Ends all with it; what it sends from now on is answered `removed member` if `for_ever`.
  virtual void remove_peer(base::NodeId id, bool for_ever) = 0;
  virtual void remove_all() = 0;

  // --- messages. To an unknown or removed member: dropped. Of several MsgAppResp to one member the last is enough.
  virtual void send(std::vector<raft::Message> messages) = 0;
  // `message` is a MsgSnap; on_snapshot_sent() tells how it went.
  virtual void send_snapshot(raft::Message message, std::unique_ptr<SnapshotBody> body) = 0;

  // --- what is known. Our streams to a member and its streams to us fail separately. Both outlive a silent cut by seconds.
  // Since when ours work; nullopt: they do not. This is etcd's "active", and what a request of ours needs.
  virtual std::optional<base::Instant> active_since(base::NodeId id) const = 0;
  virtual size_t active_peers() const = 0;
  // Whether it has a stream open to this member, so it can dial our peer URL.
  virtual bool is_dialed_by(base::NodeId id) const { return active_since(id).has_value(); }
  // Either will do for Raft's messages. Use this to decide whether sending is worth it, where a wrong yes costs a timeout.
  bool reaches(base::NodeId id) const { return active_since(id) || is_dialed_by(id); }
  // Whether traffic has recently passed both ways. Use this to count on a member for a quorum, where a wrong yes costs service.
  virtual bool is_linked(base::NodeId id) const { return active_since(id).has_value(); }
  // Whether it has announced that it understands commit promises (wire-and-disk 4.12).
  virtual bool understands_promises(base::NodeId /*id*/) const { return false; }
  // As last measured; 0: unknown.
  virtual base::Duration round_trip(base::NodeId /*id*/) const { return base::Duration(0); }
  // The round trip without a lost packet, as far as it is known.
  virtual base::Duration distance(base::NodeId id) const { return round_trip(id); }

  // Cuts everything; no event comes after this. `done` when nothing of it is under way any more.
  virtual void stop(std::function<void()> done) = 0;
};

}  // namespace peer
