// The ports of a member and their TLS settings. They are bound once and outlive every step; a step serves those that it needs
// and lets the others refuse connections. Owner: core loop.
#pragma once

#include <asio.hpp>
#include <memory>
#include <vector>

#include "cluster/config.h"
#include "lifecycle/embedding/settings.h"
#include "net/bound_port.h"
#include "peer/dialer.h"
#include "rpc/server.h"
#include "web/pages.h"

namespace lifecycle {

class Ports {
 public:
  struct Port {
    std::unique_ptr<net::BoundPort> socket;
    net::Urls urls;                        // that have its address
    bool tls = false, clear_text = false;  // both: detected from the first byte
  };
  // The ports of one --listen-*-urls flag.
  struct Group {
    web::Port kind;
    rpc::ServerOptions options;
    std::vector<Port> ports;
  };

  // All ports listen afterwards. The error is ok on success.
  Failure bind(const cluster::Config& config);
  const std::vector<Group>& groups() const { return groups_; }
  BoundUrls urls() const;
  // Gives each advertised client URL with port 0 the port that was chosen for a listen URL of its scheme.
  void fill_in_advertised(net::Urls* advertised) const;
  const peer::DialOptions& dial_options() const { return dial_options_; }
  const std::shared_ptr<net::TlsPolicy>& client_tls() const { return client_tls_; }

  // Lets connections queue until a server accepts them.
  base::Status listen(web::Port kind);
  void refuse(web::Port kind);
  // Lets `server` accept from the port until it stops. The TLS settings are added to `options`.
  base::Status serve(const Group& group, const Port& port, asio::io_context& home, rpc::Server& server,
                     rpc::ServerOptions options) const;

 private:
  base::Status bind(const cluster::Config& config, web::Port kind, const net::Urls& urls, bool grpc, bool http);

  std::vector<Group> groups_;
  std::shared_ptr<net::TlsPolicy> client_tls_, peer_tls_;  // null: none
  peer::DialOptions dial_options_;
};

}  // namespace lifecycle
