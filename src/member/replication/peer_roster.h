// Keeps the transport's list of peers equal to the cluster's membership. Owner: core loop.
#pragma once

#include <map>
#include <string>
#include <utility>
#include <vector>

#include "cluster/membership.h"
#include "member/environment.h"

namespace member {

class PeerRoster {
 public:
  // `contacts`: the members of the cluster that is being joined, as the bootstrap learned them.
  PeerRoster(const Environment& environment, const cluster::Membership& membership, std::vector<cluster::Member> contacts)
      : environment_(environment), membership_(membership), contacts_(std::move(contacts)) {}

  // To be called after each change of the membership.
  void sync();

 private:
  const Environment& environment_;
  const cluster::Membership& membership_;
  const std::vector<cluster::Member> contacts_;
  std::map<base::NodeId, std::vector<std::string>> peer_urls_;  // as the transport has them
};

}  // namespace member
