// A leader's position in one follower's log, with flow control (thesis 3.5 and 10.2.2, wire-and-disk 4.7). A cursor digests
// responses and says what is due; replication.cc builds the messages. Only match() matters for safety.
//
//   kProbing   -> kStreaming   the follower acknowledges the probed index
//   kStreaming -> kProbing     the follower rejects an append, or is unreachable
//   either     -> kSnapshot    the follower needs entries that the leader no longer has
//   kSnapshot  -> kProbing     the owner reports the end of the snapshot
//   kSnapshot  -> kStreaming   the follower acknowledges an index from which the log continues
#pragma once

#include <cstdint>
#include <vector>

#include "raft/interface.h"

namespace raft {

class Cursor {
 public:
  // The first probe is due at once, and carries the newest entry of `log`.
  Cursor(const Log& log, uint64_t in_flight_bytes_max);

  Flow flow() const { return flow_; }
  // The follower's saved log equals the leader's up to here.
  Index match() const { return match_; }
  // The next append continues after this index. It stays in place while a probe is outstanding.
  Index prev() const { return prev_; }
  uint64_t in_flight_bytes() const { return in_flight_bytes_; }

  // --- what is due ---
  bool is_append_due(Index last, Index committed) const;
  // Without room, an append must be empty.
  bool has_room() const;

  // --- what the leader sends ---
  void record_append(const Message& append);
  void record_promise(Index promise) { promise_sent_ = promise; }
  void record_snapshot();

  // --- what the leader learns ---
  void on_tick() { may_retry_ = true; }
  void on_heartbeat_response(Index last);
  void on_acknowledgement(Index index, const Log& log);
  // Lowers match() if the follower has lost entries.
  void on_rejection(const Message& rejection, const Log& log);
  void on_unreachable();
  void on_snapshot_sent(Index delivered);

 private:
  struct SentAppend {
    Index last;
    uint64_t payload_bytes;
  };

  void restart(Flow flow, Index prev);
  void end_probing();
  void resume_probing();
  bool is_current_rejection(Index rejected) const;
  Index next_guess(const Message& rejection, const Log& log);
  void release_up_to(Index index);

  Flow flow_ = Flow::kProbing;
  Index match_;
  Index prev_;
  Index commit_sent_;  // What was sent lets the follower commit up to here.
  Index promise_sent_;

  std::vector<SentAppend> in_flight_;  // unacknowledged appends with entries, oldest first
  uint64_t in_flight_bytes_ = 0;
  uint64_t in_flight_bytes_max_;

  bool is_check_due_ = true;  // An append must test the position: as a probe, or to detect a loss.
  bool may_retry_ = true;     // No heartbeat response has caused a check since the last tick.
  bool is_probe_outstanding_ = false;
  uint64_t archive_stride_ = 0;  // see next_guess()
  uint32_t unreported_snapshots_ = 0;
};

}  // namespace raft
