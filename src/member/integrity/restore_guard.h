// Protects the store of a restored member until it has begun its log. The cluster that the snapshot was taken from may have the
// same ids and the same first entries, and the rest of its log would be applied a second time. So unless the lineages settle
// it, the sender of a message is first asked about its data. Owner: core loop.
//
//   has it passed the restored state?   has it seen this member run?
//   no                                                                  another history: nothing is taken
//   yes                                 no                              restored from the same snapshot: all is taken
//   yes                                 yes                             the snapshot's own cluster: only its snapshot is taken
#pragma once

#include <map>
#include <optional>

#include "cluster/membership.h"
#include "member/consensus.h"
#include "member/environment.h"
#include "member/maintenance/maintainer.h"
#include "raft/types.h"

namespace member {

class RestoreGuard {
 public:
  enum class Sender { kUnknown, kOtherLineage, kRestoredAlike, kSource };

  // All references outlive this. `revision` and `last_index` are those of the restored member.
  RestoreGuard(const Environment& environment, const cluster::Membership& membership, const Consensus& consensus,
               Maintainer& maintainer, int64_t revision, base::Index last_index)
      : environment_(environment),
        membership_(membership),
        consensus_(consensus),
        maintainer_(maintainer),
        revision_(revision),
        last_index_(last_index) {}

  // The last result. Asks again from time to time, because that member may be restored next.
  Sender classify(base::NodeId id);
  bool accepts(const raft::Message& message);

 private:
  struct Peer {
    Sender sender = Sender::kUnknown;
    base::Instant next_question_at{};
    std::optional<bool> has_seen_us;  // when the hashes were compared, which reads both stores
  };

  void ask(const cluster::Member& member);
  void compare_hashes(const cluster::Member& member, bool has_seen_us);
  void finish(base::NodeId id, Sender sender);

  const Environment& environment_;
  const cluster::Membership& membership_;
  const Consensus& consensus_;
  Maintainer& maintainer_;
  const int64_t revision_;
  const base::Index last_index_;
  std::map<base::NodeId, Peer> peers_;
  base::Term refused_term_;  // its leader would send entries instead of a snapshot
};

}  // namespace member
