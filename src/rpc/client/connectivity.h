// When a channel connects to one endpoint. Pure: the channel reports events and acts on the results. Sources: gRPC's
// connectivity-semantics-and-api.md and connection-backoff.md.
//
//   kIdle -- a call --> kConnecting -- SETTINGS --> kReady -- GOAWAY, or the connection ends --> kIdle
//                            |                        ^
//                            +--> kTransientFailure --+   (it lasts through further attempts, until one succeeds)
//
// Invariants
// - Only attempts that fail in a row increase the backoff. A connection that was ready resets it, however short its life.
// - Only a call leaves kIdle, so a server that drops every connection is not dialled in a loop.
#pragma once

#include <optional>

#include "base/clock.h"
#include "base/rng.h"

namespace rpc {

class Connectivity {
 public:
  enum class State { kIdle, kConnecting, kReady, kTransientFailure };

  static constexpr base::Duration kBackoffMin = std::chrono::seconds(1), kBackoffMax = std::chrono::seconds(120);
  static constexpr base::Duration kAttemptTimeoutMin = std::chrono::seconds(20);

  explicit Connectivity(State initial = State::kIdle) : state_(initial) {}
  State state() const { return state_; }

  // An attempt to connect begins. Returns how long it may take. REQUIRES: kIdle or kTransientFailure.
  base::Duration on_attempt(base::Instant now, base::Rng& rng);
  // The server's SETTINGS have arrived.
  void on_ready();
  // The attempt has failed, or the connection takes no more calls. Returns when the next attempt is due, which may be in the
  // past; nullopt if it is left to the next call.
  std::optional<base::Instant> on_ended();

 private:
  State state_;
  base::Duration backoff_{0};  // of the last attempt, without jitter; 0 after a success
  base::Instant next_attempt_{};
};

}  // namespace rpc
