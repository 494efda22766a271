// Detects that this member's data differs from the other members'. Each member judges only itself, by requests to the others'
// peer ports; nothing goes through the log. Members that serve no checksums, such as Go etcd, are left to go_comparison.h.
//
//   every kInterval, if entries were applied   compare their checksums (applied_checksums.h, checksum_votes.h)
//   once after a start or a snapshot           compare HashKV, which covers the values that were already in the store
//
// Invariants:
//   - A member is declared diverged only if a majority of the voters, and at least two, agree with each other and differ from
//     it. That lasts until the store is replaced (repair/self_repair.h). Any other difference is a dispute.
//   - A dispute ends only if a majority agrees with this member, or if each opponent agrees, has diverged or was removed.
//   - A store that came from another member has no vote until it has agreed with all other voters, which Go members cannot
//   show.
//   - The store is sent to no other member while it is diverged, disputed, or not yet compared after a start.
//   - All three verdicts are files in the store's directory (datadir/verdict.h), written before they are reported.
// Owner: core loop.
#pragma once

#include <algorithm>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/gather.h"
#include "cluster/membership.h"
#include "datadir/markers.h"
#include "datadir/verdict.h"
#include "member/consensus.h"
#include "member/environment.h"
#include "member/integrity/applied_checksums.h"
#include "member/integrity/checksum_votes.h"
#include "member/maintenance/maintainer.h"
#include "peer/fetch.h"

namespace cluster {
struct Config;
}

namespace member {

struct DivergenceState {
  enum class Kind { kNone, kDisputed, kDiverged };
  Kind kind = Kind::kNone;
  base::Index index;  // the first entry known to differ; for a HashKV mismatch, the last entry applied when it was hashed

  std::string text() const;  // for the errors of Status; empty for kNone
};

class DivergenceMonitor {
 public:
  static constexpr base::Duration kInterval = std::chrono::seconds(2);
  static constexpr base::Duration kHurriedInterval = std::chrono::milliseconds(20);  // while a member waits for the store
  static constexpr base::Duration kChecksumsTimeout = std::chrono::seconds(2);
  static constexpr base::Duration kHashTimeout = std::chrono::minutes(10);
  // A silent member holds up snapshots for this long, plus twice the time of this member's own HashKV.
  static constexpr base::Duration kHashGrace = std::chrono::seconds(3);
  // After an inconclusive HashKV comparison the pause doubles up to this, because each one reads the whole store.
  static constexpr base::Duration kHashPauseMax = std::chrono::minutes(10);
  // Without a leader nothing can be compared. Snapshots for a repair wait this long for an election.
  static constexpr base::Duration kLeaderWaitMax = std::chrono::seconds(5);

  struct Parts {
    const cluster::Config& config;
    const Environment& environment;
    const cluster::Membership& membership;
    const mvcc::Store& store;
    const AppliedChecksums& checksums;
    const Consensus& consensus;
    Maintainer& maintainer;
    // This member refuses clients because a majority has another history.
    std::function<bool()> is_suspended;
    // Called once.
    std::function<void()> on_diverged;
    datadir::Marks::OfStore marks;  // at the start, which could not repair a diverged store
  };

  explicit DivergenceMonitor(Parts parts);

  // Before the first entry is applied.
  void start();
  void stop();
  // A snapshot is about to replace the store; it has done so.
  void on_snapshot_received() { copy_.set(std::string(datadir::kCopyVerdictText)); }
  void on_store_replaced();
  // Another member's data has differed from this one's since `index`.
  void on_dispute_notice(base::Index index);

  // The voters that were reached in the last round and keep no checksums.
  const std::vector<base::NodeId>& go_voters() const { return go_voters_; }
  void on_outvoted_by_go(base::Index index) { set_state({DivergenceState::Kind::kDiverged, index}, "comparison with Go etcd"); }

  const DivergenceState& state() const { return state_; }
  bool has_diverged() const { return state_.kind == DivergenceState::Kind::kDiverged; }
  bool is_copy() const { return copy_.holds(); }
  // The stored data has been compared, and the checksums of the entries since then equal that voter's.
  bool has_same_data(base::NodeId id) const;
  // Ok unless the store is diverged or disputed.
  base::Status check_verdict() const;
  // Ok if the store may be sent to another member now. If it only lacks a comparison, that is sped up.
  base::Status check_source();
  // The body of a response to a checksums page.
  std::string serve_checksums(base::Index from) const;

 private:
  struct HashReply;
  struct HashRound;
  // A voter that sent checksums in the last round, and has not diverged.
  struct Peer {
    Standing standing;
    Agreement checksums;
    int64_t revision;
  };
  // A revision at which keys existed. Without any, HashKV depends on how far a compaction has got.
  struct HashPoint {
    int64_t revision;
    base::Index index;
  };
  // A comparison goes on to the next step if one is inconclusive.
  enum class HashStep { kOnePeer, kAllPeers, kOlderRevision };

  base::Instant now() const { return environment_.loop.clock().now(); }
  base::Index last_index() const { return std::max(checksums_.end(), base::Index(1)) - 1; }
  bool shares_log() const;
  void load_verdict();
  void require_comparison(HashStep first);
  bool lacks_comparison() const;
  bool wants_hashes() const;
  void schedule_check();
  void check();
  void check_hashes();
  void request_checksums();
  void ask_for_checksums(base::NodeId id, base::Index from, base::Reply<VoterChecksums> reply);
  void finish_checksums(base::Index from, const std::vector<VoterChecksums>& others);
  void update_peers(const ChecksumRun& own, const std::vector<VoterChecksums>& others);
  std::vector<base::NodeId> hash_targets();
  void request_hashes(HashPoint point);
  void hash_own_store(const std::shared_ptr<HashRound>& round, int64_t revision, base::Reply<HashReply> reply);
  void ask_for_hash(base::NodeId id, int64_t revision, base::Reply<HashReply> reply);
  void finish_hashes(const HashRound& round, std::vector<HashReply> replies);
  std::optional<int64_t> older_revision(int64_t below) const;
  bool accept_agreement(const std::set<base::NodeId>& agreeing);
  bool has_vote() const { return !is_copy() && !membership_.is_learner(membership_.self()); }
  void dispute(base::Index index, const std::set<base::NodeId>& opponents, const char* evidence);
  void drop_opponents(const std::function<bool(base::NodeId)>& is_out);
  void set_state(DivergenceState state, const char* evidence);
  void save_verdict();

  const Parts parts_;
  const cluster::Config& config_ = parts_.config;
  const Environment& environment_ = parts_.environment;
  const cluster::Membership& membership_ = parts_.membership;
  const mvcc::Store& store_ = parts_.store;
  const AppliedChecksums& checksums_ = parts_.checksums;
  const Consensus& consensus_ = parts_.consensus;

  DivergenceState state_;
  std::set<base::NodeId> opponents_;  // of the dispute
  datadir::Verdict verdict_;          // holds state_ and opponents_
  datadir::Verdict copy_;
  base::TimerId timer_ = base::kNoTimer;
  bool stopped_ = false;

  base::Index store_from_;  // earlier checksums are those of a store that was replaced
  base::Index undecided_from_;
  bool checksums_running_ = false;
  bool checksums_incomplete_ = true;  // a voter did not answer in the last round
  std::map<base::NodeId, Peer> peers_;

  std::vector<base::NodeId> go_voters_;

  bool hash_needed_ = false;
  bool hash_running_ = false;
  bool hash_stalled_ = false;  // see kHashGrace
  HashStep hash_step_ = HashStep::kOnePeer;
  size_t hash_rounds_ = 0;
  std::optional<HashPoint> previous_point_;  // of the previous check(); the others have probably applied it by now
  base::Duration hash_pause_{0};
  base::Instant next_hash_at_{};
  base::Index noticed_dispute_;

  bool has_asked_ = false;     // a round of checksums has ended since the start
  bool has_compared_ = false;  // or tried every step with the current peers
  base::Instant hurry_until_{};
  std::optional<base::Instant> leaderless_since_;  // while a member waited for the store
};

}  // namespace member
