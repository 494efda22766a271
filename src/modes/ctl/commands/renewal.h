// One renewal of a lease, on a stream of its own.
#pragma once

#include <asio.hpp>

#include "client/client.h"
#include "rpc.pb.h"

namespace ctl {

struct OnceAnswer {
  base::Status status;
  etcdserverpb::LeaseKeepAliveResponse response;
  bool done = false;
};

// REQUIRES: `answer` lives until it is done, or the process ends.
asio::awaitable<void> renew_once(client::Client& client, int64_t id, OnceAnswer& answer);

}  // namespace ctl
