// What an etcd::Server is started with, once its flags have been read and checked.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "cluster/config.h"
#include "lifecycle/embedding/server.h"
#include "lifecycle/start/outcome.h"

namespace lifecycle {

// The listen URLs, with the ports that the system chose in place of 0.
struct BoundUrls {
  std::vector<std::string> client, client_http, peer, metrics;
};

// What a member is doing, as far as its program needs to know.
enum class State {
  kOpening,  // reads or changes its data directory
  kWaiting,  // for other members or for its disk, and logs that
  kServing,
  kRepairing,
  kHalted,
  kStopped,
  kFailed,
};

// Called on the member's thread, which waits meanwhile.
struct Observer {
  // Before each step. The last call, with kStopped or kFailed, comes when the ports and
  // files are closed.
  std::function<void(State, const Failure&)> on_state = [](State, const Failure&) {};
  // The member serves clients. This happens again after each repair.
  std::function<void(const BoundUrls&)> on_ready = [](const BoundUrls&) {};
  // Once a second while the member has a leader but is not ready yet, as when it receives a snapshot.
  std::function<void()> on_catching_up = [] {};
};

}  // namespace lifecycle

struct etcd::Server::Settings {
  cluster::Config config;
  base::Status error;  // of the flags: the member fails with it at once
  lifecycle::Observer observer;
  bool blocks_signals = false;  // in the member's threads, so that only the host's threads receive them
};
