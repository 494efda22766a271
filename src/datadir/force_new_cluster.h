// --force-new-cluster: turns a member's data into a cluster of that member alone. All log entries count as committed, because a
// quorum may have acknowledged a tail whose commit this member never learned of. (Go etcd truncates that tail.) Conf changes
// that remove the other members are appended and applied like any entry, so that a restart without the flag sees them. A
// learner is promoted first. A directory that already is such a cluster is not changed. Source: etcd
// server/etcdserver/bootstrap.go.
#pragma once

#include <span>
#include <string>
#include <vector>

#include "base/ids.h"
#include "cluster/membership.h"
#include "datadir/data_dir.h"
#include "discovery/bootstrap.h"
#include "raft/types.h"
#include "storage/raft_state.h"

namespace datadir {

// The configuration once the conf changes among `entries` with an index above `applied` have been applied to `state`, which is
// that of `applied`. kDataLoss: an entry that cannot be read.
base::Result<raft::ConfState> conf_state_after(const raft::ConfState& state, base::Index applied,
                                               std::span<const storage::WalEntry> entries);

// The placeholder that etcd uses for a member that its own log does not list.
inline constexpr const char* kUnknownPeerUrl = "http://localhost:2380";

// The changes, in order, that leave `self` as the only voter and no learner. If it is no member, it is added at `peer_url`.
std::vector<raft::ConfChange> changes_to_be_alone(const raft::ConfState& state, base::NodeId self,
                                                  const std::string& peer_url = kUnknownPeerUrl);

// kFailedPrecondition if `stored`, which has applied the entry `applied`, or a committed entry of the log removes `self`.
base::Status check_not_removed(const cluster::Membership& stored, base::NodeId self, base::Index applied,
                               const storage::WalContents& log);

// Changes the log in `data`, on disk and in memory. Blocking. Returns disk errors, and kFailedPrecondition for a member that
// was removed from its cluster. REQUIRES: the log has entries or a snapshot.
base::Status force_new_cluster(DataDir* data);

// Logs an error for each member of `before`, the list before the forced start, that still runs. It is no reason to refuse: etcd
// does not, and a copy of a running cluster's data is commonly started this way. Blocks for a second for each silent member.
void warn_of_running_members(const cluster::Membership& before, const discovery::PeerGetter& ask);

}  // namespace datadir
