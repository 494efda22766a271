// The configuration of a gRPC proxy.
#pragma once

#include <asio.hpp>
#include <functional>
#include <string>

#include "base/clock.h"
#include "base/status.h"
#include "rpc/client/channel.h"

namespace proxy::grpc {

struct Config {
  rpc::ChannelOptions members;      // the endpoints, and how to connect to them
  base::Duration sync_interval{0};  // how often to refresh the endpoints from the member list; 0: never
  std::string advertise_url;        // empty: MemberList returns the real members
  std::string resolver_prefix;      // proxies register under this prefix; empty: they do not
  int64_t resolver_ttl = 0;         // seconds
  std::string key_prefix;           // --namespace
  std::string leasing_prefix;       // prefix of the leasing keys; empty: leasing is off
  bool ordered_reads = false;       // serializable reads never go back in time
  bool logs_calls = false;
  // Fetches a member's /metrics. Null if that is not possible.
  std::function<asio::awaitable<base::Result<std::string>>()> member_metrics;
};

}  // namespace proxy::grpc
