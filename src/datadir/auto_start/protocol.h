// The JSON messages that members with --initial-cluster-state auto exchange on the peer port. Pure.
//
//   GET  /members/auto        a Report; a member that has data sends its X-PeerURLs
//   POST /members/auto/join   a JoinRequest; 200: one step was made, or none is left; otherwise the reason as text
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
#include "datadir/bootstrap.h"
#include "datadir/lineage.h"

namespace datadir::auto_start {

inline constexpr std::string_view kReportPath = "/members/auto";
inline constexpr std::string_view kJoinPath = "/members/auto/join";
inline constexpr base::Duration kReportTimeout = std::chrono::seconds(2);
inline constexpr size_t kJoinRequestBytesMax = 16 << 10;

inline bool is_enabled(const cluster::Config& config) { return config.initial_cluster_state == "auto"; }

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
  std::string token_digest;
  uint64_t cluster_id = 0;  // 0: none, or unknown

  // With a sound log. Earlier releases send `term` only while they run, and not the others.
  base::Term term;
  base::Term last_term;  // of the last entry
  base::Index last_index;
  Lineage lineage;

  std::string superseded;  // kHasData only: why its data must not run again; empty if it may

  // kEmpty only
  std::string founders_digest;
  // Of the cluster that it agrees to found; of a member that was restored alone, the cluster that it will join. 0: none.
  uint64_t proposed_cluster_id = 0;

  // kRunning only: its local view, which may be outdated. With a sound log, kHasData has the other `members` that it names.
  base::NodeId leader;
  std::vector<cluster::Member> members;  // ascending by id
  std::set<base::NodeId> removed;
  base::Term applied_term;                           // of the last entry that `members` and `removed` reflect
  std::map<base::NodeId, base::Index> acknowledged;  // leader only: the last entry that each member has stored in `term`

  friend bool operator==(const Report&, const Report&) = default;
};

struct JoinRequest {
  uint64_t cluster_id = 0;
  std::string token_proof;
  cluster::Member member;  // id, name and peer URLs
};

// A report shows token_digest() to anyone who asks. A join needs token_proof(), which cannot be computed from it.
std::string token_digest(std::string_view token);
std::string token_proof(std::string_view token);
std::string founders_digest(const net::UrlsMap& founders);

// Parsers give kInvalidArgument if a field is missing or malformed.
std::string to_json(const Report& report);
base::Result<Report> parse_report(std::string_view json);
std::string to_json(const JoinRequest& request);
base::Result<JoinRequest> parse_join_request(std::string_view json);
// For the file in which a member saves the result of its wait.
std::string to_json(const Bootstrap& bootstrap);
base::Result<Bootstrap> parse_bootstrap(std::string_view json);

bool share_url(const std::vector<std::string>& a, const std::vector<std::string>& b);

}  // namespace datadir::auto_start
