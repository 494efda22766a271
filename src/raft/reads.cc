// Linearizable reads (thesis 6.4, wire-and-disk 4.8 and 4.12). A read gets an index that covers every completed write. It is
// released once the leader is known to have still led after the read began, and that index is committed.
#include <algorithm>
#include <utility>

#include "raft/membership.h"
#include "raft/raft.h"

namespace raft {
namespace {

void insert_by_index(std::vector<roles::Read>& reads, roles::Read request) {
  const auto position = std::ranges::upper_bound(reads, request.index, {}, &roles::Read::index);
  reads.insert(position, std::move(request));
}

}  // namespace

void Raft::read(std::string context) { on_read_request(id(), std::move(context)); }

void Raft::on_read_request(NodeId asker, std::string context) {
  auto* leader = std::get_if<Leader>(&role_);
  if (leader == nullptr) {
    forward({.type = MessageType::kReadIndex, .from = asker, .entries = {make_entry(std::move(context))}});
  } else if (leader->reads.count() < roles::kWaitingReadsMax) {
    leader->reads.arrived.push_back({.asker = asker, .context = std::move(context)});
  }
}

void Raft::serve_reads(Leader& leader) {
  // Until it has committed an entry of its term, a leader does not know how far its predecessors committed.
  if (committed_ < leader.term_start) return;
  roles::LeaderReads& reads = leader.reads;
  release_committed_reads(reads.uncommitted);

  auto oldest = reads.unconfirmed.begin();
  for (; oldest != reads.unconfirmed.end() && is_confirmed(leader, *oldest); ++oldest) {
    on_read_confirmed(leader, std::move(*oldest));
  }
  reads.unconfirmed.erase(reads.unconfirmed.begin(), oldest);

  for (roles::Read& request : reads.arrived) {
    // A follower may have committed a promised entry and answered its client.
    request.index = std::max(committed_, leader.promises.given);
    // Only a heartbeat that is yet to be sent can confirm the read. All reads of a turn share it.
    request.round = reads.round + 1;
    if (is_confirmed(leader, request)) {
      on_read_confirmed(leader, std::move(request));
    } else {
      reads.unconfirmed.push_back(std::move(request));
    }
  }
  reads.arrived.clear();
}

bool Raft::is_confirmed(Leader& leader, const roles::Read& request) const {
  // The asker confirms its own read, and no other: it drops our response if it has reached a later term.
  if (is_quorum_with(request.asker)) return true;
  return is_quorum(members_, [&](NodeId voter) { return voter == id() || leader.peer(voter)->echoed_round >= request.round; });
}

// A promised entry can still be lost, so either the asker or the leader waits for its commit.
void Raft::on_read_confirmed(Leader& leader, roles::Read request) {
  if (request.index <= committed_) {
    answer_read(std::move(request), Index{});
  } else if (may_promise_to(request.asker)) {
    answer_read(std::move(request), leader.promises.given);
  } else {
    insert_by_index(leader.reads.uncommitted, std::move(request));
  }
}

void Raft::on_read_response(const Message& response) {
  auto* follower = std::get_if<Follower>(&role_);
  if (follower == nullptr) return;
  roles::Read request{.asker = id(), .context = std::string(response.entries.front().payload()), .index = response.index};
  if (response.commit == Index{}) return answer_read(std::move(request), Index{});
  on_promise(*follower, response.commit);
  if (follower->uncommitted_reads.size() < roles::kWaitingReadsMax) {
    insert_by_index(follower->uncommitted_reads, std::move(request));
  }
}

void Raft::release_committed_reads(std::vector<roles::Read>& reads) {
  auto lowest = reads.begin();
  for (; lowest != reads.end() && lowest->index <= committed_; ++lowest) answer_read(std::move(*lowest), Index{});
  reads.erase(reads.begin(), lowest);
}

void Raft::answer_read(roles::Read request, Index promise) {
  if (request.asker == id()) return output_.reads.push_back({request.index, std::move(request.context)});
  send({.type = MessageType::kReadIndexResp,
        .to = request.asker,
        .index = request.index,
        .commit = promise,
        .entries = {make_entry(std::move(request.context))}});
}

}  // namespace raft
