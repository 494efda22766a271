// The request path of a member: proposals, linearizable reads, and the position in the log that a response reports. Services
// and background jobs receive this instead of the Node. RequestPath implements it; unit tests use a fake. Owner: core loop.
#pragma once

#include <functional>
#include <memory>
#include <string_view>

#include "base/clock.h"
#include "base/ids.h"
#include "base/status.h"
#include "wire/codec.h"

namespace auth {
struct Identity;
}

namespace google::protobuf {
class Message;
}

namespace raft {
struct ConfChange;
}

namespace member {

class Reader;
class Waiter;

class Consensus {
 public:
  using Done = std::move_only_function<void(const base::Status&)>;

  // --- proposals ---
  // Proposes a request, in its canonical encoding. The permissions of `who` are checked when it is applied. `waiter` gets the
  // outcome, or the reason why that will remain unknown. A refusal (size, quota, backpressure, shutdown) means that nothing was
  // proposed; it may reach the waiter before this returns.
  virtual void propose(const auth::Identity& who, wire::Op op, std::string_view body, std::unique_ptr<Waiter> waiter) = 0;
  // The same without parsing. REQUIRES: wire::is_canonical_request(op, body); `cost` is its mvcc::request_cost().
  virtual void propose_encoded(const auth::Identity& who, wire::Op op, std::string_view body, int64_t cost,
                               std::unique_ptr<Waiter> waiter) = 0;
  // These two propose a request of this member's own, which has root's permissions.
  virtual void propose_own(wire::Op op, std::string_view body, std::unique_ptr<Waiter> waiter) = 0;
  virtual void propose_message(wire::Op op, const google::protobuf::Message& message, Done done) = 0;
  // Proposes a membership change and fills in its id. `waiter` gets the errors of cluster::Membership. Without a leader the
  // change is queued until there is one or its client disconnects.
  virtual void propose_conf_change(raft::ConfChange change, std::unique_ptr<Waiter> waiter) = 0;
  // Positive, unused and random, so that no other member picks it.
  virtual base::LeaseId new_lease_id() = 0;
  virtual base::Duration request_timeout() const = 0;

  // --- reads ---
  // These run their argument once this member has applied everything that was acknowledged before the call.
  virtual void linearizable_read(std::unique_ptr<Reader> reader) = 0;
  virtual void linearizable_barrier(Done done) = 0;
  // A barrier for decisions that need an answer without a quorum too: it also succeeds as soon as is_leaderless(). It may
  // complete before it returns.
  virtual void catch_up(Done done) = 0;
  // Runs `resume` at once unless has_open_promise(). Otherwise it runs right after the promised entry is applied, or after five
  // heartbeat intervals, in the order of the calls. It sends no message, and needs no quorum.
  virtual void after_promise(std::move_only_function<void()> resume) = 0;

  // --- state ---
  virtual wire::ResponseHeader header(int64_t revision) const = 0;
  virtual base::NodeId id() const = 0;
  virtual base::NodeId leader() const = 0;  // kNoNode: none is known
  // No leader is known, and the time that an election may take has passed. Only then do clients get `no leader`.
  virtual bool is_leaderless() const = 0;
  bool is_leader() const { return leader() == id(); }
  virtual bool is_learner() const = 0;
  virtual base::Term term() const = 0;
  virtual base::Index committed_index() const = 0;
  virtual base::Index applied_index() const = 0;
  // A follower may have acknowledged a write or a lease grant that is not applied here (wire-and-disk 4.12).
  virtual bool has_open_promise() const = 0;
  // An entry that takes several turns is partly applied, so the store is not a consistent snapshot.
  virtual bool is_mid_entry() const = 0;
  // A received snapshot is replacing the store.
  virtual bool installing() const = 0;
  virtual bool stopping() const = 0;

 protected:
  ~Consensus() = default;
};

}  // namespace member
