// Compares this member's data with the voters that keep no checksums of applied entries: those of Go etcd. Owner: core loop.
//
// HashKV reads a Go member's whole database and blocks its writes meanwhile, so there are two kinds of round:
//   probe   every kInterval, if entries were applied. Reads each Go voter's revision from /metrics on its client port, or once
//           per compaction the hash that it has cached. A difference only starts a hash round.
//   hash    after kHashPauseMin, or kHashPauseFactor times as long as the last one took. Asks one Go voter, and the other
//           Go voters, one at a time, only if that one differs.
//
// Revisions are compared without stopping writes. The other member first does a linearizable read, and this member does one
// after the response, so a healthy member's revision lies between our revisions before and after.
//
// Invariant: as in divergence_monitor.h, only a majority of the voters, and at least two, that differ from this member in the
// same way can outvote it, and only Go voters count here. Any other difference is logged.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string_view>
#include <vector>

#include "cluster/membership.h"
#include "member/consensus.h"
#include "member/environment.h"
#include "member/maintenance/maintainer.h"
#include "peer/fetch.h"

namespace member {

class DivergenceMonitor;

// How another member's data relates to ours.
struct Comparison {
  enum class Kind { kUnknown, kEqual, kAhead, kBehind, kOtherHash };
  Kind kind = Kind::kUnknown;
  uint32_t hash = 0;  // theirs, for kOtherHash

  bool differs() const { return kind != Kind::kUnknown && kind != Kind::kEqual; }
  friend bool operator==(const Comparison&, const Comparison&) = default;
};

// `theirs.current_revision` was read while our revision rose from `before` to `after`. The hashes count only if both cover the
// same revisions; without `own`, equal revisions give kUnknown.
Comparison compare_with(const HashAnswer& theirs, const std::optional<HashAnswer>& own, int64_t before, int64_t after);
// Whether enough of the `voters` differ from us in the same way.
bool is_outvoted(const std::vector<Comparison>& others, size_t voters);
// The current revision on a metrics page. nullopt: it has none, or it is the page of another member.
std::optional<int64_t> revision_in_metrics(std::string_view page, base::NodeId member);

class GoComparison {
 public:
  static constexpr base::Duration kInterval = std::chrono::seconds(5);
  static constexpr base::Duration kProbeTimeout = std::chrono::seconds(5);
  static constexpr base::Duration kHashTimeout = std::chrono::minutes(10);
  static constexpr base::Duration kHashPauseMin = std::chrono::seconds(30);
  static constexpr int kHashPauseFactor = 200;
  static constexpr int kInconclusivePauseFactor = 20;
  // A client port that refuses us logs each attempt.
  static constexpr base::Duration kMetricsRetryPause = std::chrono::minutes(10);

  struct Parts {
    const Environment& environment;
    const cluster::Membership& membership;
    const mvcc::Store& store;
    Consensus& consensus;
    const DivergenceMonitor& divergence;
    Maintainer& maintainer;
    // Called once, with the last entry that was applied when the round began.
    std::function<void(base::Index)> on_outvoted;
  };

  explicit GoComparison(Parts parts) : parts_(std::move(parts)) {}

  void start();
  void stop();

 private:
  struct Round;
  using RoundPtr = std::shared_ptr<Round>;

  void check();
  void begin_hash_round(const RoundPtr& round);
  void visit_next(const RoundPtr& round);
  void request_hash(const RoundPtr& round, const cluster::Member& member);
  void request_revision(const RoundPtr& round, const cluster::Member& member);
  void compare(const RoundPtr& round, const HashAnswer& theirs);
  void record(const RoundPtr& round, Comparison comparison);
  void finish_probe(const Round& round);
  void finish_hash_round(const Round& round);

  const Parts parts_;
  const Environment& environment_ = parts_.environment;
  const cluster::Membership& membership_ = parts_.membership;
  const mvcc::Store& store_ = parts_.store;
  Consensus& consensus_ = parts_.consensus;

  base::TimerId timer_ = base::kNoTimer;
  bool stopped_ = false;
  bool running_ = false;
  base::Index probed_index_, hashed_index_;  // nothing new can differ while no later entry is applied
  int64_t probed_compaction_ = 0;
  base::Instant next_hash_at_{};
  size_t hash_rounds_ = 0;
  std::optional<base::NodeId> suspect_;  // a probe found it to differ
  std::set<base::NodeId> differing_;     // in their last hash round; their probes start no further one
  std::map<base::NodeId, base::Instant> metrics_retry_at_;
};

}  // namespace member
