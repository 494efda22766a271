// Elections, from the side of the candidate and of the voter (thesis 3.4, 3.6.1 and 9.6, wire-and-disk 4.4).
#include <algorithm>
#include <string_view>
#include <utility>

#include "raft/membership.h"
#include "raft/raft.h"

namespace raft {
namespace {

constexpr std::string_view kTransferContext = "CampaignTransfer";
constexpr uint64_t kHoldoffElectionTimeouts = 6;

bool is_listed(const std::vector<NodeId>& ids, NodeId id) { return std::ranges::find(ids, id) != ids.end(); }

// Thesis 3.6.1: a later last term wins, and then the longer log.
bool is_as_up_to_date(EntryId theirs, EntryId ours) {
  return theirs.term != ours.term ? theirs.term > ours.term : theirs.index >= ours.index;
}

}  // namespace

// --- the timer ---

void Raft::restart_election_timer() {
  idle_ticks_ = 0;
  timeout_ticks_ = options_.election_ticks + rng_.below(options_.election_ticks);
}

void Raft::tick_election_timer() {
  // An election is timed from when our vote can leave. Otherwise a slow disk would never catch up with the term.
  if (has_unsaved_vote()) return;
  ++idle_ticks_;
  if (holdoff_ticks_ > 0) {
    --holdoff_ticks_;
  } else if (idle_ticks_ >= timeout_ticks_) {
    if (options_.learner_forgets_leader && !is_voter(members_, id())) forget_leader();
    campaign();
  }
}

void Raft::step_down() {
  if (role() != Role::kLeader) return;
  follow(term());
  holdoff_ticks_ = kHoldoffElectionTimeouts * options_.election_ticks;
}

// --- the candidate ---

void Raft::campaign() { start_campaign(options_.pre_vote ? roles::Round::kPreVote : roles::Round::kVote); }

bool Raft::may_campaign() const {
  if (role() == Role::kLeader || !is_voter(members_, id()) || pending_snapshot_ != nullptr) return false;
  // A log has at most one change after its commit index. With the others applied, our membership is thus at most one change
  // behind our log, and its quorums overlap with the newest (thesis 4.1).
  for (Index index = applied_ + 1; index <= committed_; ++index) {
    if (log_.at(index).type != EntryType::kNormal) return false;
  }
  return true;
}

void Raft::start_campaign(roles::Round round) {
  if (!may_campaign()) return;
  holdoff_ticks_ = 0;
  options_.on_event(ElectionStarted{term()});
  start_round(round);
}

void Raft::start_round(roles::Round round) {
  std::vector<NodeId> earlier_votes;
  if (round != roles::Round::kPreVote) {
    ballot_ = {term() + 1, id()};
  } else if (const auto* before = std::get_if<Candidate>(&role_)) {
    earlier_votes = before->round == roles::Round::kPreVote ? before->earlier_votes : before->granted;
  }
  auto& candidate = role_.emplace<Candidate>();
  candidate.round = round;
  candidate.earlier_votes = std::move(earlier_votes);
  candidate.granted.push_back(id());
  restart_election_timer();
  report_role();
  count_votes(candidate);
}

void Raft::send_vote_requests(Candidate& candidate) {
  const bool is_pre_vote = candidate.round == roles::Round::kPreVote;
  if (candidate.has_asked) return;
  if (!is_pre_vote && !is_ballot_saved()) return;
  candidate.has_asked = true;
  Message request{.type = is_pre_vote ? MessageType::kPreVote : MessageType::kVote,
                  .term = is_pre_vote ? term() + 1 : term(),
                  .log_term = log_.last().term,
                  .index = log_.last_index()};
  if (candidate.round == roles::Round::kTransferVote) request.context = kTransferContext;
  for (const NodeId voter : members_.voters) {
    request.to = voter;
    if (voter != id()) send(request);
  }
}

void Raft::on_vote_response(const Message& response) {
  const bool is_pre_vote = response.type == MessageType::kPreVoteResp;
  if (!is_pre_vote && !response.reject && role() == Role::kPreCandidate) {
    return on_late_vote(std::get<Candidate>(role_), response.from);
  }
  if (role() != (is_pre_vote ? Role::kPreCandidate : Role::kCandidate)) return;
  // A pre-vote that was granted for another term answers an earlier campaign.
  if (is_pre_vote && !response.reject && response.term != term() + 1) return;
  auto& candidate = std::get<Candidate>(role_);
  std::vector<NodeId>& answers = response.reject ? candidate.rejected : candidate.granted;
  if (!is_listed(answers, response.from)) answers.push_back(response.from);
  count_votes(candidate);
}

// A vote whose sync took longer than our timeout still counts, but only if we have campaigned without a break since we asked
// for it. After a restart or as a follower, we may have led this term already.
void Raft::on_late_vote(Candidate& candidate, NodeId voter) {
  std::vector<NodeId>& votes = candidate.earlier_votes;
  if (votes.empty()) return;
  if (!is_listed(votes, voter)) votes.push_back(voter);
  if (is_ballot_saved() && is_quorum(members_, [&](NodeId other) { return is_listed(votes, other); })) lead();
}

void Raft::count_votes(const Candidate& candidate) {
  const auto has_granted = [&](NodeId voter) { return is_listed(candidate.granted, voter); };
  const auto may_grant = [&](NodeId voter) { return has_granted(voter) || !is_listed(candidate.rejected, voter); };
  if (!is_quorum(members_, may_grant)) return follow(term());
  if (!is_quorum(members_, has_granted)) return;
  if (candidate.round == roles::Round::kPreVote) return start_round(roles::Round::kVote);
  // Without its own vote on disk, a sole voter could lead the same term again after a crash.
  if (is_ballot_saved()) lead();
}

// --- the voter ---

// Thesis 4.2.3: while a leader is alive, only the successor that it chose may start a higher term.
bool Raft::is_shielded_from(const Message& request) const {
  if (request.type != MessageType::kVote && request.type != MessageType::kPreVote) return false;
  if (request.context == kTransferContext) return false;
  return role() == Role::kLeader || (leader() != kNoNode && idle_ticks_ < options_.election_ticks);
}

void Raft::forget_leader() {
  if (auto* follower = std::get_if<Follower>(&role_)) follower->leader = kNoNode;
}

// Learners vote too, since they may not know of their promotion yet.
bool Raft::would_vote_for(const Message& request) const {
  if (request.term == term()) {
    if (ballot_.vote != kNoNode && ballot_.vote != request.from) return false;
    if (leader() != kNoNode) return false;
  }
  return is_as_up_to_date({request.log_term, request.index}, log_.last());
}

void Raft::on_pre_vote_request(const Message& request) {
  const bool is_granted = would_vote_for(request);
  // A response without a term would be malformed.
  const Term response_term = is_granted || term() == Term{} ? request.term : term();
  send({.type = MessageType::kPreVoteResp, .reject = !is_granted, .to = request.from, .term = response_term});
}

void Raft::on_vote_request(const Message& request) {
  if (!would_vote_for(request)) return send({.type = MessageType::kVoteResp, .reject = true, .to = request.from});
  if (role() != Role::kFollower) follow(term());
  ballot_.vote = request.from;
  std::get<Follower>(role_).owes_vote = true;
  restart_election_timer();
}

// Thesis 3.8: a vote that a crash could erase might be given twice.
void Raft::send_vote(Follower& follower) {
  if (!follower.owes_vote || !is_ballot_saved()) return;
  follower.owes_vote = false;
  send({.type = MessageType::kVoteResp, .to = ballot_.vote});
}

}  // namespace raft
