// Collects the facts for `etcdctl doctor`. It asks every member directly, at the given endpoints and at the advertised client
// URLs, and fills the gaps with what the members know about each other. It works with Go etcd members and without a quorum.
#pragma once

#include "member/observe/health_model.h"
#include "modes/ctl/session.h"

namespace ctl {

struct SurveyFacts : member::ClusterFacts {
  std::map<uint64_t, std::string> compilers;  // by member id, from the metrics
};

// Fails only if no endpoint yields a member list, and the facts do not say why.
Exit survey_cluster(const Setup& setup, bool compare_data, SurveyFacts& facts);

}  // namespace ctl
