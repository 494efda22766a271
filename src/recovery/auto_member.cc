#include "recovery/auto_member.h"

#include <openssl/crypto.h>

#include <algorithm>
#include <set>
#include <utility>

#include "base/bytes.h"
#include "base/log.h"
#include "base/verify.h"
#include "cluster/config.h"
#include "cluster/member_client.h"
#include "cluster/member_proof.h"
#include "member/access/access.h"
#include "member/integrity/self_repair.h"
#include "member/observe/health.h"
#include "member/replication/raft_driver.h"
#include "member/replication/reconfiguration.h"
#include "peer/transport.h"
#include "recovery/decision.h"
#include "recovery/join_step.h"
#include "recovery/rivals.h"

namespace recovery {
namespace {

using base::Code;
using base::Result;
using base::Status;

constexpr base::Duration kAutoTickInterval = std::chrono::milliseconds(250);
// A learner is caught up if it applies everything that the leader has committed within this time.
constexpr base::Duration kCatchUpLagMax = std::chrono::seconds(2);
constexpr int kElectionsBeforeWarning = 3;
constexpr base::Duration kQuorumWarningPause = std::chrono::seconds(10);
constexpr base::Duration kLineageWarningPause = std::chrono::seconds(10);

// Gives up at a deadline, so that a change which was held for lack of a leader is not proposed on outdated facts.
class PromotionWaiter final : public member::Waiter {
 public:
  PromotionWaiter(const base::Clock& clock, base::Duration timeout, AutoMember::Done done)
      : clock_(clock), deadline_(clock.now() + timeout), done_(std::move(done)) {}
  bool abandoned() const override { return clock_.now() >= deadline_; }
  void done(member::Outcome outcome) override { done_(outcome.status); }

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

AutoMember::AutoMember(Parts parts) : parts_(parts) {
  VERIFY(parts_.config.is_auto() && parts_.environment.members != nullptr && parts_.environment.peers != nullptr);
  if (Result<net::UrlsMap> founders = net::parse_urls_map(parts_.config.initial_cluster); founders.ok())
    founders_ = std::move(*founders);
  next_quorum_warning_ = now() + kElectionsBeforeWarning * std::chrono::milliseconds(parts_.config.election_ms);
  parts_.environment.loop.after(kAutoTickInterval, [this] { tick(); });
}

base::Instant AutoMember::now() const { return parts_.environment.loop.clock().now(); }

std::function<bool()> AutoMember::request_expiry() const {
  return [this, deadline = now() + parts_.consensus.request_timeout()] { return now() >= deadline; };
}

Report AutoMember::report() const {
  Report out;
  out.state = Report::State::kRunning;
  out.id = self();
  out.name = parts_.config.name;
  out.token_digest = token_digest(parts_.config.initial_cluster_token);
  out.founders_digest = founders_digest(founders_);
  out.peer_urls = net::texts(parts_.config.advertise_peer_urls);
  out.cluster_id = parts_.membership.cluster_id();
  out.leader = parts_.consensus.leader();
  for (const auto& [id, member] : parts_.membership.members()) out.members.push_back(member);
  out.removed = parts_.membership.removed();
  for (const auto& [urls, id] : awaited_) {
    if (out.find(id) == nullptr && !out.removed.contains(id)) out.awaited.insert(id);
  }
  const raft::Raft& raft = parts_.driver.raft();
  out.term = raft.term();
  out.last_index = raft.log().last_index();
  out.last_term = raft.log().last().term;
  out.lineage = parts_.lineage.lineage();
  out.revision = parts_.store.current_revision();
  for (const raft::PeerStatus& peer : raft.peers()) out.acknowledged[peer.id] = peer.match;
  if (raft.role() == raft::Role::kLeader) out.acknowledged[raft.id()] = raft.saved();
  return out;
}

// --- admitting a member ---

struct AutoMember::Join {
  cluster::Member joiner;
  std::string address_proof;
  base::NodeId unresponsive;  // its predecessor, if that did not answer
  Done done;
};

void AutoMember::admit(std::string_view body, Done done) {
  if (body.size() > kJoinRequestBytesMax) return done(Status(Code::kInvalidArgument, "the request is too large"));
  Result<JoinRequest> request = parse_join_request(body);
  if (!request.ok()) return done(request.status());
  if (request->cluster_id != parts_.membership.cluster_id() ||
      !equal_secrets(request->token_proof, token_proof(parts_.config.initial_cluster_token))) {
    return done(Status(Code::kPermissionDenied, "the cluster id or --initial-cluster-token does not match"));
  }
  if (joins_ >= kJoinRequestsMax) return done(Status(Code::kResourceExhausted, "too many members are joining"));
  const auto join = std::make_shared<Join>();
  join->joiner = std::move(request->member);
  join->joiner.is_learner = true;
  join->address_proof = std::move(request->address_proof);
  // Already here, so that a stranger cannot make this member connect to an address.
  if (const Status allowed = check_address(*join); !allowed.ok()) return done(allowed);
  ++joins_;
  join->done = [this, ended = join.get(), done = std::move(done)](const Status& status) {
    if (replacing_ == ended) replacing_ = nullptr;
    --joins_;
    done(status);
  };
  check_joiner(join);
}

// A joiner gets all data. If clients need credentials, it needs a peer certificate, a listed address or a private token.
Status AutoMember::check_address(const Join& join) const {
  if (!parts_.access.restricts_clients() || cluster::checks_peer_certificates(parts_.config)) return {};
  const cluster::Member& joiner = join.joiner;
  const auto awaited = awaited_.find(joiner.peer_urls);
  if (is_listed_address(parts_.membership.members(), joiner) || (awaited != awaited_.end() && awaited->second == joiner.id)) {
    return {};
  }
  const std::string& token = parts_.config.initial_cluster_token;
  const bool is_private = !token.empty() && token != cluster::Config().initial_cluster_token;
  if (is_private && equal_secrets(join.address_proof, address_proof(token, parts_.membership.cluster_id(), joiner))) return {};
  return Status(Code::kPermissionDenied,
                "a new address needs a peer certificate, or a private --initial-cluster-token on all members; or run 'etcdctl "
                "member add' for it, after 'etcdctl member remove' if it replaces a member");
}

void AutoMember::request_report(const cluster::Member& member, std::function<void(const Result<peer::Answer>&)> done) {
  peer::Question question;
  question.target = kReportPath;
  parts_.environment.members->ask(member, std::move(question), kReportTimeout, std::move(done));
}

// The joiner must be the process behind its peer URLs. With TLS this also verifies its server certificate.
void AutoMember::check_joiner(const std::shared_ptr<Join>& join) {
  request_report(join->joiner, [this, join](const Result<peer::Answer>& answer) {
    if (!answer.ok()) return join->done(retryable_error("the cluster cannot reach its peer URL", answer.status()));
    const Result<Report> report = parse_report(answer->body);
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
    const Result<Report> report = answer.ok() ? parse_report(answer->body) : answer.status();
    if (!answer.ok() || (report.ok() && report->id != id)) join->unresponsive = id;
    change_membership(join);
  });
}

void AutoMember::change_membership(const std::shared_ptr<Join>& join) {
  parts_.consensus.linearizable_barrier([this, join](const Status& confirmed) {
    if (!confirmed.ok()) return join->done(retryable_error("waiting for a quorum", confirmed));
    if (const Status allowed = check_address(*join); !allowed.ok()) return join->done(allowed);
    const bool is_connected =
        join->unresponsive == self() || parts_.environment.peers->active_since(join->unresponsive).has_value();
    const AdmissionFacts facts{parts_.membership.members(), parts_.membership.removed(),
                               static_cast<size_t>(std::max<int64_t>(parts_.config.max_learners, 0)),
                               is_connected ? base::kNoNode : join->unresponsive};
    const AdmissionStep step = next_admission_step(facts, join->joiner);
    // One at a time, so that no joiner waits for a learner's seat after its address has left the list.
    if (replacing_ != nullptr && replacing_ != join.get()) {
      return join->done(Status(Code::kUnavailable, "another member is being replaced"));
    }
    const auto log_and_answer = [this, join, step](const Status& changed) {
      const bool removed = step.kind == AdmissionStep::Kind::kRemove;
      if (changed.ok()) {
        base::log::info(removed ? "removed a member that has come back without its data" : "admitted a member as a learner",
                        {{"name", join->joiner.name},
                         {"member-id", base::hex((removed ? step.predecessor : join->joiner.id).value())},
                         base::log::shown()});
      }
      if (changed.ok() && removed) return change_membership(join);
      join->done(changed.ok() ? changed : retryable_error("the membership change failed", changed));
    };
    switch (step.kind) {
      case AdmissionStep::Kind::kDone:
        return join->done(Status());
      case AdmissionStep::Kind::kRefuse:
        return join->done(Status(Code::kFailedPrecondition, step.refusal));
      case AdmissionStep::Kind::kRemove:
        VERIFY(step.predecessor == join->unresponsive && !is_connected);
        replacing_ = join.get();
        if (is_listed_address(facts.members, join->joiner)) awaited_[join->joiner.peer_urls] = join->joiner.id;
        return parts_.reconfiguration.remove(step.predecessor, log_and_answer, request_expiry());
      case AdmissionStep::Kind::kAddLearner:
        VERIFY(join->joiner.is_learner && !facts.members.contains(join->joiner.id) && !facts.removed.contains(join->joiner.id));
        return parts_.reconfiguration.add(join->joiner, log_and_answer, request_expiry());
    }
  });
}

// --- promoting this member ---

void AutoMember::tick() {
  if (parts_.consensus.stopping()) return;
  parts_.environment.loop.after(kAutoTickInterval, [this] { tick(); });
  warn_without_quorum();
  if (now() >= next_look_) look_for_other_lineages();
  if (!is_address_right_) {
    if (!is_checking_address_ && parts_.consensus.leader() != base::kNoNode) check_own_address();
    if (now() >= next_address_question_ && !parts_.consensus.is_leader()) ask_for_own_address();
  }
  if (is_learner() && !promotion_step_running_) measure_catch_up();
}

// A linearizable barrier proves that the leader has a quorum and that this member has applied all committed entries. Adding a
// live voter to a live quorum keeps a quorum, so the promotion needs no other check.
void AutoMember::measure_catch_up() {
  promotion_step_running_ = true;
  parts_.consensus.linearizable_barrier([this, began = now()](const Status& read) {
    promotion_step_running_ = false;
    const bool is_sound = parts_.health.failure().ok() && parts_.repair.store_damage().empty();
    if (!read.ok() || now() - began > kCatchUpLagMax || !is_sound) return caught_up_since_.reset();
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
    if (promoted.ok()) return base::log::info("promoted this member to a voter", {{"local-member-id", id}, base::log::shown()});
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
                                           {"remedy", kQuorumRemedy}});
}

// --- a new address ---

void AutoMember::ask_for_self(const std::vector<std::string>& urls, std::function<void(bool is_there)> done) {
  request_report({.peer_urls = urls}, [this, done = std::move(done)](const Result<peer::Answer>& answer) {
    if (parts_.consensus.stopping()) return;
    const Result<Report> found = answer.ok() ? parse_report(answer->body) : answer.status();
    done(found.ok() && report().is_same_process(*found));
  });
}

void AutoMember::check_move(const cluster::Member& entry, std::function<void(Move)> done) {
  const std::vector<std::string> urls = net::texts(parts_.config.advertise_peer_urls);
  if (share_address(entry.peer_urls, urls)) return done(Move::kNone);
  ask_for_self(entry.peer_urls, [this, urls, done = std::move(done)](bool is_at_old) {
    if (is_at_old) return done(Move::kNone);
    ask_for_self(urls, [done](bool is_at_new) { done(is_at_new ? Move::kMoved : Move::kUnreachable); });
  });
}

// Only until it has been right once after a start, because an operator may run `member update` ahead of a move.
void AutoMember::check_own_address() {
  is_checking_address_ = true;
  const auto finish = [this](bool is_right) {
    is_address_right_ = is_right;
    if (!is_right) {
      parts_.environment.loop.after(kReportTimeout, [this] { is_checking_address_ = false; });
    } else if (has_moved_) {
      base::log::info("this member has moved; updated its peer URLs",
                      {{"peer-urls", net::texts(parts_.config.advertise_peer_urls)}, base::log::shown()});
    }
  };
  const auto update = [this, finish](Move move) {
    if (move != Move::kMoved) return finish(move == Move::kNone);
    has_moved_ = true;
    const std::vector<std::string> urls = net::texts(parts_.config.advertise_peer_urls);
    const auto on_updated = [urls, finish](const Status& updated) {
      if (!updated.ok()) {
        base::log::warn("this member has moved, but cannot update its peer URLs yet",
                        {{"peer-urls", urls}, {"error", updated}});
      }
      finish(updated.ok());
    };
    parts_.reconfiguration.update(self(), urls, on_updated, request_expiry());
  };
  parts_.consensus.linearizable_barrier([this, finish, update](const Status& current) {
    const cluster::Member* const entry = parts_.membership.find(self());
    current.ok() && entry != nullptr ? check_move(*entry, update) : finish(false);
  });
}

// check_own_address() needs a member that has caught up. But a snapshot goes to the old address, and so does everything from a
// leader that this member does not know. So the member lists of the others are checked too.
void AutoMember::ask_for_own_address() {
  next_address_question_ = now() + kReportTimeout;
  std::set<std::vector<std::string>> addresses;
  for (const cluster::Member& member : cluster::other_members(parts_.membership)) addresses.insert(member.peer_urls);
  for (const Contact& contact : absent_members()) addresses.insert(contact.urls);
  peer::Question question;
  question.target = kMembersPath;
  for (const std::vector<std::string>& urls : addresses) {
    parts_.environment.members->ask(
        {.peer_urls = urls}, question, kReportTimeout, [this, urls](const Result<peer::Answer>& answer) {
          const Result<Report> list = answer.ok() ? plain_report(*answer) : answer.status();
          if (parts_.consensus.stopping() || !list.ok() || list->cluster_id != parts_.membership.cluster_id()) return;
          const cluster::Member *const entry = list->find(self()), *const sender = list->find_at(urls);
          if (entry == nullptr || sender == nullptr) return;
          check_move(*entry, [this, own = *entry, via = *sender](Move move) {
            if (move == Move::kMoved) announce_move(own, via);
          });
        });
  }
}

// Any member, also of Go etcd, forwards a proposal to its leader. Our own Raft would hold it until this member has caught up.
void AutoMember::announce_move(const cluster::Member& entry, const cluster::Member& via) {
  if (is_address_right_ || via.id == self() || parts_.membership.is_removed(via.id)) return;
  const cluster::Member moved{
      .id = self(), .peer_urls = net::texts(parts_.config.advertise_peer_urls), .is_learner = entry.is_learner};
  if (!std::exchange(has_moved_, true)) {
    base::log::info("this member has moved; asking the others to update its peer URLs", {{"peer-urls", moved.peer_urls}});
  }
  peer::Transport& peers = *parts_.environment.peers;
  if (!peers.active_since(via.id)) peers.add_peer(via.id, via.peer_urls);  // It may have joined or moved meanwhile.
  const raft::ConfChange change{0, raft::ConfChangeType::kUpdateNode, self(), cluster::member_json(moved)};
  peers.send(
      {raft::Message{.type = raft::MessageType::kProp, .to = via.id, .from = self(), .entries = {raft::make_entry(change)}}});
}

// --- other histories ---

// The members that are not connected, and the founders that are no members.
std::vector<Contact> AutoMember::absent_members() const {
  std::vector<Contact> absent;
  for (const auto& [id, member] : parts_.membership.members()) {
    if (id == self() || member.peer_urls.empty() || parts_.environment.peers->active_since(id)) continue;
    absent.push_back({.founder_name = member.name, .urls = member.peer_urls});
  }
  for (const auto& [name, urls] : founders_) {
    Contact founder{.founder_name = name, .urls = net::texts(urls)};
    const auto is_there = [&](const auto& entry) { return share_url(entry.second.peer_urls, founder.urls); };
    if (name != parts_.config.name && std::ranges::none_of(parts_.membership.members(), is_there))
      absent.push_back(std::move(founder));
  }
  return absent;
}

// They may have been out of reach when this member started.
void AutoMember::look_for_other_lineages() {
  next_look_ = now() + kReportTimeout;
  const std::vector<Contact> absent = absent_members();
  std::erase_if(parts_.lineage.other_lineages(), [&absent](const auto& found) {
    return std::ranges::none_of(absent, [&](const Contact& contact) { return contact.urls.front() == found.first; });
  });
  for (const Contact& contact : absent) {
    request_report({.peer_urls = contact.urls}, [this, contact](const Result<peer::Answer>& answer) {
      if (parts_.consensus.stopping()) return;
      parts_.lineage.other_lineages().erase(contact.urls.front());
      if (answer.ok()) compare_lineage({contact.founder_name, contact.urls, parse_report(answer->body)});
    });
  }
}

void AutoMember::compare_lineage(const Contact& contact) {
  const Report own = report();
  // A member that replays the log has an outdated list.
  if (!contact.answer.ok() || own.find(self()) == nullptr || start_over_ == nullptr) return;
  const Report& other = *contact.answer;
  const bool is_unstarted_restore = parts_.driver.log().first_index() > own.last_index && own.last_term == base::Term(1);
  if (is_unstarted_restore && other.runs() && find_restored_cluster(own, {contact})) {
    base::log::warn("starting over: the other restored members have agreed on another cluster id",
                    {{"cluster-id", base::hex(other.cluster_id)}});
    return std::exchange(start_over_, nullptr)();
  }
  const bool is_served = !parts_.consensus.is_leaderless();
  const bool waits_for_choice = other.cluster_id == 0 && !other.gave_way.empty() && other.token_digest == own.token_digest;
  if (!waits_for_choice && !is_rival(own, is_served, contact)) return;
  const std::string both = other.cluster_id == 0 ? other.gave_way : describe_rivals(own, contact);
  if (must_stop(own, is_served, contact)) {
    base::log::error("stopping, so that only one cluster takes writes", {{"reason", both}});
    return std::exchange(start_over_, nullptr)();
  }
  parts_.lineage.other_lineages()[contact.urls.front()] = {other.name, other.runs(), both};
  if (now() < next_lineage_warning_) return;
  next_lineage_warning_ = now() + kLineageWarningPause;
  base::log::warn("a member has another history, which may have writes that this cluster lacks",
                  {{"name", other.name}, {"reason", both}});
}

}  // namespace recovery
