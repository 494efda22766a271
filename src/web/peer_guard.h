// Keeps strangers away from the routes of the peer port that Go etcd lacks, when no peer certificate does. The caller must be
// the process at an address that the membership lists (cluster/member_proof.h). To a caller without a proof, these routes do
// not exist. Owner: core loop.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "base/ids.h"
#include "cluster/member_proof.h"
#include "member/components.h"
#include "peer/fetch.h"
#include "rpc/server.h"

namespace web {

// Answers a request for cluster::kProofPage. Returns false, without responding, for any other.
bool serve_proof(const cluster::MemberProofs& proofs, rpc::HttpCall& call);

class PeerGuard {
 public:
  using Call = std::shared_ptr<rpc::HttpCall>;

  // `parts` outlives this.
  explicit PeerGuard(const member::Components& parts) : parts_(parts) {}

  // Whether the caller must be a member. While anyone may use the client port, it shows the same facts.
  bool is_for_members(const rpc::HttpRequest& request) const;
  // Runs `serve` if the caller is a member, and otherwise refuses the call. Either may happen later.
  void admit_member(const Call& call, std::function<void()> serve);

 private:
  struct Waiting {
    Call call;
    std::function<void()> serve;
  };
  struct Sender {
    std::string digest;            // as its peer URL last answered
    std::vector<Waiting> waiting;  // not empty while that URL is being asked
  };
  void on_digest(base::NodeId id, const base::Result<peer::Answer>& answer);

  const member::Components& parts_;
  std::map<base::NodeId, Sender> senders_;
};

}  // namespace web
