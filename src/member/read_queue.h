// Linearizable reads (Raft 6.4). All waiting reads share one ReadIndex round; reads that arrive during a round wait for the
// next. A read runs once the state machine has applied the index of its round. Owner: core loop. Source: feature map R3.22;
// etcd linearizableReadLoop.
#pragma once

#include <cstdint>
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
};

class ReadQueue {
 public:
  static constexpr base::Duration kRetryAfter = std::chrono::milliseconds(500);

  explicit ReadQueue(RequestIds& ids) : ids_(ids) {}

  void add(std::unique_ptr<Reader> reader, base::Instant deadline);
  size_t size() const { return next_.size() + current_.size() + confirmed_.size(); }

  // The context of the ReadIndex request to send now, for a new round or a retry. Empty: nothing is due.
  std::string take_request(base::Instant now);
  // Makes the next take_request() retry the current round: the leader may have dropped it and can answer now.
  void ask_again();
  // Raft's response to any attempt of the current round; responses to earlier rounds are ignored. It does not matter which
  // leader responded: a quorum confirmed it after the reads arrived, so its commit index covers all that they must see.
  void confirm(std::string_view context, base::Index index);
  void fail_all(const base::Status& status);
  // Runs the confirmed readers whose index is applied.
  void run(base::Index applied);
  // Fails the reads whose deadline has passed.
  void expire(base::Instant now, const base::Status& status);
  // Totals of late or missing responses, and of failed rounds.
  uint64_t slow() const { return slow_; }
  uint64_t failed() const { return failed_; }

 private:
  struct Waiting {
    std::unique_ptr<Reader> reader;
    base::Instant deadline;
    base::Index index = base::Index(0);  // of its round, once that is confirmed
  };
  static void fail(std::vector<Waiting> all, const base::Status& status);
  // Returns the number that expired.
  static size_t expire(std::vector<Waiting>& some, base::Instant now, const base::Status& status);

  RequestIds& ids_;
  std::vector<Waiting> next_;       // for the next round
  std::vector<Waiting> current_;    // requested, not confirmed
  std::vector<Waiting> confirmed_;  // waiting for their index, in the order of their rounds
  uint64_t first_id_ = 0, current_id_ = 0;  // of the attempts of the round under way, or of the last one
  uint64_t slow_ = 0, failed_ = 0;
  base::Instant asked_at_{};
  bool ask_now_ = false;
};

}  // namespace member
