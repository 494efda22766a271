// What a gRPC proxy is told.
#pragma once

#include <asio.hpp>
#include <functional>
#include <string>

#include "base/clock.h"
#include "base/status.h"
#include "rpc/client/channel.h"

namespace proxy::grpc {

struct Config {
  rpc::ChannelOptions members;      // where and how they are reached
  base::Duration sync_interval{0};  // members' addresses are asked for so often; 0: never
  std::string advertise_url;        // empty: clients that ask for members hear of the members themselves
  std::string resolver_prefix;      // proxies with the same one know of each other; empty: none
  int64_t resolver_ttl = 0;         // seconds
  std::string key_prefix;           // --namespace
  std::string leasing_prefix;       // keys below which this proxy says what it owns; empty: it owns nothing
  bool ordered_reads = false;       // no serializable read shows an older state than one before
  bool logs_calls = false;
  // A member's page /metrics. Null: there is none.
  std::function<asio::awaitable<base::Result<std::string>>()> member_metrics;
};

}  // namespace proxy::grpc
