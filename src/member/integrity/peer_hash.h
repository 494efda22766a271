// Asks other members, Go etcd included, for their HashKV over the peer port. Owner: core loop. Source: wire-and-disk 3.8.
#pragma once

#include <string>
#include <vector>

#include "base/gather.h"
#include "base/status.h"
#include "cluster/member_client.h"
#include "member/maintenance/maintainer.h"
#include "peer/fetch.h"

namespace member {

// GET /members/hashkv. `revision` 0: the current one.
peer::Question hash_question(uint64_t cluster_id, int64_t revision);
// Parses the response to that request. Errors: compacted, future revision and cluster ID mismatch, with the texts that clients
// get; otherwise the member's own text, or the error of the request.
base::Result<HashAnswer> parse_hash_answer(const base::Result<peer::Answer>& response);

// The revision at which to ask another member, for a comparison with `latest`, the answer for revision 0.
int64_t revision_to_compare(const HashAnswer& latest);
// Whether the answer to that shows the same data.
bool is_same_hash(const HashAnswer& latest, const HashAnswer& other);

// Sends that request and parses the response.
void fetch_hash(cluster::MemberClient& client, uint64_t cluster_id, const cluster::Member& member, int64_t revision,
                base::Duration timeout, base::Reply<base::Result<HashAnswer>> done);

struct PeerHash {
  cluster::Member member;
  base::Result<HashAnswer> answer;

  // Hashes of one revision cover the same rows only after the same compaction.
  bool is_comparable(const HashAnswer& own) const { return answer.ok() && answer->compact_revision == own.compact_revision; }
  bool differs_from(const HashAnswer& own) const { return is_comparable(own) && answer->hash != own.hash; }
};
using PeerHashes = std::vector<PeerHash>;  // ascending by id

// Asks all other members that have a peer URL concurrently, learners too. If there are none, or `client` is null, `done` runs
// at once.
void fetch_hashes(cluster::MemberClient* client, const cluster::Membership& membership, int64_t revision,
                  base::Duration timeout, base::Reply<PeerHashes> done);

}  // namespace member
