// Turns the client and peer TLS flags into TLS policies. Source: etcd embed (configureClientListeners, configurePeerListeners).
#pragma once

#include <memory>

#include "base/status.h"
#include "cluster/config.h"
#include "net/tls/tls_policy.h"
#include "peer/dialer.h"

namespace cluster {

enum class TlsSide { kClients, kMembers };

// Null if no certificate is configured. Generates one for --auto-tls. Fails if the files are invalid or do not match.
base::Result<std::shared_ptr<net::TlsPolicy>> open_tls(const Config& config, TlsSide side);

// Options for connecting to peers. `listening`: the peer side's open_tls(). Peers with https URLs are verified even if this
// member has no certificate. Errors: the trusted CA file cannot be read.
base::Result<peer::DialOptions> dial_options(const Config& config, std::shared_ptr<net::TlsPolicy> listening);

}  // namespace cluster
