// Who founds a new cluster with us when --initial-cluster does not say it: the hosts that a domain's SRV records name
// (--discovery-srv), or those who register at a discovery service under the same token: an etcd (--discovery-endpoints), or an
// HTTP service with the keys API of etcd 2 (--discovery). Keys and texts are etcd's, so members written in Go and ours find
// each other. Blocking; called before the loops run. Source: etcd server/embed/config.go, client/pkg/srv, v3discovery,
// v2discovery.
#pragma once

#include <string>

#include "base/status.h"
#include "cluster/config.h"

namespace datadir {

inline constexpr size_t kRegistryAnswerBytesMax = 4u << 20;

// What the flags of a static cluster would say.
struct Discovered {
  std::string initial_cluster, token;
  cluster::ResolveHost resolve;  // by the DNS that named the hosts; null: the system's
};
// REQUIRES: cluster::wants_discovery(config). Errors: `failed to join discovery cluster (X)`,
// `error setting up initial cluster: X`.
enum class Founding { kJoins, kObserves };  // a proxy asks who the founders are and is none
base::Result<Discovered> discover(const cluster::Config& config, Founding founding = Founding::kJoins);
// Whether a start ended with the first of these; whether because others had founded the cluster.
bool is_discovery_failure(const base::Status& status);
bool is_full_cluster(const base::Status& status);

}  // namespace datadir
