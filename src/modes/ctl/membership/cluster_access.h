// etcdctl's access to a cluster whose members come and go. It uses one member at a time and switches to the next after a
// failure: first the given endpoints, then the client URLs that the members advertise. It stays with the first cluster that
// responds. All calls block.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "browse.pb.h"
#include "modes/ctl/session.h"

namespace ctl {

class ClusterAccess {
 public:
  // `setup` outlives this.
  explicit ClusterAccess(const Setup& setup);
  ~ClusterAccess();
  ClusterAccess(const ClusterAccess&) = delete;
  ClusterAccess& operator=(const ClusterAccess&) = delete;

  // The members and their fitness now. A member of ours checks the others over their peer ports. With Go etcd, this program
  // checks each member at its client URLs. Fails if no endpoint has a leader.
  base::Result<browsepb::FitnessResponse> survey();
  // Sends a change to the member that gave the last survey. REQUIRES: that survey succeeded.
  base::Status change(const char* method, const google::protobuf::MessageLite& request,
                      google::protobuf::MessageLite& response);
  base::Status move_leader(const etcdserverpb::Member& leader, uint64_t to);

 private:
  class EndpointClient;
  base::Status survey_at(EndpointClient& endpoint_client, browsepb::FitnessResponse& cluster);
  base::Status survey_directly(EndpointClient& endpoint_client, browsepb::FitnessResponse& cluster);
  std::string problem_at(const std::string& url, browsepb::MemberFitness& fitness,
                         const etcdserverpb::StatusResponse& reference);

  const Setup& setup_;
  std::vector<std::string> endpoints_;
  size_t current_ = 0;                      // in endpoints_
  std::unique_ptr<EndpointClient> client_;  // to that endpoint; null: not connected
  uint64_t cluster_id_ = 0;                 // 0: not known yet
};

}  // namespace ctl
