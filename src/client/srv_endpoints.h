// Finds a cluster's client endpoints from a domain's SRV records: _etcd-client-ssl._tcp.DOMAIN and _etcd-client._tcp.DOMAIN,
// with -NAME appended to the service if a name is given. Source of behaviour: etcd client/pkg/srv.
#pragma once

#include <asio.hpp>
#include <string>
#include <vector>

#include "base/status.h"
#include "net/resolve.h"

namespace client {

struct SrvEndpoint {
  bool tls = false;
  net::SrvRecord record;

  std::string url() const;  // "https://infra0.example.com.:2379"
};

// "etcd-client", "etcd-client-ssl", "etcd-client-ssl-blue".
std::string srv_service_name(bool tls, const std::string& service_name);

// TLS endpoints come first; each kind is sorted by priority. If neither name has records: `dns lookup errors: X and Y`.
asio::awaitable<base::Result<std::vector<SrvEndpoint>>> srv_endpoints(std::string domain, std::string service_name,
                                                                      uint64_t seed);

// The blocking form, for a program without a loop.
base::Result<std::vector<SrvEndpoint>> look_up_srv_endpoints(const std::string& domain, const std::string& service_name);

}  // namespace client
