// Collects the facts for `etcdctl doctor`. It asks every member directly, at the given endpoints and at the advertised client
// URLs, and fills the gaps with what the members know about each other. It works with Go etcd members and without a quorum.
#pragma once

#include "member/observe/health_model.h"
#include "modes/ctl/session.h"

namespace ctl {

// Fails only if no endpoint yields a member list.
Exit survey_cluster(const Setup& setup, bool compare_data, member::ClusterFacts& facts);

}  // namespace ctl
