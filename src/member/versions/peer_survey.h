// What this member knows about the other members' versions, and how old that is. It is the only part of a running member that
// requests /version, so each answer serves all rules that depend on it. It has no schedule: each caller says how old a fact may
// be. Owner: core loop.
//
// Invariant: a fact replaces a request only if the member has been connected without a break since before it was asked, and no
// request to it has failed since. A member changes its version only by restarting, which breaks its connections.
#pragma once

#include <map>
#include <vector>

#include "base/clock.h"
#include "base/gather.h"
#include "base/ids.h"
#include "base/status.h"
#include "cluster/membership.h"
#include "discovery/bootstrap.h"
#include "member/environment.h"

namespace member {

struct VersionAnswer {
  base::NodeId member;
  int http_status = 0;  // 0: it did not respond
  base::Result<discovery::PeerVersions> versions;
};

class PeerSurvey {
 public:
  struct Facts {
    discovery::PeerVersions versions;
    base::Instant as_of;        // when the request was sent
    bool is_confirmed = false;  // no request has failed since
  };

  // Both outlive this.
  PeerSurvey(const Environment& environment, const cluster::Membership& membership)
      : environment_(environment), membership_(membership) {}

  // A member that does not answer keeps its last facts. So does a removed one, until the next ask_all().
  const std::map<base::NodeId, Facts>& facts() const { return facts_; }

  // Always sends a request. REQUIRES: the environment has a member client.
  void ask(const cluster::Member& member, base::Duration timeout, base::Reply<VersionAnswer> done);
  // An answer for each other member, sorted by id; none without a member client. Facts that are younger than `age_max` replace
  // requests. `done` may run before this returns.
  void ask_all(base::Duration age_max, base::Duration timeout, base::Gathered<VersionAnswer> done);

 private:
  bool is_current(base::NodeId id, base::Duration age_max) const;
  void record(const VersionAnswer& answer, base::Instant sent);

  const Environment& environment_;
  const cluster::Membership& membership_;
  std::map<base::NodeId, Facts> facts_;
};

}  // namespace member
