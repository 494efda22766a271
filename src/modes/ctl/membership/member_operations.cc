#include "modes/ctl/membership/member_operations.h"

#include <algorithm>
#include <optional>
#include <ostream>
#include <utility>

#include "base/bytes.h"
#include "base/read_time.h"
#include "base/text/quote.h"
#include "base/text/split.h"
#include "base/text/trimmed.h"
#include "cli/full_names.h"
#include "member/operations/quorum_check.h"
#include "modes/ctl/membership/cluster_access.h"
#include "modes/ctl/membership/member_plan.h"
#include "modes/ctl/print/readable.h"
#include "net/run_until.h"
#include "net/url.h"
#include "wire/etcd_errors.h"

namespace ctl {
namespace {

using base::Code;
using base::Result;
using base::Status;
using browsepb::FitnessResponse;
using browsepb::MemberFitness;
using cli::fail;
using cli::kExitBadArguments;
using cli::kExitError;
using cli::kExitOk;

constexpr base::Duration kStepInterval = std::chrono::milliseconds(200);
// How long a refusal of ours, or the failure to reach the cluster at all, must persist: long enough for an election.
constexpr base::Duration kRefusalTimeout = std::chrono::seconds(3);
// The same for other failures. A member rejects changes until it has been connected to the others for 5 s.
constexpr base::Duration kFailureTimeout = std::chrono::seconds(30);

constexpr const char* kCanStopDetails =
    R"(Checks whether the cluster keeps its quorum while this member is stopped. Only voters that respond, have caught up and
are sound count. The exit code is 0 for yes, and not 0 for no or if it cannot be checked.)";
constexpr const char* kReplaceDetails =
    R"(Replaces a member, running or not, given by ID or name. Adds the new member as a learner, prints the settings to start it
with, waits until it has caught up, and promotes it. The old member is removed last if it is healthy and has other peer URLs,
otherwise first. A step that would cost the quorum is refused. After an interruption, run the same command again.)";
constexpr const char* kRetireDetails =
    R"(Removes members, given by ID or name, one at a time. Stops if the remaining healthy voters would be no quorum. Members
that do not exist are skipped, so the command can be repeated.)";

void pause_between_steps() {
  asio::io_context loop(1);
  net::run_until(loop, [] { return false; }, kStepInterval);
}

bool is_permanent(const Status& error) {
  return error.code() == Code::kInvalidArgument || wire::etcd_errors::kAnyPermissionDenied.matches(error) ||
         wire::etcd_errors::kUserNotFound.matches(error) || wire::etcd_errors::kTooManyLearners.matches(error);
}

// Repeats "survey the cluster, take the next step" until the goal is reached. A change whose outcome is unknown needs no
// special care, because the next survey shows whether it took effect.
class MemberOperation {
 public:
  // `old_text`: the member to remove, as the user named it; empty: none.
  MemberOperation(const Setup& setup, cli::Terminal& terminal, ClusterAccess& access, std::string old_text, MemberGoal goal)
      : setup_(setup), terminal_(terminal), access_(access), old_text_(std::move(old_text)), goal_(std::move(goal)) {}

  // `follows_store`: the wait may also take the time to copy the store.
  Exit run(base::Duration wait_timeout, bool follows_store) {
    const base::RealClock clock;
    const base::Instant began = clock.now();
    base::Instant last_success = began;
    std::optional<base::Instant> refused_since;
    for (;;) {
      const Status status = take_step();
      terminal_.out.flush();
      if (outcome_) return *outcome_;
      if (status.ok()) last_success = clock.now();
      const bool is_refused = !resolved_ || status.code() == Code::kAborted;
      refused_since = is_refused ? std::optional(refused_since.value_or(clock.now())) : std::nullopt;
      const bool has_persisted =
          clock.now() - last_success >= kFailureTimeout || clock.now() - refused_since.value_or(clock.now()) >= kRefusalTimeout;
      if (!status.ok() && (is_permanent(status) || has_persisted)) return give_up(status.text());
      if (status.ok() && !waiting_for_.empty() && std::exchange(follows_store, false)) wait_timeout += copy_time();
      if (!waiting_for_.empty() && clock.now() - began >= wait_timeout) return give_up("timed out: " + waiting_for_);
      if (!status.ok() || !waiting_for_.empty()) pause_between_steps();
    }
  }

 private:
  // REQUIRES: the last survey succeeded.
  base::Duration copy_time() {
    etcdserverpb::StatusResponse status;
    (void)access_.change("/etcdserverpb.Maintenance/Status", etcdserverpb::StatusRequest(), status);
    return base::read_time_max(static_cast<uint64_t>(status.dbsize()));
  }

  Exit give_up(std::string_view reason) const {
    const bool is_half_done = has_removed_ || new_id_ != 0;
    return fail(kExitError, escape_line(reason) + (is_half_done ? "; run the command again to resume" : ""));
  }

  void note(const std::string& text) { terminal_.err << escape_line(text) << "\n" << std::flush; }

  Status resolve(const FitnessResponse& cluster) {
    if (goal_.peer_urls.empty()) {
      const Result<const MemberFitness*> found = member::member_named(cluster, old_text_);
      if (!found.ok() && found.status().code() != Code::kNotFound) return found.status();
      goal_.old_id = found.ok() ? (*found)->member().id() : 0;
    } else if (!old_text_.empty()) {
      const Result<uint64_t> found = find_replaced(cluster, old_text_, goal_);
      if (!found.ok()) return found.status();
      goal_.old_id = *found;
    }
    if (Status valid = check_goal(cluster, goal_); !valid.ok()) return valid;
    if (!old_text_.empty() && goal_.old_id == 0) {
      note(member::members_named(cluster, old_text_).empty()
               ? old_text_ + " is not a member, so nothing is removed"
               : old_text_ + " is already the new member; to replace it again, give its ID");
    }
    return {};
  }

  Status take_step() {
    const Result<FitnessResponse> cluster = access_.survey();
    if (!cluster.ok()) return cluster.status();
    if (!std::exchange(resolved_, true)) {
      if (const Status status = resolve(*cluster); !status.ok()) return finish(failed(status));
    }
    const MemberFitness* const added = new_member(*cluster, goal_);
    if (added == nullptr && new_id_ != 0) return finish(fail(kExitError, "the new member has been removed meanwhile"));
    if (added != nullptr && std::exchange(new_id_, added->member().id()) != added->member().id()) announce(*cluster, *added);

    const Result<MemberStep> step = next_step(*cluster, goal_);
    if (!step.ok()) return step.status();
    if (*step != MemberStep::kWaitForNew && *step != MemberStep::kPromote) waiting_for_.clear();
    switch (*step) {
      case MemberStep::kRemoveOld:
        return remove_old(*cluster);
      case MemberStep::kAddLearner:
        return add_learner();
      case MemberStep::kWaitForNew:
        return wait(added->problem());
      case MemberStep::kPromote:
        return promote(*cluster);
      case MemberStep::kDone:
        break;
    }
    if (added != nullptr) note(goal_.name + " is a voting member");
    return finish(Exit());
  }

  Status finish(Exit exit) {
    outcome_ = std::move(exit);
    return {};
  }

  Status wait(const std::string& problem) {
    const std::string text = goal_.name + " " + problem;
    if (std::exchange(waiting_for_, text) != text) note("waiting: " + text);
    return {};
  }

  // Also after an interruption, because the earlier output may be lost.
  void announce(const FitnessResponse& cluster, const MemberFitness& added) {
    if (!added.member().islearner() && added.problem().empty()) return;
    etcdserverpb::MemberAddResponse response;
    *response.mutable_header() = cluster.header();
    *response.mutable_member() = added.member();
    for (const MemberFitness& fitness : cluster.members()) *response.add_members() = fitness.member();
    const std::string action = added.member().islearner() ? "added as learner to" : "added to";
    (void)setup_.printer->member_change({new_id_, action, response.header(), response.members(), &response.member(), response});
    if (setup_.printer->format() != Format::kSimple) return;
    // Entries of --initial-cluster with the same name would be read as one member.
    for (etcdserverpb::Member& listed : *response.mutable_members()) {
      if (listed.name().empty() || listed.name() == goal_.name) listed.set_name(base::hex(listed.id()));
    }
    std::string urls;
    for (const std::string& url : goal_.peer_urls) urls += (urls.empty() ? "" : ",") + url;
    print_environment(goal_.name, urls, response, terminal_.out);
    terminal_.out.flush();
  }

  Status add_learner() {
    etcdserverpb::MemberAddRequest request;
    for (const std::string& url : goal_.peer_urls) request.add_peerurls(url);
    request.set_islearner(true);
    etcdserverpb::MemberAddResponse response;
    return access_.change("/etcdserverpb.Cluster/MemberAdd", request, response);
  }

  Status promote(const FitnessResponse& cluster) {
    etcdserverpb::MemberPromoteRequest request;
    request.set_id(new_id_);
    etcdserverpb::MemberPromoteResponse response;
    Status status = access_.change("/etcdserverpb.Cluster/MemberPromote", request, response);
    if (wire::etcd_errors::kLearnerNotReady.matches(status)) return wait("is not in sync with the leader");
    if (!status.ok()) return status;
    waiting_for_.clear();
    const Exit printed =
        setup_.printer->member_change({new_id_, "promoted in", response.header(), response.members(), nullptr, response});
    return old_member(cluster, goal_) == nullptr ? finish(printed) : Status();
  }

  // Go etcd does not transfer the leadership before it removes itself, so its clients would wait for an election.
  void move_leadership_from(const FitnessResponse& cluster, const MemberFitness& leader) {
    const auto next = std::ranges::find_if(cluster.members(), [&leader](const MemberFitness& fitness) {
      return &fitness != &leader && !fitness.member().islearner() && fitness.problem().empty();
    });
    VERIFY(next != cluster.members().end());  // The removal is safe.
    const Status moved = access_.move_leader(leader.member(), next->member().id());
    if (!moved.ok()) note("could not transfer the leadership first: " + std::string(moved.text()));
  }

  Status remove_old(const FitnessResponse& cluster) {
    const MemberFitness& old = *old_member(cluster, goal_);
    if (cluster.leader() == goal_.old_id && !old.self_reported() && !std::exchange(has_moved_leader_, true)) {
      move_leadership_from(cluster, old);
      return {};
    }
    etcdserverpb::MemberRemoveRequest request;
    request.set_id(goal_.old_id);
    etcdserverpb::MemberRemoveResponse response;
    if (Status status = access_.change("/etcdserverpb.Cluster/MemberRemove", request, response); !status.ok()) return status;
    has_removed_ = true;
    const Exit printed =
        setup_.printer->member_change({goal_.old_id, "removed from", response.header(), response.members(), nullptr, response});
    // Without another survey: the removed member may have been the only reachable endpoint.
    const MemberFitness* const added = new_member(cluster, goal_);
    const bool was_last_step = goal_.peer_urls.empty() || (added != nullptr && !added->member().islearner());
    return was_last_step ? finish(printed) : Status();
  }

  const Setup& setup_;
  cli::Terminal& terminal_;
  ClusterAccess& access_;
  const std::string old_text_;
  MemberGoal goal_;
  bool resolved_ = false;  // a survey has succeeded, and goal_.old_id is set
  bool has_moved_leader_ = false;
  bool has_removed_ = false;
  uint64_t new_id_ = 0;
  std::string waiting_for_;  // what the new member lacks; empty: this is not waiting for it
  std::optional<Exit> outcome_;
};

// One operation for each of `old_members`, up to the first failure.
Exit run_operations(const Invocation& invocation, const std::vector<std::string>& old_members, const MemberGoal& goal,
                    base::Duration wait_timeout) {
  Setup setup;
  if (Exit exit = prepare(invocation, setup, {Format::kSimple, Format::kJson}); exit.code != kExitOk) return exit;
  ClusterAccess access(setup);
  for (const std::string& old : old_members) {
    MemberOperation operation(setup, invocation.terminal, access, std::string(base::trimmed(old)), goal);
    if (Exit exit = operation.run(wait_timeout, wait_timeout == kNewMemberWaitDefault); exit.code != kExitOk) return exit;
  }
  return {};
}

Exit run_addition(const Invocation& invocation, const std::string& old_text, const std::string& name,
                  const std::string& peer_urls, base::Duration wait_timeout) {
  if (name.empty() || name.find_first_of(",=") != std::string::npos) {
    return fail(kExitBadArguments, "the new member's name must not be empty or contain ',' or '='");
  }
  if (wait_timeout <= base::Duration(0)) return fail(kExitBadArguments, "--wait-timeout must be positive");
  if (peer_urls.empty()) return fail(kExitBadArguments, "member peer urls not provided");
  const Result<net::Urls> urls = net::parse_urls(base::split(peer_urls, ','));
  if (!urls.ok()) return failed(urls.status());
  return run_operations(invocation, {old_text}, {0, name, net::texts(*urls)}, wait_timeout);
}

bool no_blank_arguments(const Invocation& invocation) {
  return std::ranges::none_of(invocation.arguments, [](const std::string& word) { return base::trimmed(word).empty(); });
}

struct ReplaceOptions {
  std::string peer_urls;
  base::Duration wait_timeout = kNewMemberWaitDefault;
};

Exit run_replace(const Invocation& invocation, const ReplaceOptions& options) {
  if (invocation.arguments.size() != 2 || !no_blank_arguments(invocation)) {
    return fail(kExitBadArguments, "member replace needs the old member's ID or name, and the new member's name");
  }
  return run_addition(invocation, invocation.arguments[0], invocation.arguments[1], options.peer_urls, options.wait_timeout);
}

Exit run_retire(const Invocation& invocation) {
  if (invocation.arguments.empty() || !no_blank_arguments(invocation)) {
    return fail(kExitBadArguments, "member retire needs the ID or name of a member");
  }
  return run_operations(invocation, invocation.arguments, MemberGoal(), kNewMemberWaitDefault);
}

struct CanStopResult {
  Exit exit;
  std::string text;  // empty: there is no verdict, see `exit`
  std::string json;
  bool may_change = true;
};

CanStopResult check_can_stop(ClusterAccess& access, const std::string& name) {
  const Result<FitnessResponse> cluster = access.survey();
  if (!cluster.ok()) {
    return {failed(cluster.status()), "", member::cannot_stop_json(cluster.status().text()), !is_permanent(cluster.status())};
  }
  const Result<const MemberFitness*> found = member::member_named(*cluster, name);
  if (!found.ok()) return {failed(found.status()), "", member::cannot_stop_json(found.status().text()), false};
  const etcdserverpb::Member& subject = (*found)->member();
  const member::QuorumVerdict verdict = member::judge_stop(*cluster, subject.id());
  const std::string reason = "without " + member::display_name(subject) + ", " + verdict.reason();
  return {verdict.safe() ? Exit() : fail(kExitError, ""), (verdict.safe() ? "yes: " : "no: ") + escape_line(reason),
          member::can_stop_json(subject, verdict), !verdict.safe()};
}

struct CanStopOptions {
  base::Duration wait{0};
};

Exit run_can_stop(const Invocation& invocation, const CanStopOptions& options) {
  if (invocation.arguments.size() != 1 || !no_blank_arguments(invocation)) {
    return fail(kExitBadArguments, "member can-stop needs one member ID or name");
  }
  Setup setup;
  if (Exit exit = prepare(invocation, setup, {Format::kSimple, Format::kJson}); exit.code != kExitOk) return exit;
  ClusterAccess access(setup);
  const base::RealClock clock;
  const base::Instant began = clock.now();
  CanStopResult result = check_can_stop(access, invocation.arguments[0]);
  while (result.may_change && clock.now() - began < options.wait) {
    pause_between_steps();
    result = check_can_stop(access, invocation.arguments[0]);
  }
  const std::string& output = setup.printer->format() == Format::kJson ? result.json : result.text;
  if (!output.empty()) invocation.terminal.out << output << "\n";
  return result.exit;
}

// In kFullNamesGroup, so that `member re` still means `member remove`.
std::unique_ptr<Command> make_operation_command(const char* use, const char* brief, const char* details) {
  auto command = std::make_unique<Command>(use, brief);
  command->details = details;
  command->group = cli::kFullNamesGroup;
  return command;
}

}  // namespace

std::unique_ptr<Command> make_can_stop_command() {
  auto command = make_operation_command("can-stop <member> [options]",
                                        "Checks whether the cluster keeps its quorum without a member", kCanStopDetails);
  CanStopOptions& options = command->run_with(run_can_stop);
  command->flags().add("wait", &options.wait, "repeat the check for up to this long, until the answer is yes");
  return command;
}

std::unique_ptr<Command> make_replace_command() {
  auto command =
      make_operation_command("replace <oldMember> <newName> [options]", "Replaces a member by a new one", kReplaceDetails);
  ReplaceOptions& options = command->run_with(run_replace);
  command->flags().add("peer-urls", &options.peer_urls, "comma-separated peer URLs of the new member");
  command->flags().add("wait-timeout", &options.wait_timeout, "how long to wait for the new member to start and catch up");
  return command;
}

std::unique_ptr<Command> make_retire_command() {
  auto command =
      make_operation_command("retire <member>...", "Removes members if the cluster keeps its quorum", kRetireDetails);
  command->run = run_retire;
  return command;
}

Exit add_and_promote(const Invocation& invocation, const std::string& name, const std::string& peer_urls,
                     base::Duration wait_timeout) {
  return run_addition(invocation, "", name, peer_urls, wait_timeout);
}

void print_environment(const std::string& name, const std::string& urls, const etcdserverpb::MemberAddResponse& response,
                       std::ostream& out) {
  std::string cluster;
  for (const etcdserverpb::Member& member : response.members()) {
    for (const std::string& url : member.peerurls()) {
      cluster += (cluster.empty() ? "" : ",") + (member.id() == response.member().id() ? name : member.name()) + "=" + url;
    }
  }
  out << "\nETCD_NAME=" << base::flags::quote(name) << "\nETCD_INITIAL_CLUSTER=" << base::flags::quote(cluster)
      << "\nETCD_INITIAL_ADVERTISE_PEER_URLS=" << base::flags::quote(urls) << "\nETCD_INITIAL_CLUSTER_STATE=\"existing\"\n";
}

}  // namespace ctl
