#include "member/versions/peer_survey.h"

#include <optional>
#include <utility>

#include "base/verify.h"
#include "cluster/member_client.h"
#include "peer/transport.h"

namespace member {

void PeerSurvey::ask(const cluster::Member& member, base::Duration timeout, base::Reply<VersionAnswer> done) {
  VERIFY(environment_.members != nullptr);
  peer::Question question;
  question.target = "/version";
  const base::Instant sent = environment_.loop.clock().now();
  const auto on_response = [this, id = member.id, sent, reply = std::move(done)](const base::Result<peer::Answer>& response) {
    const VersionAnswer answer = response.ok()
                                     ? VersionAnswer{id, response->status, discovery::parse_version_response(*response)}
                                     : VersionAnswer{id, 0, response.status()};
    record(answer, sent);
    reply(answer);
  };
  environment_.members->ask(member, std::move(question), timeout, on_response);
}

void PeerSurvey::ask_all(base::Duration age_max, base::Duration timeout, base::Gathered<VersionAnswer> done) {
  if (environment_.members == nullptr) return done({});
  std::erase_if(facts_, [this](const auto& known) { return membership_.find(known.first) == nullptr; });
  const auto ask_unless_known = [&](const cluster::Member& member, const base::Reply<VersionAnswer>& reply) {
    is_current(member.id, age_max) ? reply({member.id, 200, facts_.at(member.id).versions}) : ask(member, timeout, reply);
  };
  base::gather<VersionAnswer>(cluster::other_members(membership_), ask_unless_known, std::move(done));
}

bool PeerSurvey::is_current(base::NodeId id, base::Duration age_max) const {
  const auto known = facts_.find(id);
  if (known == facts_.end() || !known->second.is_confirmed || environment_.peers == nullptr) return false;
  const base::Instant as_of = known->second.as_of;
  const std::optional<base::Instant> connected = environment_.peers->active_since(id);
  return environment_.loop.clock().now() - as_of < age_max && connected && *connected <= as_of &&
         environment_.peers->is_linked(id);
}

void PeerSurvey::record(const VersionAnswer& answer, base::Instant sent) {
  const auto known = facts_.find(answer.member);
  if (known != facts_.end() && known->second.as_of > sent) return;  // A later request has overtaken this one.
  if (answer.versions.ok()) {
    facts_[answer.member] = {*answer.versions, sent, answer.http_status == 200};
  } else if (known != facts_.end()) {
    known->second.is_confirmed = false;
  }
}

}  // namespace member
