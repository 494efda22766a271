// The health model: turns facts about the members into findings with remedies, and counts how many more failures the cluster
// can survive. `etcdctl doctor`, the console and the metrics behind packaging/monitoring/alerts.yml all use it; they differ
// only in how they collect the facts. Pure.
//
// Invariants:
//   - A fact that was not measured never produces a finding. At most it produces a note.
//   - Voters are counted by the rules of can-stop (operations/quorum_check.h).
//   - A remedy of several steps stands in the manual, and the advice names its section.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/status.h"
#include "browse.pb.h"
#include "rpc.pb.h"

namespace member {

// A URL that failed although its member runs.
struct AddressProblem {
  enum class Kind : uint8_t {
    kAdvertised,   // unreachable from the observer, as behind a mapped port
    kOtherMember,  // another member of this cluster answers at the advertised URL
    kEndpoint,     // the user named it
    kOtherCluster,
    kOtherLineage,  // the member there waits for a choice between two histories
    kPeer,          // unreachable from another member
  };
  Kind kind;
  uint64_t member_id;  // 0: unknown
  std::string url, error;
  browsepb::MemberState::ErrorCause cause = browsepb::MemberState::OTHER;
  uint64_t dialer_id = 0;  // with kPeer: the member that tried
};

// The cause of a failed connection, in the form that a report carries to other processes.
browsepb::MemberState::ErrorCause error_cause(const base::Status& error);

struct ClusterFacts {
  std::vector<browsepb::MemberState> members;
  std::vector<etcdserverpb::AlarmMember> alarms;  // in addition to those in the members' statuses
  std::vector<AddressProblem> addresses;
  std::optional<base::Status> commit;  // the outcome of a request that was sent through the log
  // Committed before any of the statuses was read. Without it, the statuses must be from one moment.
  std::optional<uint64_t> committed_index;
  std::vector<browsepb::Certificate> observer_certificates;  // with which the observer logs in
  int64_t unix_s = 0;
  std::string observer = "this machine";  // whose clock the members' clocks are compared with
};

browsepb::HealthReport assess_health(const ClusterFacts& facts);

// The newest revision that all members have, ignoring lagging ones; 0: fewer than two members run.
int64_t revision_to_compare(const std::vector<browsepb::MemberState>& members);

// By how much a remote clock is at least ahead (negative: behind), if it read `remote_ms` between the two local times.
int64_t clock_ahead_ms(int64_t remote_ms, int64_t sent_ms, int64_t received_ms);

}  // namespace member
