// The members' activity (member/activity) over HTTP: this member's own on the peer port, and all of them for the console.
// Owner: core loop.
#pragma once

#include <cstddef>
#include <memory>

#include "rpc/local_call.h"
#include "rpc/server.h"
#include "web/http_access.h"

namespace cluster {
class Membership;
}

namespace member {
class Access;
class ActivityRecorder;
struct Environment;
}  // namespace member

namespace web {

class ActivityPages {
 public:
  static constexpr size_t kCollectionsMax = 32;  // in progress; further requests get 429

  struct Parts {
    const member::Environment& environment;
    const cluster::Membership& membership;
    member::Access& access;
    member::ActivityRecorder& recorder;
  };
  // This outlives the calls.
  explicit ActivityPages(const Parts& parts) : parts_(parts) {}

  // Returns false, without responding, if the call is not for member::kActivityPage.
  bool serve_peer(const std::shared_ptr<rpc::HttpCall>& call);
  // A historypb.ClusterHistory as JSON, for a caller whom `services` allow to call Browse/Members. `headers` are added to the
  // response.
  void serve_cluster(rpc::LocalCalls& services, const std::shared_ptr<rpc::HttpCall>& call, const Target& target,
                     const rpc::Metadata& headers);

 private:
  const Parts parts_;
  size_t collections_ = 0;
};

}  // namespace web
