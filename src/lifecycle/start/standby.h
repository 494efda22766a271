// The event loop and the peer port of a step that takes a while and has no open member: waiting, recording, repairing or
// halted. The other ports belong to probes.h meanwhile. Owner: core loop.
#pragma once

#include <asio.hpp>
#include <functional>
#include <optional>

#include "lifecycle/ports.h"
#include "lifecycle/runtime.h"
#include "lifecycle/start/steps.h"
#include "rpc/server.h"

namespace lifecycle {

// For a port that is served without a member.
inline constexpr base::Duration kStandbyDrainTimeout = std::chrono::milliseconds(100);
rpc::ServerOptions standby_options(const Ports::Group& group);

class Standby {
 public:
  explicit Standby(const StepContext& context) : context_(context) {}
  Runtime& runtime() { return runtime_; }

  // At most once; until then, the peer port refuses while the loop runs. `on_close` runs when the step ends.
  base::Status serve_peers(rpc::HttpHandler handler, std::function<void()> on_close = nullptr);

  // Fails the step as soon as one of the member's directories is no longer at its path.
  void watch_directories();

  // Runs `begin` and then the loop, until finish() or a stop request. The ports stay open for the next call.
  Event run_once(const std::function<void()>& begin);
  // Closes the ports. Afterwards no work is queued, so the objects that use the loop may be destroyed.
  void close();
  // Both of the above.
  Event run(const std::function<void()>& begin);
  // The first result counts.
  void finish(Event result);
  bool is_finished() const { return result_.has_value(); }

 private:
  asio::awaitable<void> close_ports();

  const StepContext& context_;
  Runtime runtime_{0, context_.directories};
  rpc::Server peer_server_{runtime_.home(), {}, runtime_.clock(), rpc::ServerOptions()};
  bool serves_peers_ = false;
  std::function<void()> on_close_;
  std::optional<Event> result_;
};

}  // namespace lifecycle
