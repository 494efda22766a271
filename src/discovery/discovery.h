// Finds the founders of a new cluster when --initial-cluster does not list them: from a domain's SRV records (--discovery-srv),
// or from the members that register under the same token at a discovery service, which is an etcd (--discovery-endpoints) or an
// HTTP service with the v2 keys API (--discovery). Keys and values are etcd's, so Go members and ours find each other. An
// incomplete SRV answer is retried, and a minority never founds a cluster. Blocking; called before the loops run.
// Source: etcd server/embed/config.go, client/pkg/srv, v3discovery, v2discovery.
#pragma once

#include <string>

#include "base/status.h"
#include "cluster/config.h"

namespace discovery {

inline constexpr size_t kRegistryResponseBytesMax = 4u << 20;

// The result, as the flags of a static cluster would give it.
struct Discovered {
  std::string initial_cluster, token;
  cluster::ResolveHost resolve;  // uses the DNS servers that named the hosts; null: the system's resolver
};
enum class DiscoveryRole { kFounder, kObserver };  // a proxy reads the founders without being one
// REQUIRES: cluster::wants_discovery(config). Errors: `failed to join discovery cluster (X)`,
// `error setting up initial cluster: X`.
base::Result<Discovered> discover(const cluster::Config& config, DiscoveryRole role = DiscoveryRole::kFounder);
// Whether a start failed at the discovery service, and whether that was because the cluster is full.
bool is_discovery_failure(const base::Status& status);
bool is_full_cluster(const base::Status& status);

}  // namespace discovery
