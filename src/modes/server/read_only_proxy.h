// `etcd --proxy readonly`, from 3.2: forwards GET requests to the members and answers all others with 501. It parses HTTP, so
// clients and members can use TLS independently. Owner: the process's only loop. Source: etcd 3.2 proxy/httpproxy.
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
  std::shared_ptr<net::TlsPolicy> tls;  // for clients; null: none of `listen_urls` is https
  peer::DialOptions members;            // for connections to the members
  // Returns the members' client URLs. Called at startup and every `refresh_interval`.
  std::function<asio::awaitable<base::Result<std::vector<std::string>>>(asio::io_context& loop)> find_endpoints;
  base::Duration refresh_interval;
  base::Duration failure_wait;  // a failed member is tried last for this long
};

// Runs until a signal and returns the exit code.
int run_read_only_proxy(ReadOnlyProxyOptions options);

}  // namespace cli
