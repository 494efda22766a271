// The member rows in a snapshot from etcd 3.5 or 3.6 need not be its members (old_tools.h), and 3.5.0 to 3.5.19 never update a
// row, which then lacks its client URLs and has the peer URLs that it was added with. Raft's configuration and the v2 store,
// which come with the snapshot, are right.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "cluster/membership.h"
#include "io/disk.h"
#include "raft/types.h"
#include "storage/backend.h"

namespace datadir {

// Replaces the rows of all members, and of all removed ones.
base::Status replace_member_rows(storage::Backend& store, const std::vector<cluster::Member>& members,
                                 const std::vector<base::NodeId>& removed);

// The v2 store of etcd 3.5 forgets that a member is a learner when its peer URLs are updated. Raft's configuration does not.
void mark_learners(const raft::ConfState& state, std::vector<cluster::Member>* members);

// Corrects the rows of a snapshot that was just installed from its .snap file, which is read only at those cluster versions.
// Blocking.
base::Status complete_member_rows(storage::Backend& store, io::Disk& disk, const std::string& snap_dir);
// Completes the rows that are missing or lack client URLs, from the JSON of a v2 store that may be older than they are.
// REQUIRES: `stored` has been recovered from `store`; it does not see the changes.
void complete_member_rows(storage::Backend& store, const cluster::Membership& stored, std::string_view v2_json);

}  // namespace datadir
