// The documents at /v2/stats/self, /leader and /store, which v2 clients read to find the leader. Counters cover the requests
// that this member has served since it started. etcd's append counts, rates and follower latencies are not measured and left
// out; /metrics has the peer traffic. Owner: core loop. Source: etcd 3.5 server/etcdserver/api/v2stats.
#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "base/ids.h"
#include "cluster/membership.h"
#include "etcdserver.pb.h"

namespace web {

class V2Stats {
 public:
  explicit V2Stats(int64_t now_ns) : started_ns_(now_ns), leader_since_ns_(now_ns) {}

  void observe_leader(base::NodeId leader, int64_t now_ns);
  void count_read(bool succeeded);
  void count_write(const etcdserverpb::Request& request, bool succeeded);

  std::string self_json(const cluster::Membership& membership, const std::string& name, int64_t now_ns) const;
  // REQUIRES: this member is the leader.
  static std::string leader_json(const cluster::Membership& membership);
  std::string store_json(uint64_t expired, size_t watchers) const;

 private:
  const int64_t started_ns_;
  base::NodeId leader_;
  int64_t leader_since_ns_;
  std::map<std::string, uint64_t> counts_;  // by the name of the JSON field
};

}  // namespace web
