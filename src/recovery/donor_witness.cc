#include "recovery/donor_witness.h"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>

#include "base/bytes.h"
#include "discovery/bootstrap.h"
#include "member/integrity/peer_hash.h"
#include "peer/fetch.h"

namespace recovery {
namespace {

using base::Code;
using base::Result;
using base::Status;

constexpr base::Duration kWitnessListTimeout = std::chrono::seconds(3);
constexpr base::Duration kWitnessHashTimeout = std::chrono::minutes(10);  // the size of the store is not known

// Tries the member's peer URLs in order.
Result<peer::Answer> ask_member(const peer::DialOptions& dial_options, const cluster::Member& member, peer::Question question,
                                base::Duration timeout) {
  Result<peer::Answer> answer = Status(Code::kUnavailable, "it has no peer URL");
  for (const std::string& url : member.peer_urls) {
    std::optional<peer::PeerUrl> address = peer::parse_peer_url(url);
    if (!address) continue;
    question.address = std::move(*address);
    answer = peer::fetch_blocking(dial_options, question, timeout);
    if (answer.ok()) break;
  }
  return answer;
}

Result<discovery::PeerMemberList> members_known_to(const peer::DialOptions& dial_options, const cluster::Member& member) {
  peer::Question question;
  question.target = "/members";
  const Result<peer::Answer> answer = ask_member(dial_options, member, std::move(question), kWitnessListTimeout);
  return answer.ok() ? discovery::parse_members_response(*answer) : answer.status();
}

}  // namespace

Status find_witness(const peer::DialOptions& dial_options, const RepairPlan& plan, const cluster::Member& donor) {
  const auto hash_of = [&](const cluster::Member& member, int64_t revision) {
    return member::parse_hash_answer(
        ask_member(dial_options, member, member::hash_question(plan.cluster_id, revision), kWitnessHashTimeout));
  };
  const Result<discovery::PeerMemberList> listed = members_known_to(dial_options, donor);
  if (!listed.ok()) return listed.status();
  std::optional<Result<member::HashAnswer>> of_donor;
  std::string reasons;
  for (const cluster::Member& voter : listed->members) {
    if (voter.is_learner || voter.id == donor.id || voter.id == plan.self) continue;
    reasons += (reasons.empty() ? "" : ", ") + (voter.name.empty() ? base::hex(voter.id.value()) : voter.name);
    // A hash holds up a Go member's writes, and a voter that hangs would hold up the repair.
    if (!members_known_to(dial_options, voter).ok()) {
      reasons += " does not answer";
      continue;
    }
    if (!of_donor) of_donor = hash_of(donor, 0);
    if (!of_donor->ok()) return of_donor->status();
    const Result<member::HashAnswer> theirs = hash_of(voter, member::revision_to_compare(**of_donor));
    if (theirs.ok() && member::is_same_hash(**of_donor, *theirs)) return {};
    reasons += theirs.ok() ? " has another one" : " has none at that revision";
  }
  return Status(Code::kUnavailable, "no other voter has its hash (" + (reasons.empty() ? "there is none" : reasons) + ")");
}

}  // namespace recovery
