// etcd's optional corruption checks, which compare HashKV over the peer ports and therefore include Go members: before serving
// (feature InitialCorruptCheck), periodically (--corrupt-check-time), and at compacted revisions (feature CompactHashCheck). On
// a mismatch the leader raises the CORRUPT alarm through the log, and a starting member exits. The verdicts are pure functions.
// See also divergence_monitor.h. Owner: core loop. Source: wire-and-disk 3.8, 6.8; etcd server/etcdserver/corrupt.go.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/gather.h"
#include "base/ids.h"
#include "base/loop.h"
#include "base/status.h"
#include "cluster/config.h"
#include "cluster/membership.h"
#include "member/consensus.h"
#include "member/maintenance/maintainer.h"
#include "mvcc/hash_cache.h"
#include "peer/fetch.h"

namespace member {

// One member's response to a request for the hash at a revision.
struct PeerHash {
  base::NodeId id;
  std::vector<std::string> endpoints;
  base::Result<HashAnswer> answer;
};

// GET /members/hashkv. `revision` 0: the current one.
peer::Question hash_question(uint64_t cluster_id, int64_t revision);
// Parses the response to that request. Errors: compacted, future revision and cluster ID mismatch, with the texts that clients
// get; otherwise the member's own text, or the error of the request.
base::Result<HashAnswer> parse_hash_answer(const base::Result<peer::Answer>& response);

// Counts and logs the members that have a different hash at the same compact revision.
int count_initial_mismatches(base::NodeId self, const HashAnswer& own, const std::vector<PeerHash>& peers);
// The member to blame, if any. `own` was taken before the peers were asked, `later` after this member had applied all that they
// had. Logs each mismatch.
std::optional<base::NodeId> judge_periodic(base::NodeId self, const HashAnswer& own, const HashAnswer& later,
                                           const std::vector<PeerHash>& peers);
// Compares with the hash that the leader cached at a compaction, and logs the result. Blames all members outside the majority,
// or member 0 if there is none. `conclusive`: all were compared or one is blamed; otherwise an older hash may show more.
struct CompactHashVerdict {
  bool conclusive = false;
  bool all_equal = false;  // and all were asked
  std::vector<base::NodeId> corrupt;
};
CompactHashVerdict judge_compact_hash(base::NodeId leader, const mvcc::KeyHash& own, const std::vector<PeerHash>& peers);

class CorruptionChecker {
 public:
  using Done = std::function<void(const base::Status&)>;
  // All arguments outlive this.
  CorruptionChecker(const cluster::Config& config, const Environment& environment, const cluster::Membership& membership,
                    const mvcc::Store& store, Maintainer& maintainer, Consensus& consensus);
  CorruptionChecker(const CorruptionChecker&) = delete;
  CorruptionChecker& operator=(const CorruptionChecker&) = delete;

  // Call before Node::start(). kDataLoss: other members hold different data. Unreachable members are ignored.
  void check_initially(Done done);
  void start();  // does nothing unless a check is enabled
  void stop();

 private:
  // Asks all other members. The answers are in member order.
  void ask_peers(int64_t revision, base::Reply<std::vector<PeerHash>> done);
  void ask_endpoint(const cluster::Member& member, size_t endpoint, int64_t revision, base::Reply<PeerHash> reply);
  void wait_periodic();
  void check_periodically(Done done);
  void wait_compact_hash();
  void check_compact_hashes();
  void check_next_compact_hash(std::shared_ptr<std::vector<mvcc::KeyHash>> hashes, size_t next);
  void finish_compact_hashes(size_t checked);
  void raise_alarm(base::NodeId corrupt);

  const cluster::Config& config_;
  const Environment& environment_;
  const cluster::Membership& membership_;
  const mvcc::Store& store_;
  Maintainer& maintainer_;
  Consensus& consensus_;
  base::TimerId periodic_timer_ = base::kNoTimer, compact_hash_timer_ = base::kNoTimer;
  base::Instant periodic_at_{};
  bool stopped_ = false;
  int64_t latest_revision_checked_ = 0;  // by compaction hash, on the whole cluster
};

}  // namespace member
