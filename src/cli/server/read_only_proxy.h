// `etcd --proxy readonly`, as 3.2 has it: passes GET requests on to the members of a cluster and answers 501 to all others. It
// reads HTTP, so that clients may speak TLS to it or not, whatever the members do. Owner: one loop, the process's only one.
// Source of behaviour: etcd 3.2 proxy/httpproxy.
#pragma once

#include <asio.hpp>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "base/clock.h"
#include "net/tls/tls_policy.h"
#include "net/url.h"
#include "peer/dialer.h"

namespace cli {

struct ReadOnlyProxyOptions {
  net::Urls listen_urls;
  std::shared_ptr<net::TlsPolicy> tls;  // towards clients; null: none of `listen_urls` is https
  peer::DialOptions members;            // how they are reached
  // The members' URLs for clients, asked for at the start and every `refresh_interval`.
  std::function<asio::awaitable<base::Result<std::vector<std::string>>>(asio::io_context& loop)> find_endpoints;
  base::Duration refresh_interval;
  base::Duration failure_wait;  // one that did not answer is asked after the others for so long
};

// Until a signal ends it; the exit code.
int run_read_only_proxy(ReadOnlyProxyOptions options);

}  // namespace cli
