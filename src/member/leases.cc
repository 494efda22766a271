#include "member/leases.h"

#include <algorithm>
#include <iterator>

#include "auth/errors.h"
#include "base/bytes.h"
#include "base/failpoint/failpoint.h"
#include "base/fiber.h"
#include "base/log.h"
#include "cluster/config.h"
#include "cluster/member_client.h"
#include "cluster/membership.h"
#include "discovery/bootstrap.h"
#include "lease.pb.h"
#include "member/errors.h"
#include "member/metrics.h"
#include "member/turns.h"
#include "rpc.pb.h"

namespace member {
namespace {

using base::Code;
using base::Instant;
using base::LeaseId;
using base::Result;
using base::Status;

constexpr size_t kKeysStep = 1000;  // keys of a lease that are handled in one step
constexpr size_t kDeleteUnits = 4;  // see Fiber::worked()

Status lease_not_found() { return Status(Code::kNotFound, "etcdserver: requested lease not found"); }

bool at_least_3_6(const std::string& version) {
  const std::optional<discovery::MinorVersion> parsed = discovery::parse_minor_version(version);
  return parsed && *parsed >= discovery::MinorVersion{3, 6};
}

// A request in the log parsed when it was proposed, so a failure means corruption.
template <class Message>
bool parse_request(std::string_view bytes, Message* out) {
  return out->ParseFromArray(bytes.data(), static_cast<int>(bytes.size()));
}
Outcome malformed_lease_request() {
  return {Status(Code::kInternal, "etcdserver: the log entry holds a malformed request"), 0, {}};
}

lease::Options lessor_options(const cluster::Config& config) {
  lease::Options options;
  const uint64_t ms = uint64_t{3} * config.election_ticks() / 2 * config.heartbeat_ms;
  options.ttl_seconds_min = static_cast<int64_t>((ms + 999) / 1000);
  options.checkpoints = config.feature_gates.enabled(cluster::Feature::kLeaseCheckpoint);
  options.persist_checkpoints = config.feature_gates.enabled(cluster::Feature::kLeaseCheckpointPersist);
  return options;
}

// %016x, as etcd writes ids of leases.
std::string id_text(LeaseId id) { return base::padded_hex(static_cast<uint64_t>(id.value())); }

etcdserverpb::LeaseCheckpointRequest checkpoint_request(const std::vector<lease::Checkpoint>& checkpoints) {
  etcdserverpb::LeaseCheckpointRequest request;
  for (const lease::Checkpoint& checkpoint : checkpoints) {
    etcdserverpb::LeaseCheckpoint* out = request.add_checkpoints();
    out->set_id(checkpoint.id.value());
    out->set_remaining_ttl(checkpoint.remaining_ttl_s);
  }
  return request;
}

}  // namespace

Leases::Leases(Parts parts)
    : parts_(std::move(parts)),
      loop_(parts_.environment.loop),
      lessor_(parts_.backend, lessor_options(parts_.config)),
      fast_keep_alive_(parts_.config.feature_gates.enabled(cluster::Feature::kFastLeaseKeepAlive)) {}

std::unique_ptr<lease::LessorImage> Leases::restart(std::unique_ptr<lease::LessorImage> image) {
  on_cluster_version();
  return lessor_.restart(std::move(image));
}

void Leases::on_cluster_version() {
  lessor_.set_persist_checkpoints(parts_.config.feature_gates.enabled(cluster::Feature::kLeaseCheckpointPersist) ||
                                  at_least_3_6(parts_.membership.cluster_version()));
}

bool Leases::may_work() const { return lessor_.is_primary() && !parts_.consensus.stopping(); }

// Renewals that arrive during a stall wait in the sockets, and the expiry timer may fire before they are read. One heartbeat
// interval of each stall does count, so that leases still expire on a leader that stalls all the time.
// No time counts while the leader is silent: its followers hold their renewals back then.
Instant Leases::lessor_now() {
  const Instant now = loop_.clock().now(), before = std::exchange(last_running_, now);
  const base::Duration interval = std::chrono::milliseconds(parts_.config.heartbeat_ms);
  if (before == Instant()) return now;
  if (parts_.is_silent()) {
    lessor_.discount(now - before);
  } else if (now - before > kTicksMissedMax * interval) {
    lessor_.discount(now - before - interval);
  }
  return now;
}

bool Leases::has_remote_leader() const {
  const base::NodeId leader = parts_.consensus.leader();
  return leader != base::kNoNode && leader != parts_.membership.self();
}

// --- entries of the log -----------------------------------------------------------------------------------------------------

Outcome Leases::grant(std::string_view body) {
  etcdserverpb::LeaseGrantRequest request;
  if (!parse_request(body, &request)) return malformed_lease_request();
  Result<int64_t> granted = lessor_.grant(LeaseId(request.id()), request.ttl(), lessor_now());
  if (!granted.ok()) return {granted.status(), 0, {}};
  parts_.environment.metrics.lease_granted.add();
  parts_.environment.metrics.lease_ttl.observe(static_cast<double>(*granted));
  arm();
  etcdserverpb::LeaseGrantResponse response;
  response.set_id(request.id());
  response.set_ttl(*granted);
  return {Status(), parts_.store.current_revision(), response.SerializeAsString()};
}

// The keys and the lease's row are erased in the same engine commit.
Outcome Leases::revoke(std::string_view body) {
  etcdserverpb::LeaseRevokeRequest request;
  if (!parse_request(body, &request)) return malformed_lease_request();
  const LeaseId id(request.id());
  if (!lessor_.exists(id)) return {lease_not_found(), 0, {}};
  const bool reports_expiry = expiring_.contains(id);
  mvcc::Store::WriteTxn txn(parts_.store);
  std::string last;  // Each key leaves the lease as it is deleted.
  for (std::vector<std::string> keys; !(keys = lessor_.keys_behind(id, last, kKeysStep)).empty();) {
    for (const std::string& key : keys) (void)txn.delete_range(key, {});
    if (reports_expiry) on_expiry_(id, keys, txn.revision());
    last = std::move(keys.back());
    base::Fiber::worked(keys.size() * kDeleteUnits);
  }
  if (reports_expiry && !txn.wrote()) on_expiry_(id, {}, txn.revision());
  txn.commit();
  lessor_.erase(id);
  parts_.environment.metrics.lease_revoked.add();
  const auto waiting = revoke_waits_.find(id);
  if (waiting != revoke_waits_.end()) {
    const std::vector<Continuation> all = std::move(waiting->second);
    revoke_waits_.erase(waiting);
    revoke_waits_count_ -= all.size();
    for (const Continuation& resume : all) resume(Status());
  }
  return {Status(), parts_.store.current_revision(), {}};
}

Outcome Leases::checkpoint(std::string_view body) {
  etcdserverpb::LeaseCheckpointRequest request;
  if (!parse_request(body, &request)) return malformed_lease_request();
  const Instant now = lessor_now();
  for (const etcdserverpb::LeaseCheckpoint& one : request.checkpoints()) {
    lessor_.checkpoint(LeaseId(one.id()), one.remaining_ttl(), now);
  }
  arm();
  return {Status(), parts_.store.current_revision(), {}};
}

// --- events of the member ---

// Runs once per term, so that expired leases get no new time while their revokes are in flight. The previous leader may have
// renewed leases until it stepped down, up to two election timeouts after the others lost contact with it.
void Leases::on_leading(base::Term term) {
  if (std::exchange(leading_term_, term) == term) return;
  const auto extend = 2 * std::chrono::milliseconds(parts_.config.election_ms);
  lessor_.promote(lessor_now(), extend);
  if (!lessor_.is_primary()) return;  // Promotion took several turns, and another member leads by now.
  stalled_ = false;
  end_waits(leader_waits_, Status());
  arm();
}

void Leases::on_following() {
  lessor_.demote();
  loop_.cancel(timer_);
  timer_ = base::kNoTimer;
  // Renewals that wait for a revoke are retried: the new leader may have extended the lease.
  const auto all = std::exchange(revoke_waits_, {});
  revoke_waits_count_ = 0;
  for (const auto& [id, waits] : all) {
    for (const Continuation& resume : waits) resume(Status());
  }
  // Requests that waited for a leader are forwarded to it.
  if (parts_.consensus.leader() != base::kNoNode && !parts_.consensus.stopping()) end_waits(leader_waits_, Status());
}

void Leases::on_applied() {
  if (applied_waits_.empty()) return;
  const base::Index applied = parts_.consensus.applied_index();
  std::vector<Wait> all;
  all.swap(applied_waits_);
  for (Wait& wait : all) {
    if (wait.applied <= applied) {
      wait.resume(Status());
    } else {
      applied_waits_.push_back(std::move(wait));
    }
  }
}

// A quorum's confirmation from before a stall, or from during a leadership transfer, does not prove that we still lead.
void Leases::tick(Instant now) {
  const auto late = kTicksMissedMax * std::chrono::milliseconds(parts_.config.heartbeat_ms);
  if ((last_tick_ != Instant() && now - last_tick_ > late) || parts_.is_transferring()) on_stall(now);
  last_tick_ = now;
  const Instant lease_time = lessor_now();
  for (const LeaseId id : renewing_) lessor_.keep(id, lease_time);
  const auto expire = [now](std::vector<Wait>& waits, const Status& status) {
    if (waits.empty()) return;
    std::vector<Wait> all;
    all.swap(waits);
    for (Wait& wait : all) {
      if (wait.deadline <= now) {
        wait.resume(status);
      } else {
        waits.push_back(std::move(wait));
      }
    }
  };
  expire(applied_waits_, errors::timeout_waiting_applied());
  expire(leader_waits_, errors::no_leader());
}

void Leases::stop() {
  on_following();
  end_waits(applied_waits_, errors::stopped());
  end_waits(leader_waits_, errors::stopped());
}

// --- waiting ---

void Leases::add_wait(std::vector<Wait>& waits, Wait wait) {
  if (parts_.consensus.stopping()) return wait.resume(errors::stopped());
  if (waits.size() >= kWaitsMax) return wait.resume(errors::too_many_requests());
  waits.push_back(std::move(wait));
}

void Leases::end_waits(std::vector<Wait>& waits, const Status& status) {
  const std::vector<Wait> all = std::exchange(waits, {});
  for (const Wait& wait : all) wait.resume(status);
}

// An entry that is committed but not applied may grant the requested lease.
void Leases::wait_applied(Continuation resume) {
  const base::Index committed = parts_.consensus.committed_index();
  if (committed <= parts_.consensus.applied_index()) return resume(Status());
  add_wait(applied_waits_, {committed, loop_.clock().now() + kAppliedWaitMax, std::move(resume)});
}

bool Leases::leadership_in_doubt() const {
  if (stalled_ || parts_.is_transferring()) return true;
  const base::Duration span = loop_.clock().now() - last_tick_;
  return span > kTicksMissedMax * std::chrono::milliseconds(parts_.config.heartbeat_ms);
}

// etcd's ensureLeadership and waitAppliedIndex. A follower refuses at once. The barrier may be confirmed by another leader, so
// leadership is checked again afterwards. An unknown lease may have been granted by another leader, and a follower may
// have acknowledged a put that attached a key.
void Leases::when_primary(LeaseId id, Continuation resume) {
  if (!parts_.consensus.is_leader()) return resume(errors::not_primary());
  const auto when_applied = [this, resume] {
    wait_applied([this, resume](const Status& applied) {
      resume(applied.ok() && !lessor_.is_primary() ? errors::not_primary() : applied);
    });
  };
  if (!leadership_in_doubt() && lessor_.exists(id)) return parts_.consensus.after_promise(when_applied);
  const Instant asked = loop_.clock().now();
  parts_.consensus.linearizable_barrier([this, asked, resume, when_applied](const Status& read) {
    if (!read.ok() || !may_work() || !parts_.leads()) return resume(errors::not_primary());
    if (stalled_at_ <= asked) stalled_ = false;
    when_applied();
  });
}

// Waits for at most the request timeout.
void Leases::wait_leader(Continuation resume) {
  add_wait(leader_waits_, {base::Index(0), loop_.clock().now() + parts_.consensus.request_timeout(), std::move(resume)});
}

// --- renewals and lookups ---

std::optional<Result<int64_t>> Leases::renew_now(LeaseId id) {
  return leadership_in_doubt() ? std::nullopt : renew_as_leader(id);
}

std::optional<Result<int64_t>> Leases::renew_as_leader(LeaseId id) {
  if (FAILPOINT_ARMED(beforeCheckpointInLeaseRenew)) return std::nullopt;  // The failpoint must delay only this renewal.
  if (!may_work() || !fast_keep_alive_) return std::nullopt;
  if (!lessor_.exists(id) || lessor_.renewal_needs_checkpoint(id)) return std::nullopt;
  Result<int64_t> ttl = lessor_.renew(id, lessor_now());
  if (!ttl.ok() && ttl.status().code() == Code::kAborted) return std::nullopt;
  if (ttl.ok()) renewed();
  return ttl;
}

// Re-arms the timer, because a renewal may schedule a checkpoint.
void Leases::renewed() {
  parts_.environment.metrics.lease_renewed.add();
  arm();
}

// Retries after a pause, unless the deadline would have passed by then.
template <class Done>
void Leases::ask_again(Instant deadline, const Done& done, std::function<void()> again) {
  if (parts_.consensus.stopping()) return done(errors::stopped());
  if (loop_.clock().now() + kAskLeaderPause > deadline) return done(errors::timeout());
  loop_.after(kAskLeaderPause, std::move(again));
}

void Leases::renew(LeaseId id, Renewed done, std::optional<std::string> user) {
  try_renewal({id, std::move(user), loop_.clock().now() + parts_.consensus.request_timeout(), std::move(done)});
}

bool Leases::needs_confirmation(LeaseId id) const { return may_work() && leadership_in_doubt() && lessor_.exists(id); }

// A barrier would not do, because it cannot pass while the store is blocked.
void Leases::confirm_leadership(LeaseId kept, Continuation resume) {
  lessor_.keep(kept, lessor_now());
  parts_.confirm_leader([this, resume = std::move(resume), asked = loop_.clock().now()](const Status& confirmed) {
    if (!confirmed.ok() || !parts_.leads()) return resume(errors::not_primary());
    if (stalled_at_ <= asked) stalled_ = false;
    resume(Status());
  });
}

void Leases::try_renewal(const Renewal& renewal, bool is_confirmed) {
  if (!is_confirmed && needs_confirmation(renewal.id)) {
    return confirm_leadership(renewal.id, [this, renewal](const Status& leads) {
      leads.ok() ? try_renewal(renewal, /*is_confirmed=*/true) : retry_renewal(renewal);
    });
  }
  if (std::optional<Result<int64_t>> now = renew_as_leader(renewal.id)) return renewal.done(std::move(*now));
  if (may_work()) {
    return renew_here(renewal.id, [this, renewal](Result<int64_t> ttl) {
      if (ttl.ok() || ttl.status().code() != Code::kFailedPrecondition) return renewal.done(std::move(ttl));
      // We no longer lead, or cannot confirm it, so the request goes to the leader.
      may_work() ? retry_renewal(renewal) : try_renewal(renewal);
    });
  }
  if (has_remote_leader()) return forward_renewal(renewal);
  wait_leader([this, renewal](const Status& led) { led.ok() ? try_renewal(renewal) : renewal.done(led); });
}

void Leases::retry_renewal(const Renewal& renewal) {
  ask_again(renewal.deadline, renewal.done, [this, renewal] { try_renewal(renewal); });
}

void Leases::forward_renewal(const Renewal& renewal) {
  etcdserverpb::LeaseKeepAliveRequest request;
  request.set_id(renewal.id.value());
  peer::Question question;
  question.body = request.SerializeAsString();
  if (renewal.user) question.fields.emplace_back(kUserField, base::base64_encode(*renewal.user));
  if (lessor_.exists(renewal.id)) question.fields.emplace_back(kLeaseExistsField, "true");
  const auto on_answer = [this, renewal](const Result<std::string>& answer) {
    if (answer.ok()) {
      etcdserverpb::LeaseKeepAliveResponse response;
      // An empty body parses too, so only a response with the lease's id counts.
      if (response.ParseFromString(*answer) && response.id() == renewal.id.value()) return renewal.done(response.ttl());
    } else if (const Code code = answer.status().code();
               code == Code::kNotFound || code == Code::kPermissionDenied || parts_.consensus.stopping()) {
      return renewal.done(answer.status());
    }
    retry_renewal(renewal);
  };
  ask_leader(cluster::kLeaseRenewalPage, std::move(question), on_answer);
}

void Leases::ask_leader(std::string_view path, peer::Question question, std::function<void(Result<std::string>)> done) {
  const cluster::Member* leader = parts_.membership.find(parts_.consensus.leader());
  cluster::MemberClient* members = parts_.environment.members;
  if (leader == nullptr || members == nullptr) return done(errors::no_leader());
  question.method = "POST";
  question.target = path;
  question.fields.emplace_back("Content-Type", "application/protobuf");
  question.answer_bytes_max = kLeaseAnswerBytesMax;
  members->ask(*leader, std::move(question), kAskLeaderTimeout, [done = std::move(done)](Result<peer::Answer> answer) {
    if (!answer.ok()) return done(Status(Code::kUnavailable, std::string(answer.status().text())));
    if (answer->status == 200) return done(std::move(answer->body));
    // A client gives up its lease after either, so a proxy's status must not pass for them.
    if (answer->status == 404 && answer->body.starts_with("lease not found")) return done(lease_not_found());
    if (answer->status == 403 && answer->body.starts_with("permission denied")) return done(auth::errors::denied());
    done(Status(Code::kUnavailable, "the leader answered " + std::to_string(answer->status)));
  });
}

void Leases::renew_ahead(LeaseId id, Renewed on_renewed) {
  const auto resume = [this, id, done = std::move(on_renewed)](const Status& leads) {
    if (!leads.ok()) return done(leads);
    std::optional<Result<int64_t>> ttl = renew_as_leader(id);
    ttl ? done(std::move(*ttl)) : renew_here(id, done);
  };
  needs_confirmation(id) ? confirm_leadership(id, resume) : resume(Status());
}

// A renewal may wait for as long as the store blocks applying. Its lease must not expire meanwhile, but all others must.
void Leases::renew_here(LeaseId id, Renewed on_renewed) {
  lessor_.keep(id, lessor_now());
  const Renewed done = [this, waiting = renewing_.insert(id), on_renewed = std::move(on_renewed)](Result<int64_t> ttl) {
    renewing_.erase(waiting);
    on_renewed(std::move(ttl));
  };
  when_primary(id, [this, id, done](const Status& leads) {
    if (!leads.ok()) return done(leads);
    base::failpoint::Gate gate;  // this renewal's own
    const auto resume = [this, id, done] { checkpoint_and_finish(id, done); };
    if (FAILPOINT_PASS(beforeCheckpointInLeaseRenew, gate, loop_, resume)) resume();
  });
}

void Leases::checkpoint_and_finish(LeaseId id, const Renewed& done) {
  if (!lessor_.begin_clearing(id)) return finish_renewal(id, done);
  // Clear the last checkpoint first, or the followers would keep its shorter remaining TTL.
  const auto on_cleared = [this, id, done](const Status& cleared) {
    cleared.ok() ? finish_renewal(id, done) : done(errors::not_primary());  // The caller retries.
  };
  parts_.consensus.propose_message(wire::Op::kLeaseCheckpoint, checkpoint_request({{id, 0}}), on_cleared);
}

void Leases::finish_renewal(LeaseId id, Renewed done) {
  Result<int64_t> ttl = lessor_.renew(id, lessor_now());
  if (ttl.ok()) renewed();
  if (ttl.ok() || ttl.status().code() != Code::kAborted) return done(std::move(ttl));
  // The lease has expired. The renewal is answered once its keys are deleted.
  if (revoke_waits_count_ >= kWaitsMax) return done(errors::too_many_requests());
  ++revoke_waits_count_;
  revoke_waits_[id].push_back([this, id, done = std::move(done)](const Status&) { finish_renewal(id, done); });
}

void Leases::find(LeaseId id, bool with_keys, FoundDone done) {
  find_until(id, with_keys, loop_.clock().now() + parts_.consensus.request_timeout(), std::move(done));
}

void Leases::find_until(LeaseId id, bool with_keys, Instant deadline, FoundDone done) {
  if (may_work()) {
    return find_here(id, with_keys, [this, id, with_keys, deadline, done = std::move(done)](Result<Found> found) {
      if (found.ok() || found.status().code() != Code::kFailedPrecondition) return done(std::move(found));
      if (!may_work()) return find_until(id, with_keys, deadline, done);
      ask_again(deadline, done, [this, id, with_keys, deadline, done] { find_until(id, with_keys, deadline, done); });
    });
  }
  if (has_remote_leader()) {
    leasepb::LeaseInternalRequest request;
    request.mutable_leasetimetoliverequest()->set_id(id.value());
    request.mutable_leasetimetoliverequest()->set_keys(with_keys);
    peer::Question question;
    question.body = request.SerializeAsString();
    return ask_leader(
        cluster::kLeaseLookupPage, std::move(question),
        [this, id, with_keys, deadline, done = std::move(done)](Result<std::string> answer) {
          leasepb::LeaseInternalResponse response;
          if (answer.ok() && response.ParseFromString(*answer) && response.leasetimetoliveresponse().id() == id.value()) {
            const etcdserverpb::LeaseTimeToLiveResponse& inner = response.leasetimetoliveresponse();
            Found found;
            found.granted_ttl_s = inner.grantedttl();
            found.remaining_s = inner.ttl();
            found.keys.assign(inner.keys().begin(), inner.keys().end());
            return done(std::move(found));
          }
          if (!answer.ok() && (answer.status().code() == Code::kNotFound || parts_.consensus.stopping())) {
            return done(answer.status());
          }
          ask_again(deadline, done, [this, id, with_keys, deadline, done] { find_until(id, with_keys, deadline, done); });
        });
  }
  wait_leader([this, id, with_keys, deadline, done = std::move(done)](const Status& led) {
    if (!led.ok()) return done(led);
    find_until(id, with_keys, deadline, done);
  });
}

void Leases::find_here(LeaseId id, bool with_keys, FoundDone done) {
  when_primary(id, [this, id, with_keys, done = std::move(done)](const Status& leads) {
    if (!leads.ok()) return done(leads);
    Result<Found> found = look_up(id);
    if (!found.ok() || !with_keys) return done(std::move(found));
    auto collected = std::make_shared<Found>(std::move(*found));
    const auto more = [this, id, collected] {
      const std::string_view last = collected->keys.empty() ? std::string_view() : std::string_view(collected->keys.back());
      std::vector<std::string> keys = lessor_.keys_behind(id, last, kKeysStep);
      std::ranges::move(keys, std::back_inserter(collected->keys));
      return keys.size() == kKeysStep;
    };
    if (!more()) return done(std::move(*collected));
    // Keys that are attached or detached meanwhile may or may not be listed.
    const auto is_complete = std::make_shared<bool>(false);
    parts_.turns.add_long(
        [more, is_complete] {
          while (!base::Fiber::cancelled() && more()) base::Fiber::worked(kKeysStep / 4);
          *is_complete = !base::Fiber::cancelled();
        },
        [this] { return !parts_.consensus.stopping(); },
        [this, done, collected, is_complete] {
          if (parts_.consensus.stopping()) return done(errors::stopped());
          // A received snapshot cancels the listing. The caller then retries.
          *is_complete ? done(std::move(*collected)) : done(errors::not_primary());
        });
  });
}

Result<Leases::Found> Leases::look_up(LeaseId id) {
  FAILPOINT(beforeLookupWhenLeaseTimeToLive);
  Result<lease::Info> info = lessor_.find(id, lessor_now());
  if (!info.ok()) return info.status();
  return Found{info->granted_ttl_s, std::chrono::duration_cast<std::chrono::seconds>(info->remaining).count(), {}};
}

// --- expiry and checkpoints ---

// Schedules the next scan: when the earliest lease may expire, a checkpoint is due, or half of a batch of revokes is applied.
void Leases::arm() {
  if (!may_work()) return;
  Instant next = Instant::max();
  if (revokes_in_flight_ <= kRevokesInFlightMax / 2) next = std::max(lessor_.next_deadline(), paused_until_);
  if (!checkpoint_in_flight_) next = std::min(next, lessor_.next_checkpoint());
  if (next == Instant::max()) return;
  if (!backlog_) next = std::max(next, last_scan_ + kScanSpacing);
  if (timer_ != base::kNoTimer) {
    if (timer_at_ <= next) return;
    loop_.cancel(timer_);
  }
  timer_at_ = next;
  timer_ = loop_.at(next, [this] {
    timer_ = base::kNoTimer;
    scan();
  });
}

void Leases::scan() {
  if (!may_work()) return;
  last_scan_ = lessor_now();
  // A checkpoint forwarded to another leader would be older than what that leader knows.
  if (!checkpoint_in_flight_ && parts_.leads()) propose_checkpoints(last_scan_);
  if (last_scan_ >= paused_until_) revoke_expired(last_scan_);
  arm();
}

void Leases::revoke_expired(Instant now) {
  // A stalled leader may have been replaced without knowing it. Forwarded to the new leader, its revokes would end leases that
  // were renewed there (etcd's TestLeaseRevoke_IgnoreOldLeader).
  if (!parts_.leads()) {
    paused_until_ = now + kRevokePause;
    return;
  }
  const size_t room = kRevokesInFlightMax - revokes_in_flight_;
  const std::vector<LeaseId> over = lessor_.expired(now, room);
  backlog_ = over.size() == room;
  etcdserverpb::LeaseRevokeRequest request;
  for (const LeaseId id : over) {
    request.set_id(id.value());
    ++revokes_in_flight_;
    if (on_expiry_) expiring_.insert(id);
    parts_.propose_in_term(wire::Op::kLeaseRevoke, request, [this, id](const Status& status) { revoke_done(id, status); });
  }
}

void Leases::revoke_done(LeaseId id, const Status& status) {
  --revokes_in_flight_;
  expiring_.erase(id);
  if (status.ok()) {
    parts_.environment.metrics.lease_expired.add();
  } else if (!parts_.consensus.stopping()) {
    base::log::warn("failed to revoke lease", {{"lease-id", id_text(id)}, {"error", status}});
    // A lease that a client revoked meanwhile is no reason to back off.
    if (status.code() != Code::kNotFound) paused_until_ = loop_.clock().now() + kRevokePause;
  }
  arm();
}

void Leases::propose_checkpoints(Instant now) {
  const std::vector<lease::Checkpoint> due = lessor_.due_checkpoints(now, kCheckpointsPerEntryMax);
  if (due.empty()) return;
  checkpoint_in_flight_ = true;
  const auto on_applied = [this](const Status&) {
    checkpoint_in_flight_ = false;
    arm();
  };
  parts_.propose_in_term(wire::Op::kLeaseCheckpoint, checkpoint_request(due), on_applied);
  if (!checkpoint_in_flight_) lessor_.put_off(due, now + kRevokePause);  // Refused at once.
}

}  // namespace member
