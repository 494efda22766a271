// What a member's background jobs need of Raft. Node implements it; unit tests use a fake. Owner: core loop.
#pragma once

#include <functional>

#include "base/clock.h"
#include "base/ids.h"
#include "base/status.h"
#include "wire/codec.h"

namespace google::protobuf {
class Message;
}

namespace member {

class Consensus {
 public:
  using Done = std::function<void(const base::Status&)>;

  virtual base::NodeId leader() const = 0;  // kNoNode: none is known
  virtual bool is_leader() const = 0;
  virtual base::Duration request_timeout() const = 0;
  // Proposes a request of this member's own. `done` runs once, possibly before this returns.
  virtual void propose_message(wire::Op op, const google::protobuf::Message& message, Done done) = 0;
  // Runs `done` once this member has applied everything that was acknowledged before the call.
  virtual void linearizable_barrier(Done done) = 0;

 protected:
  ~Consensus() = default;
};

}  // namespace member
