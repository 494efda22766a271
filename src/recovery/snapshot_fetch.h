// Fetches a database from another member for a repair. Our members serve it on their peer port, with or without a quorum. Go
// etcd is asked through Maintenance.Snapshot on its client port, which authentication may forbid. Blocking.
#pragma once

#include <string_view>

#include "client/client.h"
#include "cluster/config.h"
#include "cluster/member_proof.h"
#include "peer/dialer.h"
#include "recovery/store_repair.h"

namespace recovery {

// GET on the peer port, followed by the lowest acceptable applied index in hex. The headers X-Etcd-Cluster-ID and
// X-Server-From must name the cluster and one of its members, and the caller needs a peer certificate or a member's proof. The
// response has the sender's term in kRepairTermHeader, in hex, and a snapshot file as its body: a bbolt database and its
// SHA-256 digest. A removed member gets 410 with kRemovedText.
inline constexpr std::string_view kRepairSnapshotPage = "/members/snapshot/v1/";
inline constexpr std::string_view kRemovedText = "this member was removed from the cluster";
inline constexpr std::string_view kRepairTermHeader = "x-raft-term";
// The body begins with one kRepairFiller for each step in which the sender measures its store, so that a slow sender is not
// silent. A database begins with a zero byte.
inline constexpr char kRepairFiller = '.';

// `config` and `disk` outlive the result.
FetchSnapshot fetch_from_peers(const cluster::Config& config, io::Disk& disk, peer::DialOptions dial_options,
                               cluster::MemberProofs proofs);

}  // namespace recovery
