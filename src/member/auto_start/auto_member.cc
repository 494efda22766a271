#include "member/auto_start/auto_member.h"

#include <openssl/crypto.h>

#include <algorithm>
#include <utility>

#include "base/bytes.h"
#include "base/log.h"
#include "cluster/config.h"
#include "cluster/member_client.h"
#include "datadir/auto_start/decision.h"
#include "datadir/auto_start/exclusion.h"
#include "member/auto_start/join_step.h"
#include "member/observe/health.h"
#include "member/replication/raft_driver.h"
#include "member/replication/reconfiguration.h"
#include "peer/transport.h"

namespace member {
namespace {

namespace auto_start = datadir::auto_start;
using base::Code;
using base::Result;
using base::Status;

constexpr base::Duration kAutoTickInterval = std::chrono::milliseconds(250);
// A learner is caught up if it applies everything that the leader has committed within this time.
constexpr base::Duration kCatchUpLagMax = std::chrono::seconds(2);
constexpr int kElectionsBeforeWarning = 3;
constexpr base::Duration kQuorumWarningPause = std::chrono::seconds(10);
constexpr base::Duration kSiblingWarningPause = std::chrono::seconds(10);
constexpr size_t kSupersededReportsMax = 64;

// Gives up at a deadline, so that a change which was held for lack of a leader is not proposed on outdated facts.
class PromotionWaiter final : public Waiter {
 public:
  PromotionWaiter(const base::Clock& clock, base::Duration timeout, AutoMember::Done done)
      : clock_(clock), deadline_(clock.now() + timeout), done_(std::move(done)) {}
  bool abandoned() const override { return clock_.now() >= deadline_; }
  void done(Outcome outcome) override { done_(outcome.status); }

 private:
  const base::Clock& clock_;
  const base::Instant deadline_;
  const AutoMember::Done done_;
};

bool equal_secrets(std::string_view a, std::string_view b) {
  return a.size() == b.size() && CRYPTO_memcmp(a.data(), b.data(), a.size()) == 0;
}

Status retryable_error(const std::string& what, const Status& cause) {
  return Status(Code::kUnavailable, what + ": " + std::string(cause.text()));
}

}  // namespace

AutoMember::AutoMember(Parts parts) : parts_(std::move(parts)) {
  VERIFY(auto_start::is_enabled(parts_.config) && parts_.environment.members != nullptr && parts_.environment.peers != nullptr);
  next_quorum_warning_ = now() + kElectionsBeforeWarning * std::chrono::milliseconds(parts_.config.election_ms);
  parts_.environment.loop.after(kAutoTickInterval, [this] { tick(); });
}

base::Instant AutoMember::now() const { return parts_.environment.loop.clock().now(); }

auto_start::Report AutoMember::report() const {
  auto_start::Report out;
  out.state = auto_start::Report::State::kRunning;
  out.id = self();
  out.name = parts_.config.name;
  out.token_digest = auto_start::token_digest(parts_.config.initial_cluster_token);
  out.cluster_id = parts_.membership.cluster_id();
  out.leader = parts_.consensus.leader();
  for (const auto& [id, member] : parts_.membership.members()) out.members.push_back(member);
  out.removed = parts_.membership.removed();
  const raft::NodeStatus status = parts_.driver.status();
  out.term = status.hard_state.term;
  const raft::MemoryLog& log = parts_.driver.log();
  out.last_index = log.last_index();
  out.last_term = log.term(out.last_index).value_or(base::Term(0));
  out.lineage = parts_.lineage;
  out.applied_term = parts_.driver.applied_term();
  for (const auto& [id, progress] : status.progress) out.acknowledged[id] = progress.match;
  return out;
}

// --- admitting a member ---

struct AutoMember::Join {
  cluster::Member joiner;
  base::NodeId unresponsive;  // its predecessor, if that did not answer
  Done done;
};

void AutoMember::admit(std::string_view body, Done done) {
  if (body.size() > auto_start::kJoinRequestBytesMax) return done(Status(Code::kInvalidArgument, "the request is too large"));
  Result<auto_start::JoinRequest> request = auto_start::parse_join_request(body);
  if (!request.ok()) return done(request.status());
  if (request->cluster_id != parts_.membership.cluster_id() ||
      !equal_secrets(request->token_proof, auto_start::token_proof(parts_.config.initial_cluster_token))) {
    return done(Status(Code::kPermissionDenied, "the cluster id or --initial-cluster-token does not match"));
  }
  if (joins_ >= kJoinRequestsMax) return done(Status(Code::kResourceExhausted, "too many members are joining"));
  ++joins_;
  const auto join = std::make_shared<Join>();
  join->joiner = std::move(request->member);
  join->joiner.is_learner = true;
  join->done = [this, done = std::move(done)](const Status& status) {
    --joins_;
    done(status);
  };
  check_joiner(join);
}

void AutoMember::request_report(const cluster::Member& member, std::function<void(const Result<peer::Answer>&)> done) {
  peer::Question question;
  question.target = auto_start::kReportPath;
  parts_.environment.members->ask(member, std::move(question), auto_start::kReportTimeout, std::move(done));
}

// The joiner must be the process behind its peer URLs. With TLS this also verifies its server certificate.
void AutoMember::check_joiner(const std::shared_ptr<Join>& join) {
  request_report(join->joiner, [this, join](const Result<peer::Answer>& answer) {
    if (!answer.ok()) return join->done(retryable_error("the cluster cannot reach its peer URL", answer.status()));
    const Result<auto_start::Report> report = auto_start::parse_report(answer->body);
    if (!report.ok() || report->id != join->joiner.id) {
      return join->done(Status(Code::kFailedPrecondition, "another process answers at its peer URL; stop one of the two"));
    }
    check_predecessor(join);
  });
}

// The predecessor may be at another address, and may be starting or run without `auto`.
void AutoMember::check_predecessor(const std::shared_ptr<Join>& join) {
  const cluster::Member* old = find_predecessor(parts_.membership.members(), join->joiner);
  if (old == nullptr) return change_membership(join);
  request_report(*old, [this, join, id = old->id](const Result<peer::Answer>& answer) {
    const Result<auto_start::Report> report = answer.ok() ? auto_start::parse_report(answer->body) : answer.status();
    if (!answer.ok() || (report.ok() && report->id != id)) join->unresponsive = id;
    change_membership(join);
  });
}

void AutoMember::change_membership(const std::shared_ptr<Join>& join) {
  parts_.consensus.linearizable_barrier([this, join](const Status& confirmed) {
    if (!confirmed.ok()) return join->done(retryable_error("waiting for a quorum", confirmed));
    const bool is_connected =
        join->unresponsive == self() || parts_.environment.peers->active_since(join->unresponsive).has_value();
    const AdmissionFacts facts{parts_.membership.members(), parts_.membership.removed(),
                               static_cast<size_t>(std::max<int64_t>(parts_.config.max_learners, 0)),
                               is_connected ? base::kNoNode : join->unresponsive};
    const AdmissionStep step = next_admission_step(facts, join->joiner);
    const auto is_expired = [this, deadline = now() + parts_.consensus.request_timeout()] { return now() >= deadline; };
    const auto log_and_answer = [join, step](const Status& changed) {
      if (changed.ok()) {
        const bool removed = step.kind == AdmissionStep::Kind::kRemove;
        base::log::info(
            removed ? "removed a member that has come back without its data" : "admitted a member as a learner",
            {{"name", join->joiner.name}, {"member-id", base::hex((removed ? step.predecessor : join->joiner.id).value())}});
      }
      join->done(changed.ok() ? changed : retryable_error("the membership change failed", changed));
    };
    switch (step.kind) {
      case AdmissionStep::Kind::kDone:
        return join->done(Status());
      case AdmissionStep::Kind::kRefuse:
        return join->done(Status(Code::kFailedPrecondition, step.refusal));
      case AdmissionStep::Kind::kRemove:
        return parts_.reconfiguration.remove(step.predecessor, log_and_answer, is_expired);
      case AdmissionStep::Kind::kAddLearner:
        return parts_.reconfiguration.add(join->joiner, log_and_answer, is_expired);
    }
  });
}

// --- promoting this member ---

void AutoMember::tick() {
  if (parts_.consensus.stopping()) return;
  parts_.environment.loop.after(kAutoTickInterval, [this] { tick(); });
  warn_without_quorum();
  if (now() >= next_look_) look_for_later_incarnation();
  if (is_learner() && !promotion_step_running_) measure_catch_up();
}

// A linearizable barrier proves that the leader has a quorum and that this member has applied all committed entries. Adding a
// live voter to a live quorum keeps a quorum, so the promotion needs no other check.
void AutoMember::measure_catch_up() {
  promotion_step_running_ = true;
  parts_.consensus.linearizable_barrier([this, began = now()](const Status& read) {
    promotion_step_running_ = false;
    if (!read.ok() || now() - began > kCatchUpLagMax || !parts_.health.failure().ok()) return caught_up_since_.reset();
    if (!caught_up_since_) caught_up_since_ = now();
    if (is_learner() && now() - *caught_up_since_ >= kCaughtUpBeforePromotion) propose_promotion();
  });
}

// The proposal reaches the leader through Raft, so it needs no client credentials and works with a Go leader.
void AutoMember::propose_promotion() {
  promotion_step_running_ = true;
  const auto done = [this](const Status& promoted) {
    promotion_step_running_ = false;
    const std::string id = base::hex(self().value());
    if (promoted.ok()) return base::log::info("promoted this member to a voter", {{"local-member-id", id}});
    base::log::warn("failed to promote this member; will retry", {{"local-member-id", id}, {"error", promoted}});
  };
  const std::string context = cluster::promotion_json(self());
  // This bypasses the checks of Reconfiguration.
  parts_.consensus.propose_conf_change(
      {0, raft::ConfChangeType::kAddNode, self(), context},
      std::make_unique<PromotionWaiter>(parts_.environment.loop.clock(), parts_.consensus.request_timeout(), done));
}

void AutoMember::warn_without_quorum() {
  if (parts_.consensus.leader() != base::kNoNode) {
    next_quorum_warning_ = now() + kElectionsBeforeWarning * std::chrono::milliseconds(parts_.config.election_ms);
  }
  if (now() < next_quorum_warning_) return;
  next_quorum_warning_ = now() + kQuorumWarningPause;
  std::vector<std::string> missing;
  for (const auto& [id, member] : parts_.membership.members()) {
    if (id == self() || member.is_learner || parts_.environment.peers->active_since(id)) continue;
    missing.push_back(member.name + " (" + base::hex(id.value()) + ")");
  }
  base::log::warn("waiting for a quorum", {{"cluster-id", base::hex(parts_.membership.cluster_id())},
                                           {"voters", parts_.membership.voter_count()},
                                           {"missing-voters", missing},
                                           {"remedy", auto_start::kQuorumRemedy}});
}

// --- a later incarnation ---

// The members that are not connected, without their names, and the founders that are no members.
std::vector<cluster::Member> AutoMember::absent_members() const {
  std::vector<cluster::Member> absent;
  for (const auto& [id, member] : parts_.membership.members()) {
    if (id == self() || member.peer_urls.empty() || parts_.environment.peers->active_since(id)) continue;
    absent.push_back({id, "", member.peer_urls, {}, false});
  }
  // Another founder may have been restored alone too, and have started while it could not reach this one.
  if (parts_.lineage.source == 0) return absent;
  const Result<net::UrlsMap> founders = net::parse_urls_map(parts_.config.initial_cluster);
  if (!founders.ok()) return absent;
  for (const auto& [name, urls] : *founders) {
    const cluster::Member founder{base::kNoNode, name, net::texts(urls), {}, false};
    const auto is_founder = [&](const auto& member) {
      return auto_start::share_url(member.second.peer_urls, founder.peer_urls);
    };
    if (name != parts_.config.name && std::ranges::none_of(parts_.membership.members(), is_founder)) absent.push_back(founder);
  }
  return absent;
}

// It may have been out of reach when this member started.
void AutoMember::look_for_later_incarnation() {
  next_look_ = now() + auto_start::kReportTimeout;
  const std::vector<cluster::Member> absent = absent_members();
  std::erase_if(parts_.other_incarnations, [&absent](const auto& found) {
    return std::ranges::none_of(absent, [&](const cluster::Member& member) { return member.peer_urls.front() == found.first; });
  });
  for (const cluster::Member& member : absent) {
    request_report(member, [this, member](const Result<peer::Answer>& answer) {
      if (parts_.consensus.stopping()) return;
      parts_.other_incarnations.erase(member.peer_urls.front());
      leave_if_superseded(member.name, member.peer_urls, answer);
    });
  }
}

void AutoMember::leave_if_superseded(const std::string& founder_name, const std::vector<std::string>& urls,
                                     const Result<peer::Answer>& answer) {
  if (!answer.ok()) return;
  const auto_start::Contact contact{founder_name, urls, auto_start::parse_report(answer->body)};
  if (contact.answer.ok()) warn_of_superseded(urls.front(), *contact.answer);
  // A member that replays the log has an outdated list.
  const bool has_current_list = parts_.membership.find(self()) != nullptr;
  if (!has_current_list || !contact.answer.ok() || contact.answer->state != auto_start::Report::State::kRunning) return;
  auto_start::LocalState local;
  local.id = self();
  local.name = parts_.config.name;
  local.peer_urls = parts_.membership.find(self())->peer_urls;
  local.cluster_id = parts_.membership.cluster_id();
  local.term = parts_.driver.term();
  local.lineage = parts_.lineage;
  local.token_digest = auto_start::token_digest(parts_.config.initial_cluster_token);
  for (const auto& [id, member] : parts_.membership.members()) local.peers.push_back(member);
  const raft::MemoryLog& log = parts_.driver.log();
  local.last_index = log.last_index();
  if (log.first_index() > local.last_index && log.term(local.last_index) == base::Term(1)) {
    for (const cluster::Member& member : local.peers) local.restored_voters.push_back(member.id);
    if (start_over_ && auto_start::find_restored_cluster(local, true, {contact})) {
      base::log::warn("starting over: the other restored members have agreed on another cluster id",
                      {{"cluster-id", base::hex(contact.answer->cluster_id)}});
      return std::exchange(start_over_, nullptr)();
    }
  }
  // An outdated --initial-cluster must not stop a cluster that has grown.
  const bool may_leave = founder_name.empty() || local.peers.size() == 1;
  const std::optional<std::string> reason = may_leave ? auto_start::find_later_incarnation(local, contact) : std::nullopt;
  if (!reason) return warn_of_sibling(urls.front(), contact.answer->name, auto_start::find_serving_relative(local, contact));
  auto_start::exclude_running_member(parts_.config, parts_.environment.files, parts_.environment.loop,
                                     {auto_start::VolumeState::kSuperseded, *reason});
  base::log::error("stopping, so that only one cluster takes writes", {{"reason", *reason}});
  parts_.leave();
}

void AutoMember::warn_of_superseded(const std::string& url, const auto_start::Report& report) {
  const bool is_ours = report.token_digest == auto_start::token_digest(parts_.config.initial_cluster_token);
  if (report.superseded.empty() || !is_ours) return;
  parts_.other_incarnations[url] = {report.name, false};
  if (reported_superseded_.size() >= kSupersededReportsMax || !reported_superseded_.insert(report.id).second) return;
  base::log::warn("a member of another incarnation has stopped serving; its data may have writes that this cluster lacks",
                  {{"name", report.name}, {"its-reason", report.superseded}});
}

void AutoMember::warn_of_sibling(const std::string& url, const std::string& name, const std::optional<std::string>& reason) {
  if (!reason) return;
  parts_.other_incarnations[url] = {name, true};
  if (now() < next_sibling_warning_) return;
  next_sibling_warning_ = now() + kSiblingWarningPause;
  base::log::error("another incarnation of this cluster runs; both may take writes",
                   {{"reason", *reason}, {"remedy", auto_start::kSiblingRemedy}});
}

}  // namespace member
