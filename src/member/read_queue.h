// Linearizable reads (Raft 6.4). The reads that arrive in one turn share a ReadIndex round, which starts without waiting for
// earlier rounds. A read runs once the state machine has applied the index of its round. Owner: core loop. Source: feature map
// R3.22; etcd linearizableReadLoop.
//
// Invariant: a response confirms exactly the reads that arrived before its request was sent.
//
//   reads      a b      c      d
//   rounds         1      2      3      the response to 2 confirms a, b and c, even if that to 1 is lost
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/ids.h"
#include "base/status.h"
#include "member/request_id.h"

namespace member {

// `status` ok: answer from the current state; otherwise fail with that error.
class Reader {
 public:
  virtual ~Reader() = default;
  virtual void read(const base::Status& status) = 0;
  // False: the local state will do when there is no leader to confirm it.
  virtual bool needs_quorum() const { return true; }
  // False: it waits only for the quorum, and not for this member to apply anything.
  virtual bool needs_state() const { return true; }
};

class ReadQueue {
 public:
  static constexpr base::Duration kRetryAfter = std::chrono::milliseconds(500);
  // With this many rounds unanswered, further reads wait for a response or a retry.
  static constexpr size_t kRoundsInFlightMax = 128;

  explicit ReadQueue(RequestIds& ids) : ids_(ids) {}

  void add(std::unique_ptr<Reader> reader, base::Instant deadline);
  size_t size() const { return next_.size() + requested_.size() + confirmed_.size(); }

  // The context of the ReadIndex request to send now, for new reads or as a retry. Empty: nothing is due.
  std::string take_request(base::Instant now);
  // Makes the next take_request() retry the unanswered rounds: the leader may have dropped them and can answer now.
  void ask_again();
  // Raft's response to a round. It does not matter which leader responded: a quorum confirmed it after the reads arrived, so
  // its commit index covers all that they must see.
  void confirm(std::string_view context, base::Index index);
  void fail_all(const base::Status& status);
  // Runs the confirmed readers whose index is applied.
  void run(base::Index applied);
  // Fails the reads whose deadline has passed.
  void expire(base::Instant now, const base::Status& status);
  // Runs the unconfirmed readers that need no quorum.
  void run_without_quorum();
  // Totals of late or missing responses, and of failed rounds.
  uint64_t slow() const { return slow_; }
  uint64_t failed() const { return failed_; }

 private:
  struct Waiting {
    std::unique_ptr<Reader> reader;
    base::Instant deadline;
    uint64_t round = 0;                  // the id of the first round after its arrival
    base::Index index = base::Index(0);  // once it is confirmed
  };
  using Reads = std::deque<Waiting>;

  static void finish(const Reads& all, const base::Status& status);
  // Removes and returns the reads that `is_taken` selects.
  static Reads take_if(Reads& some, const std::function<bool(const Waiting&)>& is_taken);

  RequestIds& ids_;
  Reads next_;                   // for the next round
  Reads requested_;              // not confirmed yet, in the order of their rounds
  Reads confirmed_;              // waiting for their index, in the same order
  std::deque<uint64_t> rounds_;  // the ids of those in flight, which grow
  uint64_t last_sent_id_ = 0, last_confirmed_id_ = 0;
  uint64_t slow_ = 0, failed_ = 0;
  base::Instant asked_at_{};
  bool ask_now_ = false;
};

}  // namespace member
