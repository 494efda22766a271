// The JSON messages that members with --initial-cluster-state auto exchange on the peer port. Pure.
//
//   GET  /members/auto        a Report; a member that has data sends its X-PeerURLs
//   POST /members/auto/join   a JoinRequest; 200: it was added, or is listed already; otherwise the reason as text
//
// Members without the flag, and Go etcd, answer both with 404.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/ids.h"
#include "base/status.h"
#include "cluster/config.h"
#include "cluster/membership.h"
#include "datadir/lineage.h"
#include "discovery/bootstrap.h"

namespace recovery {

inline constexpr std::string_view kReportPath = "/members/auto";
inline constexpr std::string_view kJoinPath = "/members/auto/join";
inline constexpr std::string_view kMembersPath = "/members";  // served by every member
inline constexpr base::Duration kReportTimeout = std::chrono::seconds(2);
inline constexpr size_t kJoinRequestBytesMax = 16 << 10;

struct Report {
  enum class State {
    kEmpty,    // waits, and its volume has never held data
    kHasData,  // waits or is about to start, and its volume holds data, usable or not
    kRunning,
    kPlain,  // runs without `auto`; built from its answer to GET /members, so only `cluster_id` and `members` are set
  };
  State state = State::kHasData;
  base::NodeId id;
  std::string name;
  std::vector<std::string> peer_urls;  // as advertised
  std::string token_digest, founders_digest;
  uint64_t cluster_id = 0;           // 0: it has no log that could run
  uint64_t proposed_cluster_id = 0;  // kEmpty: the cluster that it agrees to found; 0: none

  // With a sound log.
  base::Term term;
  base::Term last_term;  // of the last entry
  base::Index last_index;
  base::Index last_write;  // kHasData: no later entry is a client's write
  int64_t revision = 0;
  datadir::Lineage lineage;
  std::string gave_way;  // kHasData: why it lets the others run: another history, or the original of its data

  // kRunning only: its local view, which may be outdated. With a sound log, kHasData has the other `members` that it names.
  base::NodeId leader;
  std::vector<cluster::Member> members;  // ascending by id
  std::set<base::NodeId> removed;
  std::set<base::NodeId> awaited;  // joiners whose predecessor it has removed: only it knows that their address was listed
  std::map<base::NodeId, base::Index> acknowledged;  // leader only: the last entry that each member has stored in `term`

  bool runs() const { return state == State::kRunning || state == State::kPlain; }
  bool serves() const { return leader != base::kNoNode; }
  const cluster::Member* find(base::NodeId member) const;
  const cluster::Member* find_at(const std::vector<std::string>& urls) const;
  // A member also asks at its own address, and copies of a volume have the same id.
  bool is_same_process(const Report& other) const;
  friend bool operator==(const Report&, const Report&) = default;
};

// A founder, including this member, or another address that belongs to a cluster.
struct Contact {
  std::string founder_name;  // empty: not a founder
  std::vector<std::string> urls;
  base::Result<Report> answer = base::Status(base::Code::kUnavailable, "not asked yet");

  std::string label() const;
};

struct JoinRequest {
  uint64_t cluster_id = 0;
  std::string token_proof;
  std::string address_proof;
  cluster::Member member;  // id, name and peer URLs
};

// A report shows token_digest() to anyone who asks. A join needs token_proof(), which cannot be computed from it.
std::string token_digest(std::string_view token);
std::string token_proof(std::string_view token);
// An address that the membership does not list needs this too. A waiting member may send its request to anyone who claims to be
// a cluster, so the proof holds only for one cluster and joiner.
std::string address_proof(std::string_view token, uint64_t cluster_id, const cluster::Member& joiner);
std::string founders_digest(const net::UrlsMap& founders);

// Parsers give kInvalidArgument if a field is missing or malformed.
std::string to_json(const Report& report);
base::Result<Report> parse_report(std::string_view json);
base::Result<Report> plain_report(const peer::Answer& answer);  // to GET kMembersPath
std::string to_json(const JoinRequest& request);
base::Result<JoinRequest> parse_join_request(std::string_view json);

bool share_url(const std::vector<std::string>& a, const std::vector<std::string>& b);
// The same, whatever the schemes are.
bool share_address(const std::vector<std::string>& a, const std::vector<std::string>& b);

}  // namespace recovery
