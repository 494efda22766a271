#include "member/operations/fitness_check.h"

#include <memory>
#include <set>
#include <utility>

#include "base/bytes.h"
#include "base/gather.h"
#include "cluster/member_client.h"
#include "member/errors.h"
#include "member/integrity/disk_liveness.h"
#include "member/integrity/self_repair.h"
#include "member/observe/state_report.h"
#include "member/operations/quorum_check.h"
#include "member/replication/raft_driver.h"
#include "member/replication/reconfiguration.h"

namespace member {
namespace {

using base::Code;
using base::NodeId;
using base::Result;
using base::Status;
using browsepb::MemberFitness;

constexpr std::string_view kLinearizablePage = "/downgrade/enabled";  // of etcd 3.5 and later
constexpr base::Duration kWalPollInterval = std::chrono::milliseconds(5);
constexpr size_t kFitnessBytesMax = 64u << 10;

MemberFitness unfit(const std::string& problem) {
  MemberFitness fitness;
  fitness.set_problem(problem);
  return fitness;
}

MemberFitness unresponsive(const Status& error) { return unfit("does not respond: " + std::string(error.text())); }

}  // namespace

// --- this member ---

// A linearizable read that gives up after kSelfCheckTimeout.
void FitnessCheck::linearizable_read(Consensus::Done done) {
  const auto once = [pending = std::make_shared<Consensus::Done>(std::move(done))](const Status& status) {
    if (*pending) std::exchange(*pending, nullptr)(status);
  };
  base::Loop& loop = parts_.environment.loop;
  const base::TimerId timer = loop.after(kSelfCheckTimeout, [once] { once(errors::timeout()); });
  parts_.consensus.linearizable_barrier([&loop, timer, once](const Status& status) {
    loop.cancel(timer);
    once(status);
  });
}

browsepb::Condition FitnessCheck::condition() const {
  browsepb::Condition own;
  own.set_stopping(stopped_ || parts_.reconfiguration.leaving());
  own.set_refusal(std::string(parts_.health.failure().text()));
  own.set_store_damage(parts_.repair.store_damage());
  own.set_paused(!parts_.health.serving() && parts_.health.failure().ok());
  own.set_disk_stalled(parts_.disk.has_store_stalled());
  own.set_corrupt_alarm(parts_.alarms.all().contains({parts_.membership.self(), AlarmType::kCorrupt}));
  return own;
}

MemberFitness FitnessCheck::own_fitness(const browsepb::Condition& own, bool has_caught_up) const {
  MemberFitness fitness = judge_fitness(own, has_caught_up);
  fitness.mutable_member()->set_id(parts_.membership.self().value());
  fitness.set_self_reported(true);
  fitness.set_cluster_id(parts_.membership.cluster_id());
  fitness.set_leader_priority(parts_.leader_priority());
  const peer::Transport* peers = parts_.environment.peers;
  for (const auto& [id, member] : parts_.membership.members()) {
    const bool is_cut = cut_until_.contains(id) && parts_.environment.loop.clock().now() < cut_until_.at(id);
    if (id == parts_.membership.self() || (peers != nullptr && peers->is_linked(id) && !is_cut)) continue;
    fitness.add_unreached_peers(id.value());
  }
  return fitness;
}

void FitnessCheck::on_link_cut(NodeId id) {
  cut_until_[id] = parts_.environment.loop.clock().now() + parts_.config.raft_read_timeout;
}

void FitnessCheck::check_self(Done done) {
  if (MemberFitness fitness = own_fitness(condition(), true); fitness.unsound()) return done(std::move(fitness));
  const base::Instant deadline = parts_.environment.loop.clock().now() + kSelfCheckTimeout;
  linearizable_read([this, deadline, done = std::move(done)](const Status& read) {
    if (!read.ok()) return done(own_fitness(condition(), false));
    wait_for_wal(parts_.driver.applied(), deadline, done);
  });
}

// A member applies what a quorum has committed, even while its own WAL is stalled.
void FitnessCheck::wait_for_wal(base::Index index, base::Instant deadline, Done done) {
  base::Loop& loop = parts_.environment.loop;
  if (stopped_ || parts_.driver.saved() >= index) return done(own_fitness(condition(), true));
  if (loop.clock().now() >= deadline) {
    browsepb::Condition own = condition();
    if (parts_.disk.log_wait() >= kWalStallReported) own.set_disk_stalled(true);
    return done(own_fitness(own, false));
  }
  loop.after(kWalPollInterval, [this, index, deadline, done = std::move(done)] { wait_for_wal(index, deadline, done); });
}

// --- another member ---

void FitnessCheck::request_page(const cluster::Member& member, std::string_view page,
                                std::function<void(Result<peer::Answer>)> done) {
  if (stopped_ || parts_.environment.members == nullptr) return done(errors::stopped());
  peer::Question question;
  question.target = page;
  question.answer_bytes_max = kFitnessBytesMax;
  parts_.environment.members->ask(member, std::move(question), kPeerCheckTimeout,
                                  [this, done = std::move(done)](Result<peer::Answer> answer) {
                                    stopped_ ? done(errors::stopped()) : done(std::move(answer));
                                  });
}

MemberFitness FitnessCheck::read_report(NodeId id, const Result<peer::Answer>& answer) const {
  if (!answer.ok()) return unresponsive(answer.status());
  MemberFitness fitness;
  if (answer->status != 200 || !fitness.ParseFromString(answer->body)) {
    return unfit("responds with HTTP status " + std::to_string(answer->status) + " and no report");
  }
  if (fitness.cluster_id() != parts_.membership.cluster_id() || fitness.member().id() != id.value()) {
    return unfit("is not the member that responds at its peer URL");
  }
  return fitness;
}

MemberFitness FitnessCheck::read_linearizable_page(NodeId id, const Result<peer::Answer>& answer) const {
  if (!answer.ok()) return unresponsive(answer.status());
  if (answer->find("x-etcd-cluster-id") != base::hex(parts_.membership.cluster_id())) {
    return unfit("does not respond as a member of this cluster");
  }
  browsepb::Condition known;
  known.set_corrupt_alarm(parts_.alarms.all().contains({id, AlarmType::kCorrupt}));
  return judge_fitness(known, answer->status == 200);
}

void FitnessCheck::check(const cluster::Member& member, std::string_view page, Done done) {
  const auto finish = [member, done = std::move(done)](MemberFitness fitness) {
    fitness.clear_member();
    fill_member(member, fitness.mutable_member());
    done(std::move(fitness));
  };
  if (member.id == parts_.membership.self()) return check_self(finish);
  if (member.name.empty()) return finish(unfit("has not started"));
  request_page(member, page, [this, member, finish](const Result<peer::Answer>& report) {
    if (!report.ok() || report->status != 404) return finish(read_report(member.id, report));
    request_page(member, kLinearizablePage, [this, id = member.id, finish](const Result<peer::Answer>& answer) {
      finish(read_linearizable_page(id, answer));
    });
  });
}

// --- all members ---

void FitnessCheck::survey(SurveyDone done) {
  if (queued_.size() >= kSurveyWaitersMax) return done(errors::too_many_requests());
  queued_.push_back(std::move(done));
  start_survey();
}

void FitnessCheck::check_joined(Consensus::Done done) {
  if (has_joined_) return done(Status());
  survey([this, done = std::move(done)](const Result<browsepb::FitnessResponse>& cluster) mutable {
    if (stopped_ || !cluster.ok()) return done(stopped_ ? errors::stopped() : cluster.status());
    const peer::Transport* peers = parts_.environment.peers;
    std::set<uint64_t> dialers;
    for (const auto& [id, member] : parts_.membership.members()) {
      if (peers != nullptr && peers->is_dialed_by(id)) dialers.insert(id.value());
    }
    const Status joined = judge_joining(*cluster, parts_.membership.self().value(), dialers);
    has_joined_ = has_joined_ || joined.ok();
    done(joined);
  });
}

void FitnessCheck::start_survey() {
  if (!surveying_.empty() || queued_.empty()) return;
  surveying_.swap(queued_);
  run_survey();
}

void FitnessCheck::run_survey() {
  linearizable_read([this](const Status& read) {
    if (read.ok()) return check_all();
    finish_survey(stopped_ ? errors::stopped() : Status(Code::kUnavailable, "no leader with a quorum responds"));
  });
}

void FitnessCheck::check_all() {
  const std::vector<cluster::Member> members = cluster::all_members(parts_.membership);
  VERIFY(!members.empty());  // A leader has confirmed the list.
  const auto check_one = [this](const cluster::Member& member, Done done) { check(member, kFitnessPage, std::move(done)); };
  const base::Term term = parts_.driver.term();
  base::gather<MemberFitness>(members, check_one, [this, members, term](std::vector<MemberFitness> results) {
    const cluster::Membership& membership = parts_.membership;
    if (cluster::all_members(membership) != members) return check_all();
    // Two members that have each caught up with a different leader may not reach each other.
    if (parts_.driver.term() != term) return run_survey();
    browsepb::FitnessResponse response;
    response.mutable_header()->set_cluster_id(membership.cluster_id());
    response.mutable_header()->set_member_id(membership.self().value());
    response.mutable_header()->set_raft_term(parts_.driver.term().value());
    for (MemberFitness& result : results) *response.add_members() = std::move(result);
    response.set_leader(parts_.consensus.leader().value());
    response.set_removed_known(true);
    for (const NodeId removed : membership.removed()) response.add_removed(removed.value());
    response.set_learners_max(parts_.config.max_learners);
    finish_survey(response);
  });
}

void FitnessCheck::finish_survey(const Result<browsepb::FitnessResponse>& result) {
  for (SurveyDone& done : std::exchange(surveying_, {})) done(result);
  start_survey();
}

}  // namespace member
