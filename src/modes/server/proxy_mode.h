// `etcd --proxy on`, from 3.2: instead of a member, runs a proxy that follows the cluster's current members. etcd's forwarded
// only v2 HTTP; this one forwards all bytes (proxy/gateway), and so every API. `--proxy readonly` parses the requests and
// forwards only reads (read_only_proxy.h).
#pragma once

#include "base/clock.h"
#include "cluster/config.h"

namespace cli {

struct ProxyFlags {
  bool on = false;                                             // --proxy on, or readonly
  bool read_only = false;                                      // --proxy readonly
  base::Duration refresh_interval = std::chrono::seconds(30);  // between updates of the member list
  base::Duration failure_wait = std::chrono::seconds(5);       // before a failed member is retried
};

// Runs until a signal and returns the exit code. The members' peer URLs come from --initial-cluster or discovery at the first
// start, and from DATA_DIR/proxy/cluster afterwards.
int run_proxy(const cluster::Config& config, const ProxyFlags& flags);

}  // namespace cli
