// Detects that this member's data differs from the other members'. Each member judges only itself, by requests to the others'
// peer ports; nothing goes through the log. Members that do not serve kChecksumsPage, such as Go etcd, are not compared.
//
//   every kInterval, if entries were applied   compare their checksums (applied_checksums.h)
//   once after a start or a snapshot           compare HashKV, which covers the values that were already in the store
//
// Invariant: a member is declared diverged only if a majority of the voters, and at least two, agree with each other and differ
// from it. Any other difference is reported as a dispute and changes nothing. The verdict lasts until the store is
// replaced (repair/self_repair.h). Owner: core loop.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "cluster/membership.h"
#include "member/applied_checksums.h"
#include "member/consensus.h"
#include "member/environment.h"
#include "member/maintenance/maintainer.h"
#include "peer/fetch.h"

namespace member {

// GET on the peer port, followed by the first index wanted, in hex. The version changes whenever what the checksums cover does.
// Response: cluster id, member id and first index (8 bytes each), then 4 bytes per entry, all big-endian.
inline constexpr std::string_view kChecksumsPage = "/members/checksums/v1/";
std::string encode_checksums(uint64_t cluster_id, base::NodeId member, const ChecksumRun& run);
// nullopt: malformed, or from another member than the one asked.
std::optional<ChecksumRun> decode_checksums(uint64_t cluster_id, base::NodeId member, std::string_view body);

// What another voter answered.
struct VoterChecksums {
  base::NodeId id;
  bool reachable = false;
  std::optional<ChecksumRun> run;  // nullopt although reachable: it keeps no checksums
};

struct ChecksumVerdict {
  std::optional<base::Index> outvoted_at;  // the first entry at which a majority differs from us
  std::optional<base::Index> disputed_at;  // the first entry at which a voter differs and no majority agrees with us
  bool confirmed = false;                  // on some entry a majority agrees with us, or all that have it do
  base::Index undecided_from;              // later answers cannot change the verdict on the entries before this one
};
// `others`: all voters except this member.
ChecksumVerdict judge_checksums(const ChecksumRun& own, bool is_voter, const std::vector<VoterChecksums>& others);

struct DivergenceState {
  enum class Kind { kNone, kDisputed, kDiverged };
  Kind kind = Kind::kNone;
  base::Index index;  // the first entry known to differ; for a HashKV mismatch, the last entry applied when it was hashed

  std::string text() const;  // for the errors of Status; empty for kNone
};

class DivergenceMonitor {
 public:
  static constexpr base::Duration kInterval = std::chrono::seconds(2);
  static constexpr base::Duration kChecksumsTimeout = std::chrono::seconds(2);
  static constexpr base::Duration kHashTimeout = std::chrono::minutes(10);
  // After an inconclusive HashKV comparison the pause doubles up to this, because each one reads the whole store.
  static constexpr base::Duration kHashPauseMax = std::chrono::minutes(10);

  class Owner {
   public:
    virtual void hash_kv(int64_t revision, std::function<void(const base::Result<HashAnswer>&)> done) = 0;
    // Called once.
    virtual void on_diverged() = 0;

   protected:
    ~Owner() = default;
  };

  // All arguments outlive this.
  DivergenceMonitor(const Environment& environment, const cluster::Membership& membership, const mvcc::Store& store,
                    const AppliedChecksums& checksums, const Consensus& consensus, Owner& owner);

  // Before the first entry is applied.
  void start();
  void stop();
  // An earlier run found that this store has diverged.
  void restore_verdict() { set_state({DivergenceState::Kind::kDiverged, checksums_.end() - 1}, "stored verdict"); }
  // A snapshot has replaced the store.
  void on_store_replaced();

  const DivergenceState& state() const { return state_; }
  bool has_diverged() const { return state_.kind == DivergenceState::Kind::kDiverged; }

 private:
  struct ChecksumRound;
  struct HashRound;
  // A revision at which keys existed. Without any, HashKV depends on how far a compaction has got.
  struct HashPoint {
    int64_t revision;
    base::Index index;
  };

  void schedule_check();
  void check();
  void request_checksums();
  void finish_checksums(const std::vector<VoterChecksums>& others);
  void request_hashes(HashPoint point);
  void finish_hashes(const HashRound& round);
  void set_state(DivergenceState state, const char* evidence);

  const Environment& environment_;
  const cluster::Membership& membership_;
  const mvcc::Store& store_;
  const AppliedChecksums& checksums_;
  const Consensus& consensus_;
  Owner& owner_;

  DivergenceState state_;
  base::TimerId timer_ = base::kNoTimer;
  bool stopped_ = false;

  base::Index undecided_from_;
  bool checksums_running_ = false;
  bool checksums_incomplete_ = false;    // a voter did not answer in the last round
  std::vector<base::NodeId> witnesses_;  // the voters that sent checksums in the last round

  bool hash_needed_ = false;
  bool hash_running_ = false;
  bool hash_suspect_ = false;  // the last comparison found a difference
  size_t hash_rounds_ = 0;
  std::optional<HashPoint> previous_point_;  // of the previous check(); the others have probably applied it by now
  base::Duration hash_pause_{0};
  base::Instant next_hash_at_{};
};

}  // namespace member
