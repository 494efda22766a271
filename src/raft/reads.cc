// Linearizable reads (thesis 6.4, wire-and-disk 4.8 and 4.12). A read gets an index that covers every completed write. It is
// released once the leader is known to have still led after the read began, and that index is committed.
// If the index is only promised, a heartbeat round runs meanwhile, which may show that the read need not wait for it.
#include <algorithm>
#include <tuple>
#include <utility>

#include "raft/membership.h"
#include "raft/raft.h"

namespace raft {
namespace {

void insert_by_index(std::vector<roles::Read>& reads, roles::Read request) {
  const auto order = [](const roles::Read& one) { return std::tuple(one.index, one.round); };
  const auto position = std::ranges::upper_bound(reads, order(request), {}, order);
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
  release_unaffected_reads(leader);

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

// A promised entry can still be lost, so the leader waits for its commit. An asker that takes promises also waits itself, which
// is usually faster, and takes whichever ends first.
void Raft::on_read_confirmed(Leader& leader, roles::Read request) {
  if (request.index <= committed_) return answer_read(std::move(request), Index{});
  request.is_answered = may_promise_to(request.asker);
  if (request.is_answered) answer_read(request, leader.promises.given);
  insert_by_index(leader.reads.uncommitted, std::move(request));
}

// A follower commits only what it has saved. If no voter had saved more than our commit index after a read began, no promise
// had taken effect beyond it. So a read does not wait for entries that are still on their way over a slow link, or to a disk.
// The voters are those that got the promises: a later change cannot be applied while a promised entry is uncommitted.
void Raft::release_unaffected_reads(Leader& leader) {
  std::vector<roles::Read>& reads = leader.reads.uncommitted;
  if (reads.empty()) return;
  uint64_t round = leader.reads.round;
  for (const Peer& peer : leader.peers) {
    if (is_voter(members_, peer.id)) round = std::min(round, peer.level_round);
  }
  auto oldest = reads.begin();
  for (; oldest != reads.end() && oldest->round <= round; ++oldest) {
    oldest->index = committed_;
    answer_read(std::move(*oldest), Index{});
  }
  reads.erase(reads.begin(), oldest);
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
  for (; lowest != reads.end() && lowest->index <= committed_; ++lowest) {
    if (!lowest->is_answered) answer_read(std::move(*lowest), Index{});
  }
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
