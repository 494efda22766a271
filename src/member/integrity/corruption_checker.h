// etcd's optional corruption checks, which compare HashKV over the peer ports and therefore include Go members: before serving
// (feature InitialCorruptCheck), periodically (--corrupt-check-time), and at compacted revisions (feature CompactHashCheck). On
// a mismatch the leader raises the CORRUPT alarm through the log, and a starting member exits.
// See also divergence_monitor.h. Owner: core loop. Source: wire-and-disk 3.8, 6.8.
#pragma once

#include <functional>
#include <optional>
#include <set>
#include <vector>

#include "base/ids.h"
#include "base/loop.h"
#include "base/status.h"
#include "cluster/config.h"
#include "cluster/membership.h"
#include "member/consensus.h"
#include "member/integrity/peer_hash.h"
#include "member/maintenance/maintainer.h"
#include "mvcc/hash_cache.h"

namespace member {

// --- verdicts: pure, except that they log their evidence ---

// The one member to blame after a full check, if any. `before`: our hash, at whose revision the peers were asked. `after`: our
// hash once we have applied all that any of them had.
std::optional<base::NodeId> judge_full_check(base::NodeId self, const HashAnswer& before, const PeerHashes& peers,
                                             const HashAnswer& after);

struct CompactionVerdict {
  bool is_confirmed = false;      // all members have the same hash
  std::set<base::NodeId> blamed;  // those that differ from the majority; kNoNode if hashes differ and none has a majority
};
CompactionVerdict judge_compaction_hashes(base::NodeId self, const HashAnswer& own, const PeerHashes& peers);

// --- the checks ---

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
  void stop();   // abandons running checks

 private:
  void schedule_full_check(base::Instant last_due);
  void run_full_check(Done done);
  void finish_full_check(const HashAnswer& before, const PeerHashes& peers, Done done);
  void schedule_compaction_check();
  // Compares `hashes` from the last to the first, until one gives a verdict. `rounds`: how many were compared before.
  void compare_compactions(std::vector<mvcc::KeyHash> hashes, size_t rounds);

  // These two call nothing back after stop().
  void hash_store(Done failed, base::Reply<HashAnswer> done);
  void ask_peers(const HashAnswer& own, base::Reply<PeerHashes> done);
  void blame(base::NodeId id);

  const cluster::Config& config_;
  const Environment& environment_;
  const cluster::Membership& membership_;
  const mvcc::Store& store_;
  Maintainer& maintainer_;
  Consensus& consensus_;
  base::TimerId full_timer_ = base::kNoTimer, compaction_timer_ = base::kNoTimer;
  int64_t confirmed_revision_ = 0;  // of the latest compaction at which all members agreed
  bool stopped_ = false;
};

}  // namespace member
