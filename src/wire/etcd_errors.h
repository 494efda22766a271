// The errors of etcd's API that this program reacts to. Their gRPC codes are ambiguous, and the server may be Go etcd, so only
// the text identifies them. Compare such texts through this table and nowhere else. Pure; any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/status.h"

namespace wire {

struct EtcdError {
  enum class Match : uint8_t { kWhole, kEnd, kAnywhere };

  std::string_view text;
  Match match = Match::kWhole;

  bool matches(std::string_view error) const;
  bool matches(const base::Status& status) const { return matches(status.text()); }
};

namespace etcd_errors {

inline constexpr EtcdError kNoLeader{"etcdserver: no leader"};
inline constexpr EtcdError kNotForLearner{"etcdserver: rpc not supported for learner"};
inline constexpr EtcdError kTooManyRequests{"etcdserver: too many requests"};
inline constexpr EtcdError kCompacted{"etcdserver: mvcc: required revision has been compacted"};
inline constexpr EtcdError kFutureRevision{"etcdserver: mvcc: required revision is a future revision"};
inline constexpr EtcdError kNoSpace{"etcdserver: mvcc: database space exceeded"};
inline constexpr EtcdError kLeaseExists{"etcdserver: lease already exists"};
inline constexpr EtcdError kLeaseNotFound{"etcdserver: requested lease not found"};
inline constexpr EtcdError kAuthNotEnabled{"etcdserver: authentication is not enabled"};
inline constexpr EtcdError kPermissionDenied{"etcdserver: permission denied"};
inline constexpr EtcdError kUserExists{"etcdserver: user name already exists"};
inline constexpr EtcdError kRoleExists{"etcdserver: role name already exists"};
inline constexpr EtcdError kTooManyLearners{"etcdserver: too many learner members in cluster"};
inline constexpr EtcdError kLearnerNotReady{"etcdserver: can only promote a learner member which is in sync with leader"};

// A watch's cancel reason has these after "rpc error: code = ... desc = ".
inline constexpr EtcdError kInvalidToken{"etcdserver: invalid auth token", EtcdError::Match::kEnd};
inline constexpr EtcdError kAuthRevisionOld{"etcdserver: revision of auth store is old", EtcdError::Match::kEnd};
inline constexpr EtcdError kUserEmpty{"etcdserver: user name is empty", EtcdError::Match::kEnd};

// These come with other prefixes, or with details after them.
inline constexpr EtcdError kAnyPermissionDenied{"permission denied", EtcdError::Match::kAnywhere};
inline constexpr EtcdError kUserNotFound{"user name not found", EtcdError::Match::kEnd};
inline constexpr EtcdError kAuthFailed{"invalid user ID or password", EtcdError::Match::kAnywhere};
inline constexpr EtcdError kTooManyOperations{"too many operations", EtcdError::Match::kAnywhere};
inline constexpr EtcdError kRequestTooLarge{"request is too large", EtcdError::Match::kAnywhere};
inline constexpr EtcdError kMessageTooLarge{"message larger than max", EtcdError::Match::kAnywhere};
// Of a prefix quota: any limit, and its write rate.
inline constexpr EtcdError kPrefixQuotaExceeded{"etcdserver: quota exceeded for prefix", EtcdError::Match::kAnywhere};
inline constexpr EtcdError kWriteRateExceeded{" bytes per second", EtcdError::Match::kEnd};

}  // namespace etcd_errors

// The API puts this before most errors. Go etcd's logs, peer pages and offline tools show some of them without it.
inline constexpr std::string_view kServerPrefix = "etcdserver: ";
std::string_view without_server_prefix(std::string_view error);
// Removes the prefix only from the errors of the store: "etcdserver: mvcc: ..." becomes "mvcc: ...".
std::string_view without_server_prefix_if_mvcc(std::string_view error);

// Reads "rpc error: code = X desc = Y", which is how a watch's cancel reason carries an error. nullopt: it has another form.
std::optional<base::Status> parse_rpc_error(std::string_view text);

// One of the errors of Maintenance.Status, which reports a member's problems only as text.
struct StatusProblem {
  enum class Kind : uint8_t {
    kOther,
    kNoLeader,
    kAlarm,               // of any member: "memberID:7 alarm:CORRUPT"; detail: "CORRUPT"
    kDiverged,            // detail: "log index 9", or empty
    kDisputed,            // detail: the same
    kIncompatibleMember,  // detail: why
  };
  Kind kind = Kind::kOther;
  std::string detail;
  uint64_t member_id = 0;  // that an alarm names

  bool is_corrupt_alarm_of(uint64_t id) const { return kind == Kind::kAlarm && detail == "CORRUPT" && member_id == id; }
};
inline constexpr std::string_view kDivergedPrefix = "data diverged: ", kDisputedPrefix = "data disputed: ";
inline constexpr std::string_view kIncompatibleMemberPrefix = "incompatible member: ";
StatusProblem parse_status_problem(std::string_view error);

}  // namespace wire
