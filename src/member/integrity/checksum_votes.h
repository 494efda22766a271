// The checksums that members exchange on the peer port, and what they prove about one member. Pure.
//
//   GET kChecksumsPage + the first index wanted, in hex [+ kDisputeQuery + the index of the dispute, in hex]
//
//   cluster id | member id | first index | revision | standing | one checksum per entry      big-endian
//        8           8            8            8          4            4 each
//
// The version in the path changes whenever what the checksums cover does.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/ids.h"
#include "member/integrity/applied_checksums.h"

namespace member {

inline constexpr std::string_view kChecksumsPage = "/members/checksums/v2/";
// Tells the member that is asked that the sender's data differs from its own.
inline constexpr std::string_view kDisputeQuery = "?disputed=";

// What a member's word counts for. The values are sent.
enum class Standing : uint32_t {
  kWitness = 0,
  kCopy = 1,      // its store came from another member, so its agreement with that member proves nothing
  kDiverged = 2,  // a majority has outvoted it
};

struct ChecksumReport {
  ChecksumRun run;
  int64_t revision = 0;  // of its store
  Standing standing = Standing::kWitness;
};
std::string encode_checksums(uint64_t cluster_id, base::NodeId member, const ChecksumReport& report);
// nullopt: malformed, or from another member than the one asked.
std::optional<ChecksumReport> decode_checksums(uint64_t cluster_id, base::NodeId member, std::string_view body);

// What another voter answered.
struct VoterChecksums {
  base::NodeId id;
  bool reachable = false;
  std::optional<ChecksumReport> report;  // nullopt although reachable: it keeps no checksums
};

// The members that have the same data as this one, and the values of those that differ. Copies are in neither.
class Votes {
 public:
  // `voters`: all of them. `own`: whether this member is a voter and no copy.
  Votes(size_t voters, bool own) : voters_(voters), for_(own ? 1 : 0) {}

  void add(Standing standing, uint32_t value, uint32_t own_value);
  bool has_majority() const { return 2 * for_ > voters_; }
  // A majority of the voters, and at least two, agree with each other and differ from this member.
  bool is_outvoted() const;
  // Whether `more` further votes could do that.
  bool may_be_outvoted(size_t more) const { return against_.size() + more >= votes_to_outvote(); }

 private:
  size_t votes_to_outvote() const;

  size_t voters_, for_;
  std::vector<uint32_t> against_;
};

struct ChecksumVerdict {
  std::optional<base::Index> outvoted_at;  // the first entry at which a majority differs from us
  std::optional<base::Index> disputed_at;  // the first entry at which a voter differs and no majority agrees with us
  base::Index undecided_from;              // later answers cannot change the verdict on the entries before this one
};
// `others`: all voters except this member.
ChecksumVerdict judge_checksums(const ChecksumRun& own, bool is_voter, bool is_copy, const std::vector<VoterChecksums>& others);

enum class Agreement { kUnknown, kAgrees, kDiffers };
// Over the entries that both have.
Agreement compare_checksums(const ChecksumRun& a, const ChecksumRun& b);

}  // namespace member
