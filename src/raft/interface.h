// The plain structs that Raft and its owner exchange. raft.h has the calls.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "raft/events.h"
#include "raft/log.h"
#include "raft/types.h"

namespace raft {

// No callback may call back into Raft.
struct Options {
  NodeId id;
  // The election timeout. Heartbeats go out at every tick.
  uint32_t election_ticks = 10;
  bool pre_vote = true;
  // Whether a learner notices a silent leader, as a voter does by campaigning. In etcd it does not.
  bool learner_forgets_leader = false;
  // The same seed and inputs give the same outputs.
  uint64_t seed = 0;
  // Limits the payload sent to one follower and not acknowledged. The append that crosses the limit still goes.
  uint64_t in_flight_bytes_max = kNoLimit;
  // The archive is optional, and must outlive Raft.
  LogArchive* archive = nullptr;
  // Says whether a member takes commit promises (wire-and-disk 4.12), which may change at any time. Null: none does.
  std::function<bool(NodeId)> takes_promises;
  // Says whether a promise may cover a normal entry. It is costly, so a leader asks once per entry at most. Null: it may.
  std::function<bool(const Entry&)> may_promise;
  // This callback is required. It runs inside the call that causes the event.
  std::function<void(const Event&)> on_event;
};

// What the disk holds at startup. A torn write may have kept entries and lost the state that followed them.
// REQUIRES: log.first_index() - 1 <= applied <= state.commit <= log.last_index().
struct Stored {
  HardState state;
  Log log;
  Index applied;
  // The membership as of `applied`, in any order. It need not contain this member, and is empty for one that joins or founds.
  ConfState members;
};

// One write to the WAL, followed by a sync.
struct Save {
  // The state is always filled. Its commit index never exceeds what the disk has after this save; with a snapshot, it is the
  // snapshot's index.
  HardState state;
  // These replace the saved entries from their first index on.
  std::vector<Entry> entries;
  // A snapshot never comes together with entries.
  SnapshotPtr snapshot;
};

// The owner may serve the read `context` once it has applied `index`.
struct ReadState {
  Index index;
  std::string context;
};

// Nothing in here has to wait for the disk.
struct Output {
  std::vector<Message> messages;
  std::vector<ReadState> reads;
};

enum class Flow {
  kProbing,    // The leader searches where the logs match, with one append at a time.
  kStreaming,  // The leader pipelines appends.
  kSnapshot,   // A snapshot is under way, and the leader sends no appends.
};

struct PeerStatus {
  NodeId id;
  bool is_learner = false;
  Flow flow = Flow::kProbing;
  Index match;
  Index next;
  // Ticks since its last append or heartbeat response to this leader; kNoLimit if there was none.
  uint64_t silent_ticks = kNoLimit;
};

}  // namespace raft
