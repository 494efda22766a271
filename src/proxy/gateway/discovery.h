// Backends out of SRV records, those left out that show no good certificate. Source of behaviour: etcd
// server/etcdmain/util.go. Unlike there the certificates are really looked at, if it is said who signs them.
#pragma once

#include <string>
#include <vector>

#include "base/status.h"
#include "client/srv_endpoints.h"
#include "proxy/gateway/proxy.h"

namespace proxy::gateway {

struct DiscoveryOptions {
  std::string domain;
  std::string service_name;
  bool insecure = false;  // clear text is welcome, certificates are not looked at
};

// By priority; the log tells of those left out. Error: no record at all, `dns lookup errors: X and Y`.
// `unreadable`: why the CA file could not be read; no backend passes then.
asio::awaitable<base::Result<std::vector<Backend>>> discover(DiscoveryOptions options, const Verifier& verifier,
                                                             base::Status unreadable, uint64_t seed);

}  // namespace proxy::gateway
