// Keeps /livez, /readyz and /health answered in every state in which no member serves their port: from the binding of the ports
// until the member is ready, and from its closing until it is ready again. It has threads of its own, because opening and
// importing a store block the core loop. The answers are those of web/pages.h. Owner: core loop.
//
// The console loads too, and shows the reason. A TLS session cannot be passed on, so a held TLS connection is answered only if
// its ClientHello shows a probe, as doctor's does, or a browser.
#pragma once

#include <memory>

#include "cluster/config.h"
#include "lifecycle/ports.h"
#include "web/pages.h"

namespace lifecycle {

// A probe on a client port waits this long for the member to become ready. Scripts rely on that, as it waits in etcd.
inline constexpr base::Duration kProbeHoldTime = std::chrono::milliseconds(500);

class Probes {
 public:
  // What the client ports do meanwhile.
  enum class Clients {
    kRefuse,  // they refuse connections
    kHold,    // connections wait for the member, as in etcd; only probes and the console are answered
    kReject,  // HTTP/1.1 is answered, and gRPC clients cannot connect, so that they move on
  };

  // Both outlive this.
  Probes(const cluster::Config& config, Ports& ports);
  ~Probes();

  // Takes the metrics ports and the client ports.
  base::Status answer(Clients clients, const web::Outage& outage);
  void set_outage(const web::Outage& outage);
  // Stops accepting on the ports of that kind. They keep listening, and the next server gets the connections that were held.
  void release(web::Port kind);

 private:
  class Responder;
  base::Status take_metrics_ports();
  base::Status take_client_ports();

  const cluster::Config& config_;
  Ports& ports_;
  web::Outage outage_;
  Clients clients_ = Clients::kRefuse;
  std::unique_ptr<Responder> on_metrics_ports_, on_client_ports_;  // null: none are taken
};

}  // namespace lifecycle
