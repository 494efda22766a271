#include "lifecycle/peer_link.h"

#include <utility>

#include "cluster/version.h"

namespace lifecycle {
namespace {

constexpr auto kPeerDialTimeout = std::chrono::seconds(1);  // plus the election timeout

}  // namespace

PeerLink::PeerLink(const cluster::Config& config, Runtime& runtime, base::metrics::Registry& registry,
                   const peer::DialOptions& dial_options, base::NodeId self, uint64_t cluster_id)
    : metrics_(registry), dialer_(peer::make_dialer(runtime.home(), dial_options)) {
  peer::Identity identity;
  identity.self = self;
  identity.cluster_id = cluster_id;
  identity.version = cluster::kVersion;
  identity.peer_urls = texts(config.advertise_peer_urls);
  identity.takes_promises = !config.plain_raft;
  peer::Timeouts timeouts;
  timeouts.dial = kPeerDialTimeout + std::chrono::milliseconds(config.election_ms);
  timeouts.read = config.raft_read_timeout;
  timeouts.write = config.raft_write_timeout;
  // Never below the default, which leaves TCP time for a few retransmissions.
  timeouts.delivery = std::max<base::Duration>(timeouts.delivery, 3 * std::chrono::milliseconds(config.election_ms));
  transport_ =
      std::make_unique<peer::HttpTransport>(runtime.home(), runtime.clock(), *dialer_, metrics_, std::move(identity), timeouts);
}

}  // namespace lifecycle
