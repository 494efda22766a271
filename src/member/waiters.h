// Requests that wait for their entry to be applied, by request id, each with a deadline. Deadlines are added in ascending
// order, so a queue replaces a timer or coroutine per request. Owner: core loop.
#pragma once

#include <absl/container/flat_hash_map.h>

#include <deque>
#include <memory>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/status.h"

namespace mvcc {
class DeferredReply;
}

namespace member {

// The result of applying an entry: an error, or the response without its header, and the revision for that header.
struct Outcome {
  base::Status status;
  int64_t revision = 0;
  std::string fields;
  std::shared_ptr<mvcc::DeferredReply> deferred = nullptr;  // replaces `fields`, for a Waiter that accepts it
  base::Status unanswered = {};                             // see mvcc::Reply; a Waiter gets it as its `status`
};

class Waiter {
 public:
  virtual ~Waiter() = default;
  // Called exactly once: with the outcome, or with the reason why it will remain unknown.
  virtual void done(Outcome outcome) = 0;
  // Whether the client has gone. The request is then dropped, unless it has entered Raft already.
  virtual bool abandoned() const { return false; }
  // Whether it completes the long reads of a transaction itself, after the entry has been applied.
  virtual bool accepts_deferred() const { return false; }
  // Whether its client may be given a large response in one piece. Asked only if accepts_deferred().
  virtual bool has_response_room() const { return true; }
};

// Operations that complete several waiters do so in the order in which they were added.
class Waiters {
 public:
  Waiters() = default;
  Waiters(const Waiters&) = delete;
  ~Waiters();
  // `cost`: the bytes of quota that the request holds while it waits.
  // REQUIRES: an id not in use; `deadline` not before that of the last add.
  void add(uint64_t id, std::unique_ptr<Waiter> waiter, base::Instant deadline, uint64_t cost = 0);
  // Null if no request waits for `id`: another member proposed it, or it has timed out.
  std::unique_ptr<Waiter> take(uint64_t id) { return take(id, nullptr); }
  std::unique_ptr<Waiter> take(uint64_t id, base::Instant* deadline);
  // Fails the waiters whose deadline is not after `now`, each with `reason(deadline)`.
  template <class Reason>
  void expire(base::Instant now, Reason reason);
  void fail_all(const base::Status& status);
  // Fails the waiters that are abandoned(). O(size).
  void drop_abandoned(const base::Status& status);
  std::vector<uint64_t> ids() const;  // ascending
  size_t size() const { return waiting_.size(); }
  uint64_t total_cost() const { return total_cost_; }
  bool contains(uint64_t id) const { return waiting_.contains(id); }
  // Null if no request waits for `id`.
  const Waiter* find(uint64_t id) const;

 private:
  void drop_finished();

  struct Deadline {
    base::Instant at;
    uint64_t id;
  };
  struct Waiting {
    std::unique_ptr<Waiter> waiter;
    base::Instant deadline;
    uint64_t cost;
  };
  absl::flat_hash_map<uint64_t, Waiting> waiting_;
  std::deque<Deadline> deadlines_;
  uint64_t total_cost_ = 0;
};

template <class Reason>
void Waiters::expire(base::Instant now, Reason reason) {
  while (!deadlines_.empty() && deadlines_.front().at <= now) {
    const Deadline due = deadlines_.front();
    deadlines_.pop_front();
    if (std::unique_ptr<Waiter> waiter = take(due.id)) waiter->done({reason(due.at), 0, {}});
  }
}

}  // namespace member
