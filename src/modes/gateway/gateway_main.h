// etcd gateway: a TCP proxy in front of members; see README.md here.
#pragma once

#include <asio.hpp>
#include <functional>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/status.h"

namespace cli {

namespace gateway {

struct Options {
  std::vector<std::string> listen_addrs{"127.0.0.1:23790"};
  std::string discovery_srv, discovery_srv_name;
  bool insecure_discovery = false;
  std::string trusted_ca_file;
  std::vector<std::string> endpoints{"127.0.0.1:2379"};
  bool endpoints_given = false;
  base::Duration retry_delay = std::chrono::minutes(1);
  // Where the members are, asked for at the start and every `refresh_interval`, in place of `endpoints`; null: those stay.
  std::function<asio::awaitable<base::Result<std::vector<std::string>>>(asio::io_context& loop)> find_endpoints;
  base::Duration refresh_interval{0};
};

// Until a signal ends it; the exit code.
int run(const Options& options);

}  // namespace gateway

// argv as etcd was given it: argv[1] is "gateway".
int gateway_main(int argc, char** argv);

}  // namespace cli
