// Validation of log entries. An entry holds a v3 request, or one of the two requests that members up to 3.5 wrote in the v2
// format. Anything else is corruption. Pure. Source: etcd server/internal/legacyv2, etcdserver/apply/apply.go.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "raft/types.h"
#include "wire/canonical.h"

namespace member {

// Whether every member could apply this entry; one that cannot be applied stops all members permanently. For proposals from
// other members, before they enter the log.
bool can_apply(const raft::Entry& entry);

// Rewrites a proposal from another member in the canonical encoding: Go etcd forwards the unknown fields of its clients.
// False: it has no such encoding, and must not enter the log. REQUIRES: can_apply(entry).
bool canonicalize(raft::Entry& entry, wire::UnknownFields unknown);

// Whether a follower may acknowledge this entry before the leader has applied it (wire-and-disk 4.12). That holds for writes of
// keys and for lease grants. The leader answers from its own state about revoked leases, permissions and alarms.
bool may_precede_leader(const raft::Entry& entry);

// Whether the bytes are a valid InternalRaftRequest, down to the last field. Slow: for entries that look suspicious.
bool is_well_formed(std::string_view data);
// Whether the code that applies `request`, which was parsed from `data`, can decode its body. Slow too.
bool is_decodable(std::string_view data, const wire::InternalRequest& request);

// How members up to 3.5 publish the cluster version, and their own name and client URLs.
struct LegacyRequest {
  uint64_t id = 0;
  std::string method, path, value;

  // Whether it is one of those two; no supported version writes any other.
  bool is_metadata() const;
  // The member that the path names; nullopt: the request sets the cluster version.
  std::optional<base::NodeId> member() const;
  std::string text() const;  // as etcd logs it
};
std::optional<LegacyRequest> parse_legacy_request(std::string_view data);

}  // namespace member
